//! A member whose host is cut off is excluded while its application runs on: the upgraded database stays shut until its
//! agent hears of that and stops it.

use crate::night::PATIENCE;
use anyhow::{Context as _, Result, ensure};
use lockkeeper_tests::{
    bed::process::wait_for,
    kills::{
        night::{apply, carry_out, finish, plan, status},
        site::{KillSite, NAMES},
    },
};
use rustix::process::{Signal, kill_process};
use serde_json::Value;
use std::fs;

/// What the group knows of the excluded member.
fn exclusion(site: &KillSite, name: &str) -> Result<Value> {
    let seen = status(site)?;
    let members = seen["members"].as_array().context("members")?;
    let member = members.iter().find(|member| member["name"] == name).context("the member is listed")?;
    Ok(member["excluded"].clone())
}

#[test]
fn an_excluded_member_is_stopped_when_its_agent_hears_of_it() -> Result<()> {
    let mut site = KillSite::start()?;
    let to = site.prepare_next()?;
    plan(&site.group, &["--to", &to])?;
    let leader = status(&site)?["leader"].clone();
    let at = NAMES.iter().rposition(|name| leader != *name).context("two members follow")?;
    let name = NAMES[at];
    let agent = site.group.agents[at].pid()?;
    // The agent hears nothing more; the application does not need it.
    kill_process(agent, Signal::STOP)?;
    let service = || fs::read_to_string(site.path().join("state").join(name));
    let waits_for = |code: &str| -> Result<Option<()>> {
        let why = status(&site)?["rollout"]["why"].clone();
        Ok(why.as_array().is_some_and(|all| all.iter().any(|w| w["code"] == code)).then_some(()))
    };
    apply(&site.group)?;
    // Whether it still got a step depends on how long the last look waited for it.
    wait_for("the member to be missed", PATIENCE, || {
        Ok(waits_for("member-lost")?.or(waits_for("member-away")?))
    })?;
    println!("{}", site.group.must(&["exclude", name, "--reason", "its switch is gone"])?.stderr);
    wait_for("the database to be upgraded", PATIENCE, || waits_for("may-run"))?;
    ensure!(service()? == "running\n", "nobody could stop it so far");
    // The migration looks at every service. This one's host does not reach the database.
    let seen = fs::read_to_string(site.path().join("corrupt"))?;
    ensure!(seen.lines().all(|line| line.starts_with(&format!("{name} ran while"))), "{seen}");
    fs::remove_file(site.path().join("corrupt"))?;
    ensure!(exclusion(&site, name)?["stopped"].is_null(), "nobody could have proven it");

    kill_process(agent, Signal::CONT)?;
    wait_for("its proven stop", PATIENCE, || Ok(exclusion(&site, name)?["stopped"].is_u64().then_some(())))?;
    ensure!(service()? == "stopped\n", "the group was told that it is stopped");
    println!("{}", site.group.must(&["members"])?.stdout);
    wait_for("the others to be through", PATIENCE, || {
        Ok((status(&site)?["rollout"]["state"] == "completed").then_some(()))
    })?;

    site.group.must(&["include", name, "--reason", "a new switch"])?;
    carry_out(&site, &["--to", &to, "--adopt"])?;
    finish(&mut site, &to)?;
    ensure!(fs::read_to_string(site.path().join("state").join(name))? == "running\n", "it is back");
    Ok(())
}
