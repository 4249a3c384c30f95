//! A member whose host is cut off is excluded while its application runs on: the upgraded database stays locked until its
//! agent hears of that and stops it.

use crate::unattended::PATIENCE;
use anyhow::{Context as _, Result, ensure};
use lockkeeper_tests::{
    bed::{process::wait_for, tools::script},
    kills::{
        rollout::{apply, carry_out, finish, plan, status},
        site::{KillSite, NAMES},
    },
};
use rustix::process::{Signal, kill_process};
use serde_json::Value;
use std::fs;

/// The service, whose stop waits for as long as its member's `hold` is there, and then fails.
const HELD: &str = r#"#!/bin/sh
[ "$3" = stop ] && [ -e "$1/hold-$2" ] || exec "$1/service.real" "$@"
: >"$1/asked"
while [ -e "$1/hold-$2" ]; do sleep 0.1; done
exit 1
"#;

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
    let (holds, asked) = (site.path().join(format!("hold-{name}")), site.path().join("asked"));
    fs::rename(site.path().join("service.sh"), site.path().join("service.real"))?;
    script(&site.path().join("service.sh"), HELD)?;
    fs::write(&holds, "")?;
    let service = || fs::read_to_string(site.path().join("state").join(name));
    let waits_for = |code: &str| -> Result<Option<()>> {
        let why = status(&site)?["rollout"]["why"].clone();
        Ok(why.as_array().is_some_and(|all| all.iter().any(|w| w["code"] == code)).then_some(()))
    };
    apply(&site.group)?;
    wait_for("its stop to begin", PATIENCE, || Ok(asked.exists().then_some(())))?;
    // The agent hears nothing more; the application does not need it.
    kill_process(agent, Signal::STOP)?;
    fs::remove_file(holds)?;
    wait_for("the member to be missed", PATIENCE, || waits_for("member-lost"))?;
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
