//! A real unattended rollout: it waits for its window, and people are told of what they should know, whoever leads.

use anyhow::{Context as _, Result, ensure};
use lockkeeper_tests::{
    bed::{process::wait_for, tools::script},
    kills::{
        rollout::{begin, carry_out, finish, status},
        site::{KillSite, NAMES},
    },
};
use rustix::process::Signal;
use serde_json::Value;
use std::{
    fs,
    path::Path,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

/// For one condition on a machine that builds beside us.
pub const PATIENCE: Duration = Duration::from_secs(120);

/// The reason of this word, once there is one.
fn why(site: &KillSite, code: &str) -> Result<Value> {
    wait_for(&format!("{code} in status --why"), PATIENCE, || {
        let seen = status(site)?;
        let all = seen["rollout"]["why"].as_array().with_context(|| format!("no reasons: {seen:#}"))?;
        Ok(all.iter().find(|why| why["code"] == code).cloned())
    })
}

fn seconds() -> Result<u64> {
    Ok(SystemTime::now().duration_since(UNIX_EPOCH)?.as_secs())
}

#[test]
fn a_rollout_waits_for_its_window() -> Result<()> {
    let mut site = KillSite::start()?;
    // The next whole minute that is half a minute away.
    let opens = (seconds()? + 30).div_ceil(60) * 60;
    let clock = |seconds: u64| format!("{:02}:{:02}", seconds / 3600 % 24, seconds / 60 % 60);
    site.more = format!(
        "[window]\ntz = \"UTC\"\nstart = \"{}\"\nend = \"{}\"\n",
        clock(opens),
        clock(opens + 6 * 3600)
    );
    let effects = site.effects()?;
    let to = begin(&site)?;
    let held = why(&site, "window")?;
    ensure!(held["owner"] == "rollout", "{held:#}");
    println!("held: {}", held["text"]);
    // The window may open in a minute and a half.
    let acted = wait_for("the first act", PATIENCE * 2, || {
        let begun = site.effects()? != effects;
        Ok(begun.then_some(seconds()?))
    })?;
    ensure!(acted >= opens, "it began {} s early: {:?}", opens - acted, site.acts()?);
    finish(&mut site, &to)?;
    Ok(())
}

/// What asks whether a member is ready is wrong, which shows when the database is upgraded already.
#[test]
fn a_halted_rollout_goes_on_by_an_amended_plan() -> Result<()> {
    let mut site = KillSite::start()?;
    let to = site.prepare_next()?;
    let file = site.path().join("cluster.toml");
    let right = fs::read_to_string(&file)?;
    let proof = right.lines().find(|line| line.starts_with("ready ")).context("the file has a proof")?;
    let put = |text: &str| -> Result<()> {
        fs::write(&file, text)?;
        site.group.must(&["cluster", "apply", &file.display().to_string()]).map(drop)
    };
    put(&right.replace(
        proof,
        r#"ready = { command = ["false"], settle = "50ms", interval = "25ms", within = "1s" }"#,
    ))?;
    carry_out(&site, &["--to", &to])?;
    println!("halted: {}", why(&site, "step-failed")?["text"]);
    let before = status(&site)?;
    let acts = site.acts()?.len();

    put(&right)?;
    let told = carry_out(&site, &["--amend"])?;
    let amends = told.lines().find(|line| line.starts_with("AMENDS")).context("it says what it amends")?;
    println!("{amends}");
    finish(&mut site, &to)?;
    let after = status(&site)?;
    ensure!(after["rollout"]["id"] == before["rollout"]["id"], "it is the same rollout: {after:#}");
    // Two members are left to be started, and the balancer gets them back; nothing that was done is done again.
    let mut later = site.acts()?.split_off(acts);
    later.retain(|act| !act.starts_with("set server "));
    ensure!(later.len() == 2 && later.iter().all(|act| act.ends_with(" start")), "{later:?}");
    Ok(())
}

/// The program fails while the first leader lives, which is then killed: the next one tells what that one could not.
#[test]
fn people_are_told_although_the_leader_is_killed() -> Result<()> {
    let mut site = KillSite::start()?;
    let root = site.path().to_path_buf();
    let tell = "#!/bin/sh\n[ -e \"$(dirname \"$0\")/away\" ] && { echo nobody answers >&2; exit 1; }\n\
                cat >>\"$(dirname \"$0\")/told\" && echo >>\"$(dirname \"$0\")/told\"\n";
    script(&root.join("tell.sh"), tell)?;
    site.more = format!("[[notify]]\non = [\"halt\", \"done\"]\nrun = [\"{}/tell.sh\"]\n", root.display());
    fs::write(root.join("away"), "")?;
    // No service stops.
    fs::rename(root.join("service.sh"), root.join("service.real"))?;
    let broken = "#!/bin/sh\n[ \"$3\" = stop ] && exit 9\nexec \"$(dirname \"$0\")/service.real\" \"$@\"\n";
    script(&root.join("service.sh"), broken)?;
    let to = begin(&site)?;
    let failed = why(&site, "notice-failed")?;
    println!("not told: {}", failed["text"]);
    ensure!(failed["text"].as_str().is_some_and(|text| text.contains("nobody answers")), "{failed:#}");

    let first = status(&site)?["leader"].as_str().context("somebody leads")?.to_owned();
    let at = NAMES.iter().position(|name| *name == first).context("a member leads")?;
    site.group.agents[at].end(Signal::KILL)?;
    fs::remove_file(root.join("away"))?;
    let halt = wait_for("the halt to be told", PATIENCE, || {
        Ok(told(&root)?.into_iter().find(|n| n["kind"] == "halt"))
    })?;
    println!("told by the next leader: {halt}");
    ensure!(halt["code"] == "step-failed" && halt["cluster"] == "loopback", "{halt:#}");
    site.group.spawn(at)?;

    fs::rename(root.join("service.real"), root.join("service.sh"))?;
    finish(&mut site, &to)?;
    let done = wait_for("the end to be told", PATIENCE, || {
        Ok(told(&root)?.into_iter().find(|n| n["kind"] == "done"))
    })?;
    ensure!(done["code"] == "completed", "{done:#}");
    println!("told: {}", done["text"]);
    Ok(())
}

/// Every notice that was taken so far.
fn told(root: &Path) -> Result<Vec<Value>> {
    let text = fs::read_to_string(root.join("told")).unwrap_or_default();
    text.lines().map(|line| serde_json::from_str(line).with_context(|| line.to_owned())).collect()
}
