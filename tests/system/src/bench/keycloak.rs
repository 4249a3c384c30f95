//! The outage of a real Keycloak cluster's upgrade, beside the same steps by a script without any coordination.

use super::{Figure, Samples, keycloak_script};
use crate::keycloak::{Keycloak, NEW};
use anyhow::{Context as _, Result};
use std::{num::NonZeroUsize, time::Duration};

/// How often both upgrade, unless another number is asked for.
pub const PAIRS: NonZeroUsize = NonZeroUsize::new(3).unwrap();

/// The parts of the outage, each with the action that ends it.
const PARTS: [(&str, &str); 10] = [
    ("drain and stop", "stop-service"),
    ("prove that nobody writes", "prove-no-writers"),
    ("lock the database", "shut-door"),
    ("back up", "backup"),
    ("restore the backup to test it", "prove-backup"),
    ("create the temporary login", "admit-holder"),
    ("first start with its migration", "upgrade-database"),
    ("reopen the door, switch", "switch-release"),
    ("health check", "prove"),
    ("admit", "admit"),
];

/// Of [`PARTS`] those that a script has which proves nothing.
const BARE: [&str; 4] = ["stop-service", "backup", "upgrade-database", "admit"];

/// Of [`PARTS`] the one that is Keycloak's own, and varies by more than all others take.
const FIRST_START: &str = "upgrade-database";

/// The outages by one tool.
#[derive(Default)]
struct Outages {
    whole: Samples,
    bare: Samples,
    rest: Samples,
    parts: [Samples; PARTS.len()],
}

impl Outages {
    /// One more, by when each part ended.
    fn add(&mut self, ends: &[Duration]) {
        self.whole.push(ends.last().copied().unwrap_or_default());
        let begins = [Duration::ZERO].into_iter().chain(ends.iter().copied());
        let took: Vec<Duration> = begins.zip(ends).map(|(begin, end)| end.saturating_sub(begin)).collect();
        self.parts.iter_mut().zip(&took).for_each(|(part, took)| part.push(*took));
        let sum = |counts: fn(&str) -> bool| {
            PARTS.iter().zip(&took).filter(|((_, action), _)| counts(action)).map(|(_, took)| *took).sum()
        };
        self.bare.push(sum(|action| BARE.contains(&action)));
        self.rest.push(sum(|action| action != FIRST_START));
    }
}

/// Both by turns, each on a new cluster.
pub fn figures(pairs: NonZeroUsize) -> Result<Vec<Figure>> {
    let [mut by_script, mut by_us] = <[Outages; 2]>::default();
    let mut forecasts = Vec::new();
    for _ in 0..pairs.get() {
        by_script.add(&keycloak_script::ends()?);
        let (ends, forecast) = rollout()?;
        by_us.add(&ends);
        forecasts.push(forecast);
    }
    let seconds = |samples: &Samples| samples.median().as_secs_f64();
    let figure = |name: &str, samples: &Samples| {
        let note = format!("median of {pairs}; worst {:.1?}", samples.worst());
        Figure::of(name, seconds(samples), "s").note(note)
    };
    let mut figures = vec![
        figure("Keycloak's outage by a script", &by_script.whole),
        figure("  without its proofs and its door", &by_script.bare),
        figure("Keycloak's outage", &by_us.whole),
    ];
    for ((name, _), (ours, scripts)) in PARTS.iter().zip(by_us.parts.iter().zip(&by_script.parts)) {
        let note = format!("the script: {:.2} s", seconds(scripts));
        figures.push(Figure::of(format!("  {name}"), seconds(ours), "s").note(note));
    }
    let over = |other: &Samples| seconds(&by_us.whole) / seconds(other);
    figures.push(Figure::of("Keycloak's outage over the script's", over(&by_script.whole), "x").within(1.05));
    let first = PARTS.iter().position(|(_, action)| *action == FIRST_START).context("a first start")?;
    let start = seconds(&by_script.parts[first]);
    let equal = (start + seconds(&by_us.rest)) / (start + seconds(&by_script.rest));
    let note = format!("the rest: {:.2} s against {:.2} s", seconds(&by_us.rest), seconds(&by_script.rest));
    figures.push(Figure::of("  with the script's first start in both", equal, "x").within(1.05).note(note));
    figures.push(Figure::of("  over that without proofs and door", over(&by_script.bare), "x").within(1.15));
    let error = forecasts.iter().map(|ratio| (ratio - 1.0).abs() * 100.0).fold(0.0, f64::max);
    figures.push(
        Figure::of("largest error of the forecast", error, "%")
            .within(20.0)
            .note(format!("forecast over outage: {forecasts:.2?}")),
    );
    Ok(figures)
}

/// When each of [`PARTS`] ended, from the beginning of the last drain, as the log has it; and the forecast over the outage.
fn rollout() -> Result<(Vec<Duration>, f64)> {
    let mut bed = Keycloak::start()?;
    let mut site = bed.with_hold()?;
    site.operator(&bed, &["trial", "--to", NEW])?;
    site.operator(&bed, &["apply", &site.planned(&bed)?, "--yes", "--follow"])?;
    let history = site.json(&bed, 0, &["history", "--json"])?;
    let steps = history["rollouts"][0]["steps"].as_array().context("steps")?;
    let times = |action: &'static str, key: &'static str| {
        steps.iter().filter(move |step| step["action"] == action).filter_map(move |step| step[key].as_u64())
    };
    let (out, back) = (history["rollouts"][0]["outage_began"].as_u64(), times("admit", "ended").min());
    let (out, back) = out.zip(back).with_context(|| format!("an outage in {history:#}"))?;
    let ended = |(_, action): &(&str, &'static str)| {
        let last = times(action, "ended").filter(|ended| *ended <= back).max();
        Ok(Duration::from_millis(last.with_context(|| format!("{action} in {history:#}"))? - out))
    };
    let ends = PARTS.iter().map(ended).collect::<Result<_>>()?;
    site.stop_agents()?;
    bed.passed();
    let forecast = history["rollouts"][0]["forecast_outage"].as_f64().context("a forecast")?;
    Ok((ends, forecast / (back - out) as f64))
}
