//! One execution of one plan. What follows from it is in `course` and `ways`, its stored form in `stored::v1`.

use super::{Approval, Course, Grant, Incidents, StepPhase, StepRecord, Stop, TemporaryChange};
use crate::{
    identity::Actor,
    ids::{Attempt, DatabaseName, Generation, LogIndex, MemberName, PlanHash, RolloutId, StepId},
    plan::{ChangeKey, Plan, SharedTarget, trial::Trials},
    rollout::{
        EventKind, automatic::Automatic, excluded::Excluded, replication::History, rollback::RollbackRecord,
    },
    time::LogTime,
};
use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, sync::Arc};

/// One execution of one plan.
#[derive(Debug, Clone, PartialEq)]
pub struct Rollout {
    /// Log index of the entry that started it.
    pub id: RolloutId,
    /// The group's generation at its start.
    pub generation: Generation,
    pub plan: Arc<Plan>,
    /// Plans that it was begun with and that were amended since, oldest first.
    pub amended: Vec<PlanHash>,
    pub by: Actor,
    /// The approvals that counted; empty if it began while an agent of 0.2.0 or older was there.
    pub approvals: Vec<Approval>,
    /// The findings of the preflight checks that were waived at its start.
    pub skipped: std::collections::BTreeSet<String>,
    /// What `lockkeeper rollback` has decided about it.
    pub rollback: Option<RollbackRecord>,
    /// What `on_failure = "rollback"` has done.
    pub automatic: Automatic,
    /// The time of `upgrade --at`.
    pub start_at: Option<LogTime>,
    pub started: LogTime,
    /// `traceparent` of the call that started it, empty for none.
    pub trace: String,
    pub course: Course,
    /// What keeps it from going there; none while it goes on or is paused.
    pub stop: Option<Stop>,
    /// Every step of every way.
    pub steps: BTreeMap<StepId, StepRecord>,
    /// By step the last attempt that a person cancelled.
    pub cancelled: BTreeMap<StepId, Attempt>,
    pub executors: BTreeMap<SharedTarget, MemberName>,
    /// Migration attempts by database: the latest of each.
    pub grants: BTreeMap<DatabaseName, Grant>,
    /// Who makes the next attempt at a database, where a person's take-over said so.
    pub successors: BTreeMap<DatabaseName, MemberName>,
    pub excluded: Excluded,
    pub temporary_changes: BTreeMap<ChangeKey, TemporaryChange>,
    /// Values that steps left for later ones.
    pub outputs: BTreeMap<String, String>,
    pub failures: u32,
    /// What happened, oldest first, bounded.
    pub events: Vec<Event>,
    /// Its halts and failed attempts; empty if it began while an agent of 0.2.0 or older was there.
    pub incidents: Incidents,
    /// The trials of this upgrade that were known at its start; empty in the same case.
    pub trials: Trials,
    /// Where its facts are in the log of each database that reports that.
    pub databases: BTreeMap<DatabaseName, History>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Event {
    pub index: LogIndex,
    pub time: LogTime,
    pub step: Option<StepId>,
    #[serde(rename = "text")]
    pub kind: EventKind,
}

impl Rollout {
    pub fn record(&self, id: StepId) -> Option<&StepRecord> {
        self.steps.get(&id)
    }

    pub fn phase(&self, id: StepId) -> Option<&StepPhase> {
        self.record(id).map(|record| &record.phase)
    }

    /// Whether a person has cancelled the latest attempt at a step.
    pub fn is_cancelled(&self, id: StepId) -> bool {
        self.record(id).is_some_and(|record| self.cancelled.get(&id) == Some(&record.attempt))
    }

    pub fn is_settled(&self, id: StepId) -> bool {
        self.phase(id).is_some_and(StepPhase::is_settled)
    }

    /// Whether a step was done, and not only passed over.
    pub fn is_done(&self, id: StepId) -> bool {
        matches!(self.phase(id), Some(StepPhase::Done { .. }))
    }

    /// Whether nothing is done until a person decides, and no agent is at a step any more.
    pub fn stands_still(&self) -> bool {
        !self.goes_on() && !self.steps.values().any(|step| matches!(step.phase, StepPhase::Assigned { .. }))
    }

    /// The temporary changes that are still to be reverted, oldest key first.
    pub fn changes_to_revert(&self) -> impl Iterator<Item = (&ChangeKey, &TemporaryChange)> {
        self.temporary_changes.iter().filter(|(_, o)| o.state.is_open())
    }
}
