//! Real agents do not call a failed migration or a dead member a success.

use anyhow::{Result, ensure};
use lockkeeper_tests::{
    bed::process::wait_for,
    kills::{
        rollout,
        site::{KillSite, NAMES},
    },
};
use serde_json::Value;
use std::{fs, time::Duration};

pub const WITHIN: Duration = Duration::from_secs(120);

/// Waits until the rollout has ended or waits for a person.
fn settled(site: &KillSite) -> Result<Value> {
    wait_for("the rollout to stand", WITHIN, || {
        let rollout = rollout::status(site)?["rollout"].take();
        Ok((rollout["ended"].is_u64() || rollout["why"][0]["owner"] == "person").then_some(rollout))
    })
}

/// The same, and it must be in this state.
pub fn stands(site: &KillSite, state: &str) -> Result<Value> {
    let rollout = settled(site)?;
    let (found, why) = (&rollout["state"], &rollout["why"]);
    ensure!(found == state, "{found}, not {state}: {why:#}\nafter {:#?}", site.acts()?);
    Ok(rollout)
}

/// Adds a line to one of the site's scripts.
pub fn append(site: &KillSite, script: &str, line: &str) -> Result<()> {
    let path = site.path().join(script);
    Ok(fs::write(&path, format!("{}{line}\n", fs::read_to_string(&path)?))?)
}

#[test]
fn a_tool_that_fails_or_leaves_its_dirty_flag_has_failed_until_a_person_overrules() -> Result<()> {
    let dirty = "sqlite3 \"$2\" 'create table schema_migrations (version int, dirty bool); insert into schema_migrations values (2, 1)'";
    for ending in ["exit 1", dirty] {
        let site = KillSite::start()?;
        append(&site, "migrate.sh", ending)?;
        rollout::begin(&site)?;
        stands(&site, "halted")?;
        // That is no way around giving a reason.
        site.group.must(&["retry"])?;
        stands(&site, "halted")?;
        site.group.must(&["takeover", "main", "--reason", "verified by hand"])?;
        stands(&site, "completed")?;
    }
    Ok(())
}

#[test]
fn members_that_die_while_the_last_one_starts_halt_it_and_retry_starts_them() -> Result<()> {
    let site = KillSite::start()?;
    let others = r#"for m in n1 n2 n3; do [ $m = $member ] || echo stopped >"$root/state/$m"; done"#;
    append(
        &site,
        "service.sh",
        &format!(r#"if ! grep -q stopped "$root"/state/n? && mkdir "$root/died"; then {others}; fi"#),
    )?;
    rollout::begin(&site)?;
    // The second death halts it again, unless the leader records it before the first retry arrives. No earlier status tells which.
    let mut rollout = stands(&site, "halted")?;
    for _ in 0..2 {
        if rollout["state"] == "halted" {
            ensure!(rollout["why"][0]["code"] == "member-failed", "{:#}", rollout["why"]);
            site.group.must(&["retry"])?;
            rollout = settled(&site)?;
        }
    }
    stands(&site, "completed")?;
    let acts = site.acts()?;
    let mut starts =
        NAMES.map(|name| acts.iter().filter(|act| act.ends_with(&format!("{name} start"))).count());
    starts.sort_unstable();
    ensure!(starts == [1, 2, 2], "only the two that died are started again: {acts:#?}");
    ensure!(site.turned()?.iter().all(|(what, state)| !what.ends_with("/service") || state == "running"));

    site.stop_by_hand("n2")?;
    wait_for("status and doctor to tell", WITHIN, || {
        let doctor: Value = serde_json::from_str(&site.group.run(&["doctor", "--json"])?.stdout)?;
        let found = doctor["findings"]
            .as_array()
            .into_iter()
            .flatten()
            .any(|f| f["code"] == "member-failed" && f["subject"] == "n2");
        Ok((found && rollout::status(&site)?["members"][1]["health"]["state"] == "stopped").then_some(()))
    })
}

#[test]
fn a_death_during_the_health_check_fails_it_at_once() -> Result<()> {
    let site = KillSite::start()?;
    // The next look after the start still finds it running.
    append(
        &site,
        "service.sh",
        r#"if [ $act = start ] && mkdir "$root/died"; then touch "$state.dies"; fi"#,
    )?;
    let script = site.path().join("service.sh");
    let dies = "  ! rm \"$state.dies\" 2>/dev/null || echo stopped >\"$state\"\n  exit 0";
    fs::write(&script, fs::read_to_string(&script)?.replace("  exit 0", dies))?;
    rollout::begin(&site)?;
    let halted = stands(&site, "halted")?;
    ensure!(halted["why"][1]["code"] == "LK5103", "{:#}", halted["why"]);
    site.group.must(&["retry"])?;
    stands(&site, "completed").map(drop)
}
