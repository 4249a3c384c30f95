//! The outage of a real Keycloak cluster's upgrade, beside the same steps by a script without any coordination.

use super::{Figure, Samples};
use crate::{
    bed::{haproxy::Admin, site::Site},
    keycloak::{CONTROL, DATABASE, Keycloak, NEW, bring_up},
};
use anyhow::{Context as _, Result};
use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};

const PAIRS: usize = 3;
const WITHIN: Duration = Duration::from_secs(1800);

/// The parts of the outage, each with the action that ends it.
const PARTS: [(&str, &str); 9] = [
    ("drain and stop", "stop-service"),
    ("prove that nobody writes", "prove-no-writers"),
    ("back up", "backup"),
    ("restore the backup to test it", "prove-backup"),
    ("shut the door, let the upgrader in", "admit-holder"),
    ("first start with its migration", "upgrade-database"),
    ("reopen the door, switch", "switch-release"),
    ("prove and settle", "prove"),
    ("admit", "admit"),
];

/// Both by turns, each on a new cluster.
pub fn figures() -> Result<Vec<Figure>> {
    let (mut by_script, mut by_us) = (Samples::default(), Samples::default());
    let mut parts: BTreeMap<&str, Samples> = BTreeMap::new();
    for _ in 0..PAIRS {
        by_script.push(script()?);
        let ends = rollout()?;
        by_us.push(ends.last().copied().unwrap_or_default());
        let begins = [Duration::ZERO].into_iter().chain(ends.iter().copied());
        for ((name, _), (begin, end)) in PARTS.iter().zip(begins.zip(&ends)) {
            parts.entry(name).or_default().push(end.saturating_sub(begin));
        }
    }
    let figure = |name: &str, samples: &Samples| {
        let note = format!("median of {PAIRS}; worst {:.1?}", samples.worst());
        Figure::of(name, samples.median().as_secs_f64(), "s").note(note)
    };
    let ratio = by_us.median().as_secs_f64() / by_script.median().as_secs_f64();
    let mut figures =
        vec![figure("Keycloak's outage by a script", &by_script), figure("Keycloak's outage", &by_us)];
    figures.extend(PARTS.iter().filter_map(|(name, _)| Some(figure(&format!("  {name}"), parts.get(name)?))));
    figures.push(Figure::of("Keycloak's outage over the script's", ratio, "x").within(1.05));
    Ok(figures)
}

/// All out, all stopped, a dump, the first start of the new release until it is ready, in.
fn script() -> Result<Duration> {
    let bed = Keycloak::start()?;
    let first = bed.members.first().context("it has members")?;
    let begun = Instant::now();
    bed.members.iter().try_for_each(|host| bed.haproxy.set(host.name(), Admin::Maint))?;
    let stops = bed.members.iter().map(|host| host.daemon("stop", &[CONTROL, "stop", "keycloak"]));
    stops.collect::<Result<Vec<_>>>()?.into_iter().try_for_each(|stop| stop.wait(WITHIN).map(drop))?;
    let dump =
        ["pg_dump", "-U", "postgres", "-Fc", "-Z1", "-f", "/var/lib/postgresql/by-hand.dump", DATABASE];
    bed.postgres.host.run(WITHIN, &dump)?.ok()?;
    first.run(WITHIN, &["ln", "-sfn", NEW, "/opt/keycloak/current"])?.ok()?;
    bring_up(std::slice::from_ref(first))?;
    bed.haproxy.set(first.name(), Admin::Ready)?;
    let took = begun.elapsed();
    bed.passed();
    Ok(took)
}

/// When each of [`PARTS`] ended, from the begin of the first drain, as the log has it.
fn rollout() -> Result<Vec<Duration>> {
    let bed = Keycloak::start()?;
    let mut site = Site::beside(&bed)?;
    site.operator(&bed, &["apply", &site.planned(&bed)?, "--yes", "--follow"])?;
    let history = site.json(&bed, 0, &["history", "--json"])?;
    let steps = history["rollouts"][0]["steps"].as_array().context("steps")?;
    let times = |action: &'static str, key: &'static str| {
        steps.iter().filter(move |step| step["action"] == action).filter_map(move |step| step[key].as_u64())
    };
    let (out, back) = (times("drain", "began").min(), times("admit", "ended").min());
    let (out, back) = out.zip(back).with_context(|| format!("an outage in {history:#}"))?;
    let ended = |(_, action): &(&str, &'static str)| {
        let last = times(action, "ended").filter(|ended| *ended <= back).max();
        Ok(Duration::from_millis(last.with_context(|| format!("{action} in {history:#}"))? - out))
    };
    let ends = PARTS.iter().map(ended).collect::<Result<_>>()?;
    site.stop_agents()?;
    bed.passed();
    Ok(ends)
}
