//! `trial --local` on a Kinto host without an agent, with the application's own configuration.

use crate::trial::SERVER;
use anyhow::{Result, ensure};
use lockkeeper_tests::bed::{
    Bed, NEW, Options,
    kinto::PORT,
    postgres::{APP, COORDINATOR, DATABASE},
    process::wait_for,
    site::binary,
};
use serde_json::Value;
use std::time::Duration;

const WITHIN: Duration = Duration::from_secs(180);

#[test]
fn kinto_is_tried_in_one_command() -> Result<()> {
    let bed = Bed::start(Options::default())?;
    let (host, program, kinto) = (&bed.members[0].host, binary()?, format!("/opt/kinto/{NEW}/bin/kinto"));
    let url =
        format!("postgres://{}:{}@{}/{DATABASE}", COORDINATOR.0, COORDINATOR.1, bed.postgres.address()?);
    let trial = [&program, "trial", "--local", "--json", "--work-dir", "/var/lib", "--database", &url, "--"];
    let migrate = [&kinto, "migrate", "--ini", "/etc/kinto/kinto.ini"];
    let run = |command: &[&str], code: i32| -> Result<Value> {
        let ran = host.run(WITHIN, &[&trial, command].concat())?;
        ensure!(ran.code == code && (code != 1 || ran.stderr.contains("LK7031")), "{ran:?}");
        Ok(serde_json::from_str::<Value>(&ran.stdout).unwrap_or_default()["trials"]["main"].clone())
    };
    let live = || anyhow::Ok((bed.postgres.schema_version()?, bed.postgres.ask("postgres", SERVER)?));
    let before = live()?;

    let passed = run(&migrate, 0)?;
    println!("{passed}");
    let changes = passed["report"]["changes"].as_array();
    ensure!(changes.is_some_and(|all| all.iter().any(|one| one["kind"] == "index")), "{passed:#}");
    ensure!(passed["took"]["upgrade-database"].is_u64(), "{passed:#}");
    ensure!(run(&["true"], 2)?["end"]["verdict"] == "open");
    // A refusal names only what is wrong: neither the URL's options for a program, nor a database for a password.
    let ran = host.run(WITHIN, &[&trial[..], &["kinot", "migrate"]].concat())?;
    ensure!(ran.code == 1 && ran.stderr.contains("LK7031") && !ran.stderr.contains("sslrootcert"), "{ran:?}");
    let mistyped = url.replace('@', "x@");
    let mistyped = trial.map(|word| if word == url { &mistyped } else { word });
    let ran = host.run(WITHIN, &[&mistyped[..], &migrate].concat())?;
    ensure!(
        ran.code == 1 && ran.stderr.contains("28P01") && !ran.stderr.contains("on lockkeeper"),
        "{ran:?}"
    );

    // An overlay cannot keep its changes on another one. That is found before anything is copied.
    let layered = "cd /var/lib && mkdir l u w layered && mount -t overlay -o lowerdir=l,upperdir=u,workdir=w overlay layered";
    host.run(WITHIN, &["sh", "-c", layered])?.ok()?;
    let misplaced = trial.map(|word| if word == "/var/lib" { "/var/lib/layered" } else { word });
    let ran = host.run(WITHIN, &[&misplaced[..], &migrate].concat())?;
    let early = &serde_json::from_str::<Value>(&ran.stdout)?["trials"]["main"];
    ensure!(ran.code == 2 && early["bytes"] == 0 && ran.stdout.contains("LK5012"), "{ran:?}");

    // The administrator owns the database and the application its tables, and that migrates when it starts.
    bed.postgres.ask("postgres", &format!("alter database {DATABASE} owner to postgres"))?;
    bed.postgres.ask(DATABASE, &format!("grant all on schema public to {}", APP.0))?;
    let (unowned, log) = (live()?, "/var/log/first-start.log");
    ensure!(host.run(WITHIN, &["sh", "-c", &format!("echo 'ready 1' > {log}")])?.code == 0);
    let first_start = format!(
        "{} && echo 'ready 2' | tee -a {log} && exec {kinto} start --ini /etc/kinto/kinto.ini",
        migrate.join(" ")
    );
    let (port, url) = (format!("127.0.0.1:{PORT}"), format!("http://127.0.0.1:{PORT}/v1/"));
    let script = format!("grep -q 'ready 2' {log}");
    for until in [
        &["--until-line", r"^ready \d"][..],
        &["--until-line", r"^ready \d", "--until-log", log],
        &["--until", &url, "--until-tcp", &port, "--until-command", &script],
    ] {
        let options = [&trial[..trial.len() - 1], &["--timeout", "2min"], until].concat();
        let ran = host.run(WITHIN, &[&options[..], &["--", "sh", "-c", &first_start]].concat())?;
        ensure!(ran.code == 0, "{until:?}: {ran:?}");
        let report = &serde_json::from_str::<Value>(&ran.stdout)?["trials"]["main"]["report"];
        ensure!(report["changes"] == passed["report"]["changes"], "{until:?}: {report:#}");
    }
    ensure!(live()? == unowned, "the live server has changed");
    bed.postgres.ask("postgres", &format!("alter database {DATABASE} owner to {}", APP.0))?;
    ensure!(live()? == before, "the live server has changed");

    let held = host.daemon("trial", &[&trial[..], &["sleep", "600"]].concat())?;
    wait_for("the copy", WITHIN, || Ok((live()? != before).then_some(())))?;
    run(&migrate, 1)?;
    held.signal("INT")?;
    ensure!(held.wait(WITHIN)? == 130);
    ensure!(live()? == before, "the cancelled trial left something");

    bed.postgres.break_migration(25)?;
    ensure!(run(&migrate, 3)?["report"]["errors"][0].is_string());
    ensure!(live()? == before, "the live server has changed");
    bed.passed();
    Ok(())
}
