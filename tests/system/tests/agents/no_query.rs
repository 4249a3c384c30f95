//! Upgrades of a real MariaDB database without `schema.query`.

use crate::unattended::PATIENCE;
use anyhow::{Context as _, Result, ensure};
use lockkeeper_tests::{
    bed::process::wait_for,
    kills::rollout::{apply, plan},
    maria::MariaSite,
};
use serde_json::Value;
use std::{fs, os::unix::fs::symlink};

const ROWS: &str = "update schema_version set version = 2";
const TABLE_AND_ROWS: &str = "alter table visit add note text; update schema_version set version = 2";

fn site() -> Result<MariaSite> {
    let site = MariaSite::start()?;
    let file = site.path().join("cluster.toml");
    fs::write(&file, fs::read_to_string(&file)?.replace("\nschema ", "\n# schema "))?;
    site.group.must(&["cluster", "apply", &file.display().to_string()])?;
    Ok(site)
}

/// From now on the migration runs `sql` and exits with `status`.
pub fn tool(site: &MariaSite, sql: &str, status: u8) -> Result<()> {
    let script =
        format!("#!/bin/sh\nroot=$1\n. $root/common.sh\nclient -u $LOGIN -e '{sql}' && exit {status}\n");
    Ok(fs::write(site.path().join("migrate.sh"), script)?)
}

pub fn stands(site: &MariaSite, state: &str) -> Result<Value> {
    let rollout = wait_for("the rollout to stand", PATIENCE, || {
        let rollout = site.group.json(&["status", "--json", "--linearizable"])?["rollout"].take();
        Ok((rollout["ended"].is_u64() || rollout["why"][0]["owner"] == "person").then_some(rollout))
    })?;
    ensure!(rollout["state"] == state, "{} {:#}", rollout["state"], rollout["why"]);
    Ok(rollout)
}

fn halts_with(site: &MariaSite, verdict: &str) -> Result<()> {
    let grant = stands(site, "halted")?["grant"]["main"].take();
    ensure!(grant["verdict"] == verdict, "{grant:#}");
    Ok(())
}

/// The exit code of the boot guard on n1 with this release.
fn guard(site: &MariaSite, release: &str) -> Result<i32> {
    let link = site.path().join("home/n1/current");
    let (beside, usual) = (link.with_extension("new"), fs::read_link(&link)?);
    symlink(release, &beside).and_then(|()| fs::rename(&beside, &link))?;
    let ran = site.group.run(&[
        "agent",
        "guard",
        "--config",
        &site.group.agents[0].config().display().to_string(),
    ])?;
    symlink(usual, &beside).and_then(|()| fs::rename(&beside, &link))?;
    eprintln!("guard with {release}: {} {}", ran.code, ran.stderr);
    Ok(ran.code)
}

#[test]
fn an_upgrade_is_tried_retried_guarded_and_rolled_back_without_a_schema_query() -> Result<()> {
    let site = site()?;
    tool(&site, TABLE_AND_ROWS, 0)?;
    eprintln!("{}", site.group.must(&["trial", "--to", "2.0"])?.stdout);
    eprintln!("{}", plan(&site.group, &["--to", "2.0"])?);

    // The application creates a table after the rollout has begun.
    let service = site.path().join("service.sh");
    let create = "stop)\n  (. $root/common.sh; MYSQL_PWD=app-secret client -u app -e 'create table if not exists late (id int)')\n";
    fs::write(&service, fs::read_to_string(&service)?.replace("stop)\n", create))?;
    tool(&site, "select 1", 1)?;
    apply(&site.group)?;
    halts_with(&site, "untouched")?;
    site.sql("select * from appdb.late")?;

    let data = site.group.agents[0].data().display().to_string();
    let runbook = site.group.run(&["emergency", "show", "--data", &data])?.stdout;
    runbook.lines().find(|line| line.contains("information_schema.routines")).context(runbook.clone())?;

    // Changed rows count although the fingerprint does not show them.
    tool(&site, ROWS, 1)?;
    site.group.must(&["retry"])?;
    halts_with(&site, "touched")?;
    tool(&site, TABLE_AND_ROWS, 0)?;
    site.group.must(&["takeover", "main", "--restore-first", "--reason", "the tool is fixed"])?;
    stands(&site, "completed")?;

    site.sql("create index by_member on appdb.visit (member)")?;
    ensure!([guard(&site, "1.0")?, guard(&site, "2.0")?] == [3, 0]);
    site.group.must(&["rollback", "--yes"])?;
    stands(&site, "restored")?;
    ensure!([guard(&site, "1.0")?, guard(&site, "2.0")?] == [0, 3]);
    ensure!(site.sql("select version from appdb.schema_version")? == "1");

    // A migration of rows alone.
    tool(&site, ROWS, 0)?;
    site.group.must(&["trial", "--to", "2.0"])?;
    plan(&site.group, &["--to", "2.0"])?;
    apply(&site.group)?;
    stands(&site, "completed")?;
    let (wrong, all) = site.mismatched()?;
    eprintln!("{all} writes of the application, {wrong} met a schema that was not theirs");
    ensure!(wrong == 0 && all > 0);
    Ok(())
}
