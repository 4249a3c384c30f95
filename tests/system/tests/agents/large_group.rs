//! Eight agents: the smallest group in which the leader's roster replaces greetings.

use anyhow::{Context as _, Result, ensure};
use lockkeeper_tests::{
    bed::process::wait_for, bench::usage::connections, loopback::Loopback, small_site::SmallSite,
};
use rustix::process::Signal;
use serde_json::{Value, json};
use std::{
    fs,
    time::{Duration, Instant},
};

const NAMES: [&str; 8] = ["n1", "n2", "n3", "n4", "n5", "n6", "n7", "n8"];
/// Neither of them votes.
const BYSTANDER: usize = 6;
const ORIGINAL: usize = 7;
const SOON: Duration = Duration::from_secs(60);

fn members(group: &Loopback, at: usize) -> Result<Value> {
    group.json(&["members", "--json", "--socket", &group.agents[at].socket().display().to_string()])
}

/// Waits until the original has called only the leader for so long that the others have forgotten its greetings. Answers who leads.
fn until_quiet(group: &Loopback) -> Result<usize> {
    let pid = group.agents[ORIGINAL].pid()?.as_raw_nonzero().get();
    let mut since = Instant::now();
    wait_for("n8 to call only the leader", SOON, || {
        let open = connections()?;
        let is_called =
            |at: &usize| open.keys().any(|open| open.pid == pid && open.peer == group.agents[*at].address);
        let called: Vec<usize> = (0..NAMES.len()).filter(is_called).collect();
        if called.len() != 1 {
            since = Instant::now();
        }
        ensure!(since.elapsed() > Duration::from_secs(4), "it calls {called:?}");
        Ok(called.first().copied())
    })
}

/// The copy asks nobody at its start, and calls the next leader before the original does.
#[test]
fn a_copy_in_a_large_group_stops_although_the_leader_dies() -> Result<()> {
    let mut group = SmallSite::start(&NAMES, &[])?.group;
    let leader = until_quiet(&group)?;
    let copy = group.copy(ORIGINAL)?;
    fs::remove_file(group.agents[copy].data().join("peers.json"))?;
    group.spawn(copy)?;
    wait_for("the first refusal", SOON, || Ok(group.agents[leader].log()?.contains("LK3311").then_some(())))?;
    group.agents[leader].end(Signal::KILL)?;
    wait_for("one of the two to stop", SOON, || {
        Ok((group.agents[copy].has_ended()? || group.agents[ORIGINAL].has_ended()?).then_some(()))
    })?;
    ensure!(!group.agents[ORIGINAL].has_ended()?, "the original has stopped");
    let log = group.agents[copy].log()?;
    ensure!(log.contains("LK7116"), "{log}");
    ensure!(until_quiet(&group)? != leader);

    // A restart is no copy, even if it asks nobody.
    group.agents[ORIGINAL].end(Signal::KILL)?;
    fs::remove_file(group.agents[ORIGINAL].data().join("peers.json"))?;
    group.spawn(ORIGINAL)?;
    let leader = until_quiet(&group)?;
    let silence = members(&group, leader)?["members"][ORIGINAL]["last_seen"].as_u64().context("last_seen")?;
    ensure!(silence < 4_000, "silent for {silence} ms");
    Ok(())
}

#[test]
fn a_follower_of_a_large_group_shows_what_only_the_leader_has_heard() -> Result<()> {
    let mut group = SmallSite::start(&NAMES, &[])?.group;
    let leader = until_quiet(&group)?;
    let copy = group.copy(ORIGINAL)?;
    let peers = json!([[NAMES[leader], group.agents[leader].address]]);
    fs::write(group.agents[copy].data().join("peers.json"), peers.to_string())?;
    group.spawn(copy)?;
    let listed = |at| Ok(members(&group, at)?["members"][ORIGINAL]["copies"].get(0).cloned());
    wait_for("the leader to list the copy", SOON, || listed(leader))?;
    // Unasked, it would take up to eight seconds.
    wait_for("a follower to list the copy", Duration::from_secs(3), || listed(BYSTANDER)).map(drop)
}
