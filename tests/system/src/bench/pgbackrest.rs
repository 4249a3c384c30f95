//! pgBackRest on the bed's database host, with the shipped program. Members reach it by a port, as they would by ssh.

use crate::bed::{
    Bed, DB,
    host::Daemon,
    site::Ground as _,
    tools::{path, script},
};
use anyhow::Result;
use std::{fs, time::Duration};

/// What members have as `backup_command`.
pub const COMMAND: &str = "/opt/points";

const WITHIN: Duration = Duration::from_secs(3600);

const AS_POSTGRES: [&str; 4] = ["runuser", "-u", "postgres", "--"];

const SETTINGS: &str = "[global]
repo1-path=/var/lib/postgresql/repo
repo1-retention-full=1
lock-path=/var/lib/postgresql/lock
log-level-file=off
compress-type=zst
compress-level=1
start-fast=y
[main]
pg1-path=/var/lib/postgresql/data
pg1-socket-path=/run/postgresql
";

/// Reads the words, and answers with all that the program says and its exit code.
const SERVER: &str = "#!/bin/sh
read -r words
/opt/pgbackrest main --directory /var/lib/postgresql/points $words 2>&1 </dev/null
echo $?
";

const CLIENT: &str = r#"#!/bin/sh
said=$(echo "$*" | socat -t 86400 - TCP:{server}:7000)
code=$(echo "$said" | tail -1)
if [ "$code" = 0 ]; then echo "$said" | sed '$d'; else echo "$said" >&2; exit 1; fi
"#;

/// Lets the server archive its log, which takes a restart, and backs it up. Members can ask for as long as the answer is kept.
pub fn install(bed: &Bed) -> Result<Daemon> {
    let host = &bed.postgres.host;
    let (etc, opt) = (host.directory().join("etc/pgbackrest"), host.directory().join("opt"));
    fs::create_dir_all(&etc)?;
    fs::write(etc.join("pgbackrest.conf"), SETTINGS)?;
    script(&opt.join("pgbackrest"), include_str!("../../../../deploy/backups/pgbackrest"))?;
    script(&opt.join("serve"), SERVER)?;
    for member in bed.hosts() {
        script(
            &member.directory().join(COMMAND.trim_start_matches('/')),
            &CLIENT.replace("{server}", &DB.to_string()),
        )?;
    }
    for setting in ["archive_mode = on", "archive_command = 'pgbackrest --stanza=main archive-push %p'"] {
        bed.postgres.ask("postgres", &format!("alter system set {setting}"))?;
    }
    let run = |words: &[&str]| host.run(WITHIN, &[&AS_POSTGRES[..], words].concat())?.ok();
    run(&["pgbackrest", "--stanza=main", "stanza-create"])?;
    let (control, data) = (lockkeeper_kit::postgres::bin().join("pg_ctl"), "/var/lib/postgresql/data");
    run(&[path(&control)?, "stop", "-D", data, "-t", "600"])?;
    // With checksums the first reading of a restored database writes it to the log again, and here the archive shares the disk.
    run(&[path(&lockkeeper_kit::postgres::bin().join("pg_checksums"))?, "--disable", "-D", data])?;
    run(&[path(&control)?, "start", "-D", data, "-l", "/var/log/postgresql/restarted", "-t", "600"])?;
    back_up(bed)?;
    host.daemon(
        "points",
        &[&AS_POSTGRES[..], &["socat", "-t", "86400", "TCP-LISTEN:7000,fork", "EXEC:/opt/serve"]].concat(),
    )
}

/// A site's daily backup. The one before goes, and with it the log that a trial's copy has written.
pub fn back_up(bed: &Bed) -> Result<()> {
    let backup = ["pgbackrest", "--stanza=main", "--type=full", "backup"];
    bed.postgres.host.run(WITHIN, &[&AS_POSTGRES[..], &backup].concat())?.ok().map(drop)
}
