//! Kill everywhere: one uneventful rollout tells how many entries and effects there are; then it is played again and
//! again, each time with one process killed, or one machine without power, at one of those places. Whatever was turned
//! must end as it was, and the rollout must be completed, unless its story takes it back.
//!
//! A stride leaves places out, but none of these: the leader is killed around every kind of step, the agent on both sides of each
//! unlock and restore, and the upgrader is lost before, during and after the work of the vendor's tool.

use crate::{
    fault::Victim,
    plot::{Moment, Plot, Side},
    pool::play_each,
    report::Report,
    run::{Ask, run},
    story::Story,
    tier::Tier,
};
use std::{collections::BTreeSet, fmt};

#[derive(Debug, Default)]
pub struct Figures {
    /// Entries of the log from the rollout's first to its last.
    pub entries: u64,
    pub effects: u64,
    pub kinds: usize,
    pub runs: usize,
    /// What the rollout goes through if nobody is killed.
    pub paths: Vec<String>,
    /// What differs from how it was, or did not hold.
    pub differences: Vec<String>,
}

impl fmt::Display for Figures {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { entries, effects, runs, differences, .. } = self;
        writeln!(
            f,
            "log entries {entries}, effects {effects}: killed and without power at each entry (leader, worker)"
        )?;
        writeln!(
            f,
            "and on both sides of each effect, the leader around every kind of step, the upgrader before,"
        )?;
        writeln!(f, "during and after its tool's work: runs {runs}, differences {}", differences.len())?;
        differences.iter().try_for_each(|line| writeln!(f, "  {line}"))
    }
}

fn play(seed: u64, plot: Plot) -> Result<Report, String> {
    let ask = Ask { seed, plot, tier: Tier::Light, ..Ask::default() };
    std::thread::spawn(move || run(ask).0).join().map_err(|_| "the simulation itself panicked".to_owned())
}

fn wrong(plot: Plot, report: Result<Report, String>) -> Option<String> {
    let has_ended = |report: &Report| {
        report.is_completed()
            || (Story::of(report.seed) == Story::Rollback && report.outcome.as_deref() == Some("Restored"))
    };
    match report {
        Err(error) => Some(format!("{plot:?}: {error}")),
        Ok(report)
            if plot != Plot::Quiet && report.faults.iter().all(|fault| fault.starts_with("person")) =>
        {
            Some(format!("{plot:?}: it struck nobody"))
        }
        Ok(report) if report.is_good() && report.differences.is_empty() && has_ended(&report) => None,
        Ok(report) => Some(format!(
            "{plot:?}: {:?}, differs {:?}, broken {:?}, stuck {:?}",
            report.outcome, report.differences, report.broken, report.stuck
        )),
    }
}

/// Plays the rollout of `seed` at every `stride`-th place, and at those that no stride leaves out.
pub fn kill_everywhere(seed: u64, stride: u64) -> Figures {
    let quiet = play(seed, Plot::Quiet);
    let mut figures = Figures { runs: 1, ..Figures::default() };
    let (first, last, turns, data_effects) = match &quiet {
        Ok(report) => {
            (figures.entries, figures.effects) = (report.last_entry - report.first_entry, report.effects);
            figures.paths.clone_from(&report.paths);
            (report.first_entry, report.last_entry, report.turns.clone(), report.data_effects.clone())
        }
        Err(_) => Default::default(),
    };
    figures.kinds = turns.len();
    if let Some(wrong) = wrong(Plot::Quiet, quiet) {
        figures.differences.push(wrong);
        return figures;
    }
    let step = usize::try_from(stride.max(1)).unwrap_or(1);
    let at_entry = (first..=last).step_by(step).flat_map(|index| {
        [
            Plot::KillAtIndex(index, Victim::Leader),
            Plot::KillAtIndex(index, Victim::Worker),
            Plot::PowerAtIndex(index, Victim::Leader),
            Plot::PowerAtIndex(index, Victim::Worker),
        ]
    });
    let effects = BTreeSet::from_iter((1..=figures.effects).step_by(step).chain(data_effects));
    let at_effect = effects.into_iter().flat_map(|number| {
        [Side::Before, Side::After]
            .into_iter()
            .flat_map(move |side| [Plot::KillAtEffect(number, side), Plot::PowerAtEffect(number, side)])
    });
    let passed_by = |index: &u64| !(index - first).is_multiple_of(stride.max(1));
    let around = turns.into_iter().flat_map(|(begun, ended)| [begun, ended]).filter(passed_by);
    let around = around.map(|index| Plot::KillAtIndex(index, Victim::Leader));
    let upgrader =
        Moment::ALL.into_iter().flat_map(|moment| [Plot::KillUpgrader(moment), Plot::PowerUpgrader(moment)]);
    let plots: Vec<Plot> = at_entry.chain(at_effect).chain(around).chain(upgrader).collect();
    figures.runs += plots.len();
    let found = play_each(plots, |plot| wrong(plot, play(seed, plot)), |_| false);
    figures.differences.extend(found.into_iter().flatten());
    figures
}
