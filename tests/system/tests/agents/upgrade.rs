//! `lockkeeper upgrade` with real agents. `--nocapture` shows what the operator sees.

use crate::observed::{WITHIN, append, stands};
use anyhow::{Context, Result, ensure};
use lockkeeper_tests::{
    bed::process::{Ran, wait_for},
    kills::{rollout, site::KillSite},
    loopback::Loopback,
    maria::MariaSite,
};
use std::{fs, net::TcpListener, thread};

fn ends(group: &Loopback, line: &str, code: i32) -> Result<Ran> {
    let ran = group.run(&line.split(' ').collect::<Vec<_>>())?;
    eprintln!("$ lockkeeper {line}\n{}{}", ran.stdout, ran.stderr);
    ensure!(ran.code == code, "{line}: exit {}, expected {code}", ran.code);
    Ok(ran)
}

/// The id of the waiting plan, as an approver without a terminal learns it.
fn waiting_plan(group: &Loopback) -> Result<String> {
    wait_for("a submitted plan", WITHIN, || {
        Ok(group.run(&["approve"])?.stderr.split_once("approve --plan ").map(|(_, id)| id.trim().to_owned()))
    })
}

#[test]
fn it_waits_for_approval_and_upgrades_once() -> Result<()> {
    let site = KillSite::start()?;
    let (group, file) = (&site.group, site.path().join("cluster.toml"));
    site.prepare_next()?;
    fs::write(&file, fs::read_to_string(&file)?.replace("approvals  = 0", "approvals  = 1"))?;
    group.must(&["cluster", "apply", &file.display().to_string()])?;
    ends(group, "approve", 4)?;
    let in_background = || thread::spawn(group.later(&["upgrade", "--to", "2.0", "--yes"]));

    let upgrade = in_background();
    let rejected = waiting_plan(group)?;
    ends(group, "plan reject --reason not-today", 0)?;
    let ran = upgrade.join().ok().context("the command's thread")??;
    ensure!(ran.code == 4 && ran.stderr.contains("not-today"), "{ran:?}");

    ends(group, "upgrade --to 2.0 --yes --no-wait", 3)?;
    let (plan, upgrade) = (waiting_plan(group)?, in_background());
    ends(group, &format!("approve --plan {rejected}"), 4)?;
    ensure!(ends(group, "status", 0)?.stdout.contains(&plan[..8]));
    ensure!(rollout::status(&site)?["rollout"].is_null());
    ends(group, &format!("approve --plan {plan}"), 0)?;
    let ran = upgrade.join().ok().context("the command's thread")??;
    ensure!(ran.code == 0, "{ran:?}");

    ends(group, "upgrade --to 2.0", 0)?;
    ends(group, "upgrade --to 2.0 --strategy rolling --yes", 0)?;
    ensure!(stands(&site, "completed")?["plan"] == plan.as_str());
    ensure!(fs::read_link(site.path().join("home/n3/current"))?.ends_with("2.0"));
    Ok(())
}

#[test]
fn a_failed_migration_ends_with_a_command_that_works() -> Result<()> {
    let site = KillSite::start()?;
    let (group, script) = (&site.group, site.path().join("migrate.sh"));
    site.prepare_next()?;
    let working = fs::read_to_string(&script)?;
    fs::write(&script, "#!/bin/sh\necho 'ERROR: No space left on device' >&2\nexit 3\n")?;
    let screen = ends(group, "upgrade --to 2.0 --yes", 5)?.stdout;
    ensure!(stands(&site, "halted")?["grant"]["main"]["verdict"] == "untouched");
    ensure!(["No space left", "was not modified", "is DOWN"].iter().all(|part| screen.contains(part)));
    ends(group, "upgrade --to 2.0", 5)?;
    fs::write(&script, working)?;
    let step = screen.split_once("  lockkeeper retry ").and_then(|(_, rest)| rest.split(' ').next());
    ends(group, &format!("retry {}", step.context("a retry on the screen")?), 0)?;
    ends(group, "upgrade --to 2.0", 0)?;
    stands(&site, "completed").map(drop)
}

#[test]
fn a_modified_database_is_called_so_and_rolled_back() -> Result<()> {
    let site = KillSite::start()?;
    site.prepare_next()?;
    append(&site, "migrate.sh", "exit 1")?;
    let screen = ends(&site.group, "upgrade --to 2.0 --yes", 5)?.stdout;
    ensure!(screen.contains("MODIFIED") && screen.contains("  lockkeeper rollback "));
    ends(&site.group, "rollback --yes --follow", 0)?;
    stands(&site, "restored").map(drop)
}

#[test]
fn it_starts_only_after_a_trial_has_passed() -> Result<()> {
    let site = MariaSite::start()?;
    // The migration does not wait for the test.
    fs::create_dir(site.path().join("first"))?;
    site.sql("alter table appdb.schema_version add constraint below_two check (version < 2)")?;
    ends(&site.group, "upgrade --to 2.0 --yes", 3)?;
    ends(&site.group, "upgrade --to 2.0 --yes --no-trial", 4)?;
    ensure!(site.sql("select version from appdb.schema_version")? == "1");

    site.sql("alter table appdb.schema_version drop constraint below_two")?;
    let passed = site.group.json(&["trial", "--to", "2.0", "--json"])?["trials"]["main"]["began"].take();
    ends(&site.group, "upgrade --to 2.0 --yes", 0)?;
    ensure!(site.sql("select version from appdb.schema_version")? == "2");
    ensure!(passed.is_u64() && site.group.json(&["trial", "--json"])?["trials"]["main"]["began"] == passed);
    Ok(())
}

#[test]
fn an_inconclusive_trial_does_not_stop_it() -> Result<()> {
    let site = MariaSite::start()?;
    fs::create_dir(site.path().join("first"))?;
    // The migration needs a service of the host, which the sandbox refuses.
    let (script, service) = (site.path().join("migrate.sh"), TcpListener::bind("127.0.0.1:0")?);
    let needs_network =
        format!("\nsocat -u /dev/null TCP:127.0.0.1:{} || exit 1\n", service.local_addr()?.port());
    fs::write(&script, fs::read_to_string(&script)?.replacen('\n', &needs_network, 1))?;
    ends(&site.group, "trial --to 2.0", 2)?;
    ends(&site.group, "upgrade --to 2.0 --yes", 0)?;
    ensure!(site.sql("select version from appdb.schema_version")? == "2");
    Ok(())
}
