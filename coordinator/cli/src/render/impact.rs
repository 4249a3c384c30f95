//! What an unfinished rollout means for data and users, in sentences. What is not known is never called safe.

use super::{
    moment::{Moment, span},
    picture,
};
use lockkeeper_core::{
    plan::ActionKind,
    rollout::command::Verdict,
    view::{
        RolloutView, StatusView, StepState, StepView,
        service::{self, Users},
    },
};
use std::collections::BTreeMap;

/// One line per database that the rollout migrates.
pub fn data(rollout: &RolloutView) -> Vec<String> {
    let migrations = rollout.steps.iter().filter(|step| step.is(ActionKind::UpgradeDatabase));
    let lines: Vec<String> = migrations.map(|migration| database(rollout, migration)).collect();
    if lines.is_empty() { vec!["Data: this rollout migrates no database.".to_owned()] } else { lines }
}

fn database(rollout: &RolloutView, migration: &StepView) -> String {
    let name = &migration.target;
    let attempt = rollout.grant.get(name);
    // A restore before the latest attempt says nothing about the database now.
    let restore = rollout.steps.iter().rfind(|step| {
        step.is(ActionKind::RestoreDatabase)
            && step.target == *name
            && step.ended.or(step.began) > attempt.map(|attempt| attempt.since)
    });
    let migrated = format!("was modified: its migration to {} is complete", rollout.to);
    let state = match (restore, migration.state, attempt.and_then(|attempt| attempt.verdict)) {
        (Some(restore), _, _) if restore.state == StepState::Done => "was restored from the backup",
        (Some(_), _, _) => "is NOT restored yet and may still have the migration's changes",
        (None, StepState::Done, _) => &migrated,
        (None, _, Some(Verdict::Untouched)) => "was not modified",
        (None, _, Some(Verdict::Touched)) => "must be treated as MODIFIED: it may be partly migrated",
        (None, _, Some(Verdict::Finished)) => {
            "was MODIFIED: it has the new schema version, but the migration may be incomplete"
        }
        (None, StepState::Assigned, None) => "is being migrated",
        (None, StepState::Pending | StepState::NotNeeded, None)
            if migration.attempts == 0 || rollout.point_of_no_return.is_none() =>
        {
            "was not modified: its migration has not started"
        }
        (None, _, None) => "may have been modified; that is not determined yet",
    };
    let backup = if finished(rollout, "prove-backup", name).is_some() {
        " A backup was taken and verified beforehand."
    } else {
        ""
    };
    format!("Data: database \"{name}\" {state}.{backup}")
}

/// When a step of this kind last succeeded.
fn finished(rollout: &RolloutView, action: &str, target: &str) -> Option<u64> {
    let done =
        |step: &&StepView| step.action == action && step.target == target && step.state == StepState::Done;
    rollout.steps.iter().filter(done).filter_map(|step| step.ended).max()
}

/// Whether anybody is served, and by which members.
pub fn users(view: &StatusView, rollout: &RolloutView, moment: &Moment) -> String {
    let mut states: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for (name, state) in service::members(view, rollout) {
        states.entry(state.text()).or_default().push(name);
    }
    let sentence = |(state, names): (&&str, &Vec<&str>)| match names.as_slice() {
        [name] => format!("{name} is {state}"),
        _ if states.len() == 1 => format!("all {} members are {state}", names.len()),
        _ => format!("{} are {state}", names.join(", ")),
    };
    let members = states.iter().map(sentence).collect::<Vec<_>>().join("; ");
    let users = service::users(view, rollout);
    let down = users.text();
    if matches!(users, Users::Served | Users::Failing) {
        return format!("Users: the application {down}; {members}.");
    }
    let outage = picture::outage_ms(rollout, moment.now).filter(|_| picture::outage_ended(rollout).is_none());
    let outage = outage.map(|ms| format!(" Outage so far: {}.", span(ms))).unwrap_or_default();
    format!("Users: the application {down}; {members}.{outage}")
}
