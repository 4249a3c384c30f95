//! A migration that hangs is read, cancelled and repeated by the commands that `status --why` gives.

use crate::observed::{WITHIN, stands};
use anyhow::{Context, Result, ensure};
use lockkeeper_tests::{
    bed::process::wait_for,
    kills::{rollout, site::KillSite},
};
use serde_json::Value;
use std::fs;

/// The words of the command with which `action` is offered.
fn offered(rollout: &Value, action: &str) -> Result<Vec<String>> {
    let mut all =
        rollout["why"].as_array().into_iter().flatten().filter_map(|why| why["actions"].as_array()).flatten();
    let command = all.find(|advice| advice["action"] == action).and_then(|advice| advice["command"].as_str());
    Ok(command
        .with_context(|| format!("{action} in {:#}", rollout["why"]))?
        .split(' ')
        .skip(1)
        .map(str::to_owned)
        .collect())
}

#[test]
fn a_hanging_migration_is_followed_cancelled_and_retried() -> Result<()> {
    let site = KillSite::start()?;
    let script = site.path().join("migrate.sh");
    let hangs = r#"if mkdir "$root/hung" 2>/dev/null; then seq 100000; printf '\033[2Jpg://app:hunter2@db\n'; exec sleep 600; fi; echo again >&2"#;
    fs::write(&script, fs::read_to_string(&script)?.replace("strike before", hangs))?;
    rollout::begin(&site)?;
    wait_for("the migration", WITHIN, || Ok(site.path().join("hung").exists().then_some(())))?;
    let running = rollout::status(&site)?["rollout"].take();
    let step = &offered(&running, "logs")?[1];
    let follow = std::thread::spawn(site.group.later(&["logs", step, "--follow"]));
    let numbers: String = (1..=100_000).map(|n| format!("{n}\n")).collect();
    let whole = numbers + "\\e[2Jpg://app:[redacted]@db\n";
    wait_for("its output while it runs", WITHIN, || {
        Ok((site.group.run(&["logs", step])?.stdout == whole).then_some(()))
    })?;

    let run = |words: Vec<String>| site.group.must(&words.iter().map(String::as_str).collect::<Vec<_>>());
    run(offered(&running, "cancel")?)?;
    let followed = follow.join().ok().context("the command's thread")??;
    ensure!(
        followed.code == 0 && followed.stdout == whole && followed.stderr.contains("LK6113"),
        "{}",
        followed.stderr
    );
    let halted = stands(&site, "halted")?;
    offered(&halted, "rollback")?;
    run(offered(&halted, "retry")?)?;
    stands(&site, "completed")?;

    let last = site.group.json(&["logs", step, "--json"])?;
    ensure!(
        last["attempt"] == 2 && last["state"] == "done" && last["output"]["text"] == "again\n",
        "{last:#}"
    );
    ensure!(site.group.run(&["logs", step, "--attempt", "1"])?.stdout == whole);
    for wrong in [&["logs", "999"][..], &["logs", step, "--attempt", "3"], &["logs", step, "--rollout", "1"]]
    {
        let ran = site.group.run(wrong)?;
        ensure!(ran.code == 4 && ran.stderr.contains("LK3044"), "{ran:?}");
    }
    Ok(())
}
