//! What would stop an upgrade is found while users are served: each fault is planted alone, `apply` names it, and nothing begins.

use anyhow::{Context as _, Result, ensure};
use lockkeeper_tests::bed::{
    Bed, NEW, Options,
    host::{Daemon, Host},
    postgres::{APP, COORDINATOR, DATABASE},
    site::{OLA, Site},
    tools::script,
};
use std::{fs, time::Duration};

/// One act of the bed's own.
const ACT_WITHIN: Duration = Duration::from_secs(60);

/// What a plant leaves running until it is mended.
type Left = Option<Daemon>;

/// Something that would stop the upgrade.
struct Plant {
    what: &'static str,
    /// What people are told.
    told: &'static [&'static str],
    make: fn(&Bed) -> Result<Left>,
    mend: fn(&Bed) -> Result<()>,
}

const PLANTS: [Plant; 17] = [
    Plant {
        what: "somebody's psql from a host that is no member",
        told: &["LK2069", "LK5202", "10.77.0.30"],
        make: |bed| {
            let address = format!(
                "host={} dbname={DATABASE} user={} password={}",
                bed.postgres.address()?,
                APP.0,
                APP.1
            );
            bed.client.daemon("psql", &["psql", &address, "-c", "select pg_sleep(600)"]).map(Some)
        },
        // The server goes on with a statement whose client is gone.
        mend: |bed| {
            let end =
                "select pg_terminate_backend(pid) from pg_stat_activity where client_addr = '10.77.0.30'";
            ask(bed, end).map(drop)
        },
    },
    Plant {
        what: "pg_hba.conf names its logins",
        told: &["LK2069", "pg_hba.conf"],
        make: |bed| {
            let named = format!("{},{}", APP.0, COORDINATOR.0);
            access(bed, &format!("local all postgres trust\nhost all {named} 10.77.0.0/24 scram-sha-256\n"))
        },
        mend: |bed| {
            access(bed, "local all postgres trust\nhost all all 10.77.0.0/24 scram-sha-256\n").map(drop)
        },
    },
    Plant {
        what: "the administrator's password has changed",
        told: &["LK2069"],
        make: |bed| ask(bed, &format!("alter role {} password 'another'", COORDINATOR.0)),
        mend: |bed| ask(bed, &format!("alter role {} password '{}'", COORDINATOR.0, COORDINATOR.1)).map(drop),
    },
    Plant {
        what: "the administrator lost its rights",
        told: &["LK2069"],
        make: |bed| ask(bed, &format!("alter role {} nosuperuser", COORDINATOR.0)),
        mend: |bed| ask(bed, &format!("alter role {} superuser", COORDINATOR.0)).map(drop),
    },
    Plant {
        what: "the administrator may only read",
        told: &["LK2069", "read-only"],
        make: |bed| ask(bed, &format!("alter role {} set default_transaction_read_only = on", COORDINATOR.0)),
        mend: |bed| {
            ask(bed, &format!("alter role {} reset default_transaction_read_only", COORDINATOR.0)).map(drop)
        },
    },
    Plant {
        what: "a migration that failed left its mark",
        told: &["LK2069", "schema_migrations"],
        make: |bed| {
            let table = "create table schema_migrations (version bigint, dirty boolean); insert into schema_migrations values (7, true)";
            bed.postgres.ask(DATABASE, table)?;
            Ok(None)
        },
        mend: |bed| bed.postgres.ask(DATABASE, "drop table schema_migrations").map(drop),
    },
    Plant {
        what: "a migration that died left its lock",
        told: &["LK2063", "databasechangeloglock"],
        make: |bed| {
            bed.postgres.ask(
                DATABASE,
                "create table databasechangeloglock (id int, locked boolean, lockgranted timestamp, lockedby text);
                 insert into databasechangeloglock values (1, true, '2020-01-01', 'h9 (10.0.0.99)')",
            )?;
            Ok(None)
        },
        mend: |bed| bed.postgres.ask(DATABASE, "drop table databasechangeloglock").map(drop),
    },
    Plant {
        what: "the balancer's runtime API is closed",
        told: &["LK2069", "front"],
        make: |bed| block(&bed.haproxy.host, &["tcp dport 9999"]),
        mend: |bed| reopen(&bed.haproxy.host),
    },
    Plant {
        what: "no room for the backup",
        told: &["LK2069", "main", "LK5224"],
        make: |bed| {
            for member in &bed.members {
                let mount = ["mount", "-t", "tmpfs", "-o", "size=64k", "full", BACKUPS];
                member.host.run(ACT_WITHIN, &["mkdir", "-p", BACKUPS])?.ok()?;
                member.host.run(ACT_WITHIN, &mount)?.ok()?;
            }
            Ok(None)
        },
        mend: |bed| {
            bed.members
                .iter()
                .try_for_each(|member| member.host.run(ACT_WITHIN, &["umount", BACKUPS])?.ok().map(drop))
        },
    },
    Plant {
        what: "pg_dump is gone from one member",
        told: &["LK2069", "n2", "pg_dump"],
        make: |bed| {
            on_second(bed, "mount --bind /bin/false $(readlink -f /usr/lib/postgresql/*/bin/pg_dump)")
        },
        mend: |bed| on_second(bed, "umount $(readlink -f /usr/lib/postgresql/*/bin/pg_dump)").map(drop),
    },
    Plant {
        what: "pg_dump of one member fails, but later than a look may take",
        told: &["LK2069", "n2", "out of patience"],
        make: |bed| {
            let slow = "#!/bin/sh\nsleep 36\necho out of patience >&2\nexit 1\n";
            script(&bed.members[1].host.directory().join("opt/slow"), slow)?;
            on_second(bed, "mount --bind /opt/slow $(readlink -f /usr/lib/postgresql/*/bin/pg_dump)")
        },
        mend: |bed| on_second(bed, "umount $(readlink -f /usr/lib/postgresql/*/bin/pg_dump)").map(drop),
    },
    Plant {
        what: "the template of the upgrade's settings is missing on one member",
        told: &["LK2069", "n2", "kinto.ini.template"],
        make: |bed| on_second(bed, "mv /etc/kinto/kinto.ini.template /etc/kinto/gone"),
        mend: |bed| on_second(bed, "mv /etc/kinto/gone /etc/kinto/kinto.ini.template").map(drop),
    },
    Plant {
        what: "one member's application cannot be stopped",
        told: &["LK2069", "n2", "application"],
        make: |bed| on_second(bed, "chmod -x /opt/kinto/kintoctl"),
        mend: |bed| on_second(bed, "chmod +x /opt/kinto/kintoctl").map(drop),
    },
    Plant {
        what: "one member's agent cannot be reached",
        told: &["LK2069", "n3"],
        make: |bed| block(&bed.members[2].host, &["tcp dport 7440"]),
        mend: |bed| reopen(&bed.members[2].host),
    },
    Plant {
        what: "the new release differs on one member",
        told: &["LK2023"],
        make: |bed| on_second(bed, &format!("echo more >> /opt/kinto/{NEW}/VERSION")),
        mend: |bed| on_second(bed, &format!("echo {NEW} > /opt/kinto/{NEW}/VERSION")).map(drop),
    },
    Plant {
        what: "somebody changed the schema since the plan",
        told: &["LK2023"],
        make: |bed| schema(bed, 23, 24),
        mend: |bed| schema(bed, 24, 23).map(drop),
    },
    Plant {
        what: "a member's application answers, but not as it should",
        told: &["LK2069", "n2", "application"],
        make: |bed| {
            block(&bed.members[1].host, &["iif lo tcp dport 8888", "ip saddr 10.77.0.12 tcp dport 8888"])
        },
        mend: |bed| reopen(&bed.members[1].host),
    },
];

const BACKUPS: &str = "/var/lib/lockkeeper/backups";

/// Refuses what comes in by these rules.
fn block(host: &Host, what: &[&str]) -> Result<Left> {
    let mut rules =
        "add table ip shut; add chain ip shut in { type filter hook input priority 0; }".to_owned();
    for what in what {
        rules += &format!("; add rule ip shut in {what} reject with tcp reset");
    }
    host.run(ACT_WITHIN, &["nft", &rules])?.ok()?;
    Ok(None)
}

fn reopen(host: &Host) -> Result<()> {
    host.run(ACT_WITHIN, &["nft", "delete table ip shut"])?.ok().map(drop)
}

fn ask(bed: &Bed, statement: &str) -> Result<Left> {
    bed.postgres.ask("postgres", statement)?;
    Ok(None)
}

fn schema(bed: &Bed, from: u32, to: u32) -> Result<Left> {
    let change = format!(
        "update metadata set value = '{to}' where name = 'storage_schema_version' and value = '{from}'"
    );
    bed.postgres.ask(DATABASE, &change)?;
    Ok(None)
}

fn access(bed: &Bed, rules: &str) -> Result<Left> {
    fs::write(bed.postgres.host.directory().join("lib/postgresql/data/pg_hba.conf"), rules)?;
    ask(bed, "select pg_reload_conf()")
}

fn on_second(bed: &Bed, words: &str) -> Result<Left> {
    bed.members[1].host.run(ACT_WITHIN, &["sh", "-c", words])?.ok()?;
    Ok(None)
}

#[test]
fn what_would_stop_a_rollout_is_found_while_everybody_is_served() -> Result<()> {
    let mut bed = Bed::start(Options::default())?;
    let site = Site::start(&bed, env!("CARGO_BIN_EXE_otlp-receiver"))?;
    let plan = site.planned(&bed)?;
    let load = bed.start_load(20)?;
    let mut missed = Vec::new();
    for plant in &PLANTS {
        let left = (plant.make)(&bed).with_context(|| format!("planting: {}", plant.what))?;
        let ran = site.as_person(&bed, 0, OLA, &["apply", &plan, "--yes"])?;
        println!("{}: exit {}\n{}", plant.what, ran.code, ran.stderr);
        if ran.code != 4 || !plant.told.iter().all(|word| ran.stderr.contains(word)) {
            missed.push(format!("{}: exit {}\n{}{}", plant.what, ran.code, ran.stdout, ran.stderr));
        }
        if let Some(left) = left {
            left.signal("KILL")?;
            left.wait(ACT_WITHIN)?;
        }
        (plant.mend)(&bed).with_context(|| format!("mending: {}", plant.what))?;
        let status = site.json(&bed, 0, &["status", "--json", "--linearizable"])?;
        ensure!(status["rollout"].is_null(), "{}: a rollout began: {status:#}", plant.what);
    }
    ensure!(missed.is_empty(), "{} of {} were not found:\n{}", missed.len(), PLANTS.len(), missed.join("\n"));
    load.wait_acknowledged(20)?;
    load.stop()?;
    let (_, failed) = bed.requests()?;
    ensure!(failed.is_empty(), "requests failed: {failed:#?}");
    let ran = site.as_person(&bed, 0, OLA, &["apply", &plan, "--yes"])?;
    ensure!(ran.code == 0, "all is mended, and apply ended with {}:\n{}{}", ran.code, ran.stdout, ran.stderr);
    bed.passed();
    Ok(())
}
