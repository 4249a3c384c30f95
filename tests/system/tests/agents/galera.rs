//! Whole rollouts by real agents on three Galera nodes, one of which is killed during the migration.

use crate::unattended::PATIENCE;
use anyhow::{Result, ensure};
use lockkeeper_tests::{
    bed::{process::wait_for, tools::script},
    kills::rollout::plan,
    maria::MariaSite,
};
use std::{fs, process::Command};

/// Cannot be applied twice. In production it stops half-way until the test lets it go on.
const MIGRATION: &str = r#"#!/bin/sh -e
run() { mariadb --no-defaults -h 127.0.0.1 -P "$PORT" -u "$LOGIN" -D appdb -e "$1"; }
run "alter table visit add column note varchar(20)"
case $LOGIN in lk_trial_*) ;; *)
  echo "$PORT" >>"$1/half-way"
  until [ -e "$1/go" ]; do sleep 0.1; done
esac
run "update visit set note = 'migrated'; update schema_version set version = 2"
"#;

fn site() -> Result<MariaSite> {
    let site = MariaSite::with_nodes(3)?;
    script(&site.path().join("migrate.sh"), MIGRATION)?;
    Ok(site)
}

/// Starts the upgrade with all preflight checks.
fn start(site: &MariaSite) -> Result<()> {
    plan(&site.group, &["--to", "2.0"])?;
    site.group.must(&["apply", &site.path().join("night.plan").display().to_string(), "--yes"]).map(drop)
}

/// Waits for the middle of the migration, and returns the number of rows then.
fn half_way(site: &MariaSite) -> Result<String> {
    let port = wait_for("the migration to begin", PATIENCE, || {
        Ok(fs::read_to_string(site.path().join("half-way")).ok().filter(|port| !port.is_empty()))
    })?;
    ensure!(port.trim() == site.nodes[0].port.to_string(), "it runs on {port}, not on the oldest node");
    site.sql("select count(*) from appdb.visit")
}

fn until_state(site: &MariaSite, state: &str) -> Result<()> {
    wait_for(state, PATIENCE, || {
        let rollout = site.group.json(&["status", "--json", "--linearizable"])?["rollout"].clone();
        ensure!(rollout["state"] != "halted" || state == "halted", "halted: {:#}", rollout["why"]);
        Ok((rollout["state"] == state && rollout["grant"]["main"]["state"] == "closed").then_some(()))
    })
}

fn ensure_locked_out(site: &MariaSite, at: usize) -> Result<()> {
    let tried = Command::new("mariadb")
        .args(["--no-defaults", "-h", "127.0.0.1", "-P", &site.nodes[at].port.to_string(), "-u", "app"])
        .args(["-e", "insert into appdb.visit (member, app, met) values ('intruder', 1, 0)"])
        .env("MYSQL_PWD", "app-secret")
        .output()?;
    let error = String::from_utf8_lossy(&tried.stderr);
    eprintln!("writer on node {at}: {}", error.trim());
    ensure!(error.contains("ERROR 4151"), "the account is not locked");
    Ok(())
}

/// Every node has schema 2 and the same migrated rows; returns their number.
fn ensure_upgraded(site: &MariaSite) -> Result<String> {
    let query = "select version, count(*) from appdb.schema_version, appdb.visit where note = 'migrated'";
    let seen = site.nodes.iter().map(|node| node.try_sql("", query)).collect::<Result<Vec<_>>>()?;
    let (wrong, all) = site.mismatched()?;
    eprintln!("schema and migrated rows by node: {seen:?}; {wrong} of {all} writes met a wrong schema");
    ensure!(wrong == 0 && seen.iter().all(|row| row.starts_with("2\t") && *row == seen[0]));
    Ok(seen[0][2..].to_owned())
}

#[test]
fn writers_are_kept_out_and_another_node_may_die_in_the_migration() -> Result<()> {
    let mut site = site()?;
    let checked = site.group.run(&["check", "--all"])?;
    eprintln!("{}", checked.stdout);
    ensure!(matches!(checked.code, 0 | 2), "{}", checked.stderr);
    ensure!(
        site.nodes.iter().all(|node| checked.stdout.contains(&format!(":{}", node.port))),
        "a node is not shown"
    );
    site.group.must(&["trial", "--to", "2.0"])?;
    start(&site)?;
    let rows = half_way(&site)?;
    (0..3).try_for_each(|at| ensure_locked_out(&site, at))?;
    site.nodes[1].kill();
    fs::write(site.path().join("go"), "")?;
    until_state(&site, "completed")?;
    site.nodes[1].restart();
    ensure!(ensure_upgraded(&site)? == rows, "there were {rows} rows");
    Ok(())
}

#[test]
fn a_migration_whose_node_dies_is_rolled_back_and_repeated() -> Result<()> {
    let mut site = site()?;
    start(&site)?;
    let rows = half_way(&site)?;
    site.nodes[0].kill();
    fs::write(site.path().join("go"), "")?;
    until_state(&site, "halted")?;
    eprintln!("{}", site.group.run(&["status"])?.stdout);
    site.nodes[0].restart();
    ensure_locked_out(&site, 0)?;
    let newest = site.sql("select max(id) from appdb.visit")?;
    site.group.must(&["rollback", "--reason", "a database node died", "--follow"])?;
    for node in &site.nodes {
        let kept = node.try_sql("", &format!("select count(*) from appdb.visit where id <= {newest}"))?;
        println!("after the rollback: {kept} of {rows} rows");
        ensure!(kept == rows && node.try_sql("", "show columns from appdb.visit like 'note'")?.is_empty());
    }
    start(&site)?;
    until_state(&site, "completed")?;
    ensure_upgraded(&site).map(drop)
}
