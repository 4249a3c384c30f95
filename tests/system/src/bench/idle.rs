//! What idle agents cost as their group grows: processes of the real binary on loopback.

use super::{
    Figure,
    usage::{Meter, connections},
};
use crate::small_site::SmallSite;
use anyhow::{Context as _, Result, ensure};
use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};
use tokio::time::sleep;

/// What joining left to do is no part of being idle.
const SETTLE: Duration = Duration::from_secs(6);
const WATCH: Duration = Duration::from_secs(20);
const VOTER: &str = "voting follower";

/// Processor time and traffic by role for each size, and a voting follower's time in the last group against the first.
pub async fn figures(sizes: &[usize]) -> Result<Vec<Figure>> {
    let (mut figures, mut voters) = (Vec::new(), Vec::new());
    for size in sizes {
        let mut total = 0.0;
        for (role, Sum { agents, percent, kilobytes }) in measure(*size).await? {
            let name = format!("{size} agents, {role}");
            figures.push(
                Figure::of(format!("{name}: share of a core"), percent / agents, "%")
                    .note(format!("mean of {agents}")),
            );
            figures.push(Figure::of(format!("{name}: sent and received"), kilobytes / agents, "kB/s"));
            voters.extend((role == VOTER).then_some(percent / agents));
            total += kilobytes / 2.0;
        }
        figures.push(Figure::of(format!("{size} agents: sent by all"), total, "kB/s"));
    }
    if let [first, .., last] = voters[..] {
        figures.push(Figure::of(format!("{VOTER}, last group over first"), last / first, "x").within(1.5));
    }
    Ok(figures)
}

#[derive(Default)]
struct Sum {
    agents: f64,
    percent: f64,
    kilobytes: f64,
}

async fn measure(size: usize) -> Result<BTreeMap<&'static str, Sum>> {
    ensure!(size >= 3, "three agents at least");
    let names: Vec<String> = (1..=size).map(|number| format!("n{number:03}")).collect();
    let group = SmallSite::start(&names.iter().map(String::as_str).collect::<Vec<_>>(), &[])?.group;
    sleep(SETTLE).await;
    let view = group.json(&["members", "--json"])?;
    let (before, begun) = (connections()?, Instant::now());
    let meters = group.agents.iter().map(|agent| Meter::start(agent.pid()?)).collect::<Result<Vec<_>>>()?;
    sleep(WATCH).await;
    let percents = meters.iter().map(Meter::percent).collect::<Result<Vec<_>>>()?;
    let (after, seconds) = (connections()?, begun.elapsed().as_secs_f64());
    ensure!(
        group.json(&["members", "--json"])?["term"] == view["term"],
        "the leader has changed while it was watched"
    );
    let mut sums = BTreeMap::<_, Sum>::new();
    for ((agent, member), percent) in
        group.agents.iter().zip(view["members"].as_array().context("members")?).zip(percents)
    {
        let role = match (member["name"] == view["leader"], member["voter"] == true) {
            (true, _) => "leader",
            (false, true) => VOTER,
            (false, false) => "other follower",
        };
        let pid = agent.pid()?.as_raw_nonzero().get();
        let own = after.iter().filter(|(connection, _)| connection.pid == pid);
        let bytes: f64 = own.map(|(connection, bytes)| bytes - before.get(connection).unwrap_or(&0.0)).sum();
        let sum = sums.entry(role).or_default();
        sum.agents += 1.0;
        sum.percent += percent;
        sum.kilobytes += bytes / seconds / 1000.0;
    }
    Ok(sums)
}
