//! A rollout in a snapshot. Its status is written out, and what it follows from beside it.

use crate::{
    identity::Actor,
    ids::{Attempt, DatabaseName, Generation, MemberName, PlanHash, RolloutId, StepId},
    plan::{ChangeKey, Plan, SharedTarget, trial::Trials},
    rollout::{
        Course, Excluded, Rollout, Status, StepRecord, Stop,
        automatic::Automatic,
        replication::History,
        rollback::RollbackRecord,
        state::{Approval, Decision, Event, Grant, Incidents, Restore, TemporaryChange, pairs},
    },
    time::LogTime,
};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::{collections::BTreeMap, sync::Arc};

#[derive(Serialize, Deserialize)]
#[serde(remote = "Rollout")]
struct RolloutV1 {
    id: RolloutId,
    generation: Generation,
    plan: Arc<Plan>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    amended: Vec<PlanHash>,
    by: Actor,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    approvals: Vec<Approval>,
    #[serde(default, skip_serializing_if = "std::collections::BTreeSet::is_empty")]
    skipped: std::collections::BTreeSet<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    rollback: Option<RollbackRecord>,
    #[serde(default, skip_serializing_if = "Automatic::is_empty")]
    automatic: Automatic,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    start_at: Option<LogTime>,
    started: LogTime,
    trace: String,
    #[serde(getter = "Rollout::status")]
    status: Status,
    steps: BTreeMap<StepId, StepRecord>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    cancelled: BTreeMap<StepId, Attempt>,
    #[serde(with = "pairs")]
    executors: BTreeMap<SharedTarget, MemberName>,
    grants: BTreeMap<DatabaseName, Grant>,
    #[serde(default)]
    successors: BTreeMap<DatabaseName, MemberName>,
    #[serde(default, skip_serializing_if = "Excluded::is_empty")]
    excluded: Excluded,
    #[serde(rename = "owed")]
    temporary_changes: BTreeMap<ChangeKey, TemporaryChange>,
    outputs: BTreeMap<String, String>,
    #[serde(default, getter = "pause", skip_serializing_if = "Option::is_none")]
    pause: Option<Decision>,
    #[serde(getter = "abort")]
    abort: Option<Decision>,
    #[serde(default, getter = "restore")]
    restore: Option<Restore>,
    #[serde(getter = "Rollout::no_return")]
    no_return: Option<LogTime>,
    failures: u32,
    events: Vec<Event>,
    #[serde(default, skip_serializing_if = "Incidents::is_empty")]
    incidents: Incidents,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    trials: Trials,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    databases: BTreeMap<DatabaseName, History>,
}

fn pause(rollout: &Rollout) -> Option<Decision> {
    match &rollout.course {
        Course::Forward { pause, .. } => pause.clone(),
        Course::Undo(_) | Course::Restore { .. } => None,
    }
}

fn abort(rollout: &Rollout) -> Option<Decision> {
    match &rollout.course {
        Course::Undo(decision) => Some(decision.clone()),
        Course::Forward { .. } | Course::Restore { .. } => None,
    }
}

fn restore(rollout: &Rollout) -> Option<Restore> {
    match &rollout.course {
        Course::Restore { decision, .. } => Some(decision.clone()),
        Course::Forward { .. } | Course::Undo(_) => None,
    }
}

/// No build wrote a status that differs from what it follows from. Where damaged bytes have one, the decisions say where it goes, as
/// they did for the builds that kept both, and the status says whether it goes on.
impl From<RolloutV1> for Rollout {
    fn from(stored: RolloutV1) -> Self {
        let RolloutV1 { status, pause, abort, restore, no_return, .. } = stored;
        let (stop, pause) = match status {
            Status::Halted { cause, since } => (Some(Stop::Halted { cause, since }), pause),
            Status::Completed { at } | Status::Aborted { at } | Status::Restored { at } => {
                (Some(Stop::Ended { at }), None)
            }
            Status::Paused(pause) => (None, Some(pause)),
            Status::Running | Status::Aborting | Status::Restoring => (None, None),
        };
        let course = match (restore, abort) {
            (Some(decision), _) => {
                Course::Restore { no_return: no_return.unwrap_or(decision.since), decision }
            }
            (None, Some(decision)) => Course::Undo(decision),
            (None, None) => Course::Forward { no_return, pause },
        };
        Self {
            id: stored.id,
            generation: stored.generation,
            plan: stored.plan,
            amended: stored.amended,
            by: stored.by,
            approvals: stored.approvals,
            rollback: stored.rollback,
            automatic: stored.automatic,
            start_at: stored.start_at,
            skipped: stored.skipped,
            started: stored.started,
            trace: stored.trace,
            course,
            stop,
            steps: stored.steps,
            cancelled: stored.cancelled,
            executors: stored.executors,
            grants: stored.grants,
            successors: stored.successors,
            excluded: stored.excluded,
            temporary_changes: stored.temporary_changes,
            outputs: stored.outputs,
            failures: stored.failures,
            events: stored.events,
            incidents: stored.incidents,
            trials: stored.trials,
            databases: stored.databases,
        }
    }
}

impl Serialize for Rollout {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        RolloutV1::serialize(self, to)
    }
}

impl<'de> Deserialize<'de> for Rollout {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        RolloutV1::deserialize(from)
    }
}
