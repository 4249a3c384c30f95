//! Agents are replaced by those of a next build in the middle of a rollout. `tests/mixed-builds` makes that build and calls
//! this: `mixed-builds NEXT_BINARY`.

use anyhow::{Context, Result, ensure};
use lockkeeper_tests::{
    bed::process::wait_for,
    kills::{
        rollout::{begin, finish, status},
        site::{KillSite, NAMES},
    },
};
use rustix::process::Signal;
use std::time::Duration;

const WITHIN: Duration = Duration::from_secs(60);
/// How many entries the rollout goes on for while builds are mixed.
const MIXED_ENTRIES: u64 = 15;

fn leader(site: &KillSite) -> Result<usize> {
    wait_for("a leader", WITHIN, || {
        let seen = status(site)?;
        Ok(NAMES.iter().position(|name| seen["leader"] == *name && seen["stale"] == false))
    })
}

/// Ends an agent and starts it again, of the build that is set.
fn restart(site: &mut KillSite, at: usize) -> Result<()> {
    site.group.agents[at].end(Signal::TERM)?;
    site.group.spawn(at)?;
    let socket = site.group.agents[at].socket().display().to_string();
    wait_for("its answer", WITHIN, || {
        let seen = site.group.json(&["--socket", &socket, "status", "--json"])?;
        Ok((seen["stale"] == false).then_some(()))
    })
}

/// How often the next build's command is in the audit, which has every entry.
fn notes(site: &KillSite) -> Result<usize> {
    let shown = site.group.json(&["audit", "show", "--linearizable", "--json"])?;
    let entries = shown["entries"].as_array().context("entries")?;
    Ok(entries.iter().filter(|entry| entry["what"] == "next-note").count())
}

fn main() -> Result<()> {
    let next = std::env::args().nth(1).context("usage: mixed-builds NEXT_BINARY")?;
    let next = std::fs::canonicalize(&next).with_context(|| next)?;
    let mut site = KillSite::start()?;
    let old = site.group.binary.clone();
    let to = begin(&site)?;
    site.group.must(&["pause", "--reason", "agents are upgraded"])?;
    println!("paused: {}", status(&site)?["rollout"]["state"]);

    // Two are replaced, and one of them leads.
    site.group.binary = next.clone();
    let first = leader(&site)?;
    restart(&mut site, first)?;
    let second = (first + 1) % NAMES.len();
    restart(&mut site, second)?;
    let last = (first + 2) % NAMES.len();
    site.group.binary = old.clone();
    while leader(&site)? == last {
        restart(&mut site, last)?;
    }
    println!("{} and {} are of the next build, {} leads", NAMES[first], NAMES[second], NAMES[leader(&site)?]);
    let before = status(&site)?["applied"].as_u64().context("applied")?;
    site.group.must(&["resume"])?;
    wait_for("progress of mixed builds", WITHIN, || {
        let seen = status(&site)?;
        Ok((seen["applied"].as_u64() >= Some(before + MIXED_ENTRIES)).then_some(()))
    })?;
    let early = notes(&site)?;
    ensure!(early == 0, "{early} entries that {} cannot read", NAMES[last]);

    // The third; only after the rollout is the new command in use.
    site.group.binary = next.clone();
    restart(&mut site, last)?;
    let helped = finish(&mut site, &to)?;
    println!("completed on {to}; people had to help {} times", helped.len());
    let used = wait_for("the new command", WITHIN, || Ok(Some(notes(&site)?).filter(|count| *count > 0)))?;
    println!("the new command: 0 entries while an older agent was there, {used} afterwards");

    // No downgrade to the older build: it would misread what is stored.
    site.group.agents[last].end(Signal::TERM)?;
    site.group.binary = old;
    site.group.spawn(last)?;
    wait_for("its end", WITHIN, || Ok(site.group.agents[last].has_ended()?.then_some(())))?;
    let log = site.group.agents[last].log()?;
    ensure!(log.contains("LK7126"), "the older build did not refuse the newer store");
    println!("an older build refuses the newer store: LK7126");

    // One chain in all of them, also of the time when builds were mixed.
    site.group.binary = next;
    site.group.must(&["audit", "show", "-o", "all.audit", "--linearizable"])?;
    for at in 0..NAMES.len() {
        if !site.group.agents[at].has_ended()? {
            site.group.agents[at].end(Signal::TERM)?;
        }
    }
    for agent in &site.group.agents {
        let data = agent.data().display().to_string();
        site.group.must(&["audit", "verify", "all.audit", "--data", &data])?;
    }
    println!("all three agents kept the same audit");
    Ok(())
}
