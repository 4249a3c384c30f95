//! A whole rollout on a real MariaDB server, with an upgrader that freezes, is taken over and thaws; and its trial.

use crate::unattended::PATIENCE;
use anyhow::{Context as _, Result, ensure};
use lockkeeper_tests::{
    bed::process::wait_for,
    kills::rollout::{apply, plan},
    maria::{MariaSite, NAMES},
};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;
use std::fs;

#[test]
fn a_frozen_upgrader_writes_nothing_more_into_mariadb() -> Result<()> {
    let site = MariaSite::start()?;
    println!("{}", plan(&site.group, &["--to", "2.0"])?);
    apply(&site.group)?;

    // The vendor's tool has begun and has not written yet: it and its agent freeze.
    let tool: i32 =
        wait_for(
            "the tool to begin",
            PATIENCE,
            || Ok(fs::read_to_string(site.path().join("standing")).ok()),
        )?
        .trim()
        .parse()?;
    let rollout = || -> Result<Value> { Ok(site.group.json(&["status", "--json"])?["rollout"].clone()) };
    // Ask the leader: the migrating node may know of its attempt before the others.
    let status = site.group.json(&["status", "--json", "--linearizable"])?;
    let grant = status["rollout"]["grant"]["main"].clone();
    let at = NAMES.iter().position(|name| grant["member"] == *name).context("somebody holds the grant")?;
    println!("{} is frozen", NAMES[at]);
    let frozen = [Pid::from_raw(tool).context("a process id")?, site.group.agents[at].pid()?];
    for process in frozen {
        kill_process(process, Signal::STOP)?;
    }
    wait_for("the holder to be proven out", PATIENCE, || {
        let rollout = rollout()?;
        Ok((rollout["state"] == "halted" && rollout["grant"]["main"]["state"] == "closed").then_some(()))
    })?;
    site.group.must(&["takeover", "main", "--reason", "its host is frozen"])?;
    wait_for("the other one to be through", PATIENCE, || {
        let rollout = rollout()?;
        ensure!(rollout["state"] != "halted", "halted: {:#}", rollout["why"]);
        Ok((site.sql("select version from appdb.schema_version")? == "2").then_some(()))
    })?;

    let winner = site.tries()?.swap_remove(0).0;
    fs::write(site.path().join("go"), "")?;
    for process in frozen {
        kill_process(process, Signal::CONT)?;
    }
    let ended = wait_for("the rollout's end", PATIENCE, || {
        let rollout = rollout()?;
        ensure!(rollout["state"] != "halted", "halted: {:#}", rollout["why"]);
        Ok((rollout["state"] == "completed").then_some(rollout))
    })?;
    let late = wait_for("the thawed tool to try", PATIENCE, || {
        let mut tries = site.tries()?;
        tries.retain(|(login, _)| *login != winner);
        Ok((tries.len() >= 3).then_some(tries))
    })?;
    let landed = late.iter().filter(|(_, came)| came == "landed").count();
    println!("late writes attempted {}, landed {landed}: {:?}", late.len(), late[0]);
    ensure!(landed == 0, "{late:#?}");
    ensure!(ended["grant"]["main"]["token"] != grant["token"], "{ended:#}");
    let (wrong, all) = site.mismatched()?;
    println!("{all} writes of the application, {wrong} met a schema that was not theirs");
    ensure!(wrong == 0 && all > 0);
    // After a takeover, the frozen one is excluded if the rollout needs it before its agent has answered again.
    let is_back = |name: &&str| *name != NAMES[at] || ended["without"].get(name).is_none();
    let back =
        site.sql("select group_concat(distinct member order by member) from appdb.visit where app = 2")?;
    ensure!(back == Vec::from_iter(NAMES.into_iter().filter(is_back)).join(","), "{back}: {ended:#}");
    Ok(())
}

#[test]
fn an_upgrade_of_mariadb_is_tried_on_a_copy_while_the_application_writes() -> Result<()> {
    let site = MariaSite::start()?;
    // The tool does not stand still.
    fs::create_dir(site.path().join("first"))?;
    let server = "show databases; select user, host from mysql.global_priv order by 1, 2; select * from appdb.schema_version; \
                  select column_name from information_schema.columns where table_name = 'visit' order by 1";
    let before = site.sql(server)?;
    let tried = site.group.must(&["trial", "--to", "2.0"])?.stdout;
    println!("{tried}");
    ensure!(tried.contains(": passed") && tried.contains("schema 1 -> 2"), "{tried}");
    ensure!(site.sql(server)? == before && site.tries()?.is_empty(), "the trial left something");
    // Where a line of the plan breaks depends on the trial's times.
    let planned = plan(&site.group, &["--to", "2.0"])?.split_whitespace().collect::<Vec<_>>().join(" ");
    ensure!(planned.contains("the copy was upgraded"), "{planned}");

    // A constraint that only this database has fails the trial, which keeps the upgrade from starting.
    site.sql("alter table appdb.schema_version add constraint below_two check (version < 2)")?;
    let failed = site.group.run(&["trial", "--to", "2.0"])?;
    println!("{}", failed.stdout);
    ensure!(failed.code == 3 && failed.stdout.contains("FAILED"), "{}{}", failed.stdout, failed.stderr);
    let refused =
        site.group.run(&["apply", &site.path().join("night.plan").display().to_string(), "--yes"])?;
    ensure!(refused.code != 0 && refused.stderr.contains("LK2069"), "{}{}", refused.stdout, refused.stderr);
    let (wrong, all) = site.mismatched()?;
    ensure!(wrong == 0 && all > 0 && site.sql(server)? == before, "production noticed");
    Ok(())
}
