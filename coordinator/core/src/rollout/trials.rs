//! Trials that have ended are kept in the log, so that a verdict outlives its host and the next trial there.

use super::{Cause, Command, Rejection, State, limits::TEXT_MAX};
use crate::{
    ids::{DatabaseName, MemberName},
    plan::trial::{Trial, TrialHistory},
};

/// The group's trials with this one. Those of a database that the cluster file no longer has are dropped.
pub(super) fn with(state: &State, database: &DatabaseName, trial: &Trial) -> Result<TrialHistory, Rejection> {
    if !state.nodes.contains_key(&trial.on) {
        return Err(Rejection::UnknownMember(trial.on.clone()));
    }
    let Some(end) = &trial.end else {
        return Err(Rejection::Limit(Cause::TrialRunning));
    };
    if [&end.told, &trial.by, &trial.way.profile].iter().any(|text| text.len() > TEXT_MAX) {
        return Err(Rejection::Limit(Cause::TextBytes { max: TEXT_MAX }));
    }
    let mut trials = state.trials.clone();
    trials.add(database, trial);
    trials
        .retain(|name| state.config.as_ref().is_some_and(|config| config.spec.databases.contains_key(name)));
    Ok(trials)
}

/// What the agent of `me` has to propose of the trials on its host. Only what the log would take and keep, so nothing is told for ever.
pub fn untold_trials(state: &State, me: &MemberName, ended: &TrialHistory) -> Vec<Command> {
    let new = ended.iter().filter(|(database, trial)| trial.on == *me && !state.trials.has(database, trial));
    let commands = new.filter_map(|(database, trial)| {
        let mut trial = Box::new(trial.clone());
        // An older agent would drop it.
        if state.floor() < super::health::OBSERVED_FEATURE {
            trial.report = Default::default();
        }
        if state.floor() < super::files::FILES_FEATURE {
            trial.report.written = None;
        }
        if state.floor() < crate::plan::trial::LOST_ROWS_FEATURE {
            trial.report.lost_rows = None;
            trial.report.forget_newer();
        }
        if state.floor() < super::files::RENAMES_FEATURE {
            trial.report.forget_newest();
        }
        let told = &mut trial.end.as_mut()?.told;
        told.truncate(told.floor_char_boundary(TEXT_MAX));
        let kept = with(state, database, &trial).ok()?.has(database, &trial);
        kept.then(|| Command::TrialEnded { database: database.clone(), trial })
    });
    commands.filter(|command| state.known_to_all(command).is_ok()).collect()
}
