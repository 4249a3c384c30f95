//! `history`: finished rollouts and the active one, with what happened.

use super::{AcceptanceView, RolloutState, RolloutView, Stamp, StepState, StepView, rollout_view};
use crate::{
    audit::Trail,
    carry::CarryReport,
    ids::DatabaseName,
    plan::{Timings, outage, trial::Trials},
    rollout::{
        Course, EventKind, Excluded, Exclusion, Rollout, State,
        closing::closing,
        keeping::AcceptedLosses,
        notices::Users,
        people::CertificateOrigin,
        state::{Approval, Event, FailedAttempt},
        took,
    },
    time::LogTime,
};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// `history --json`: finished rollouts and the active one, oldest first.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct HistoryView {
    #[serde(flatten)]
    pub stamp: Stamp,
    pub rollouts: Vec<HistoryRollout>,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct HistoryRollout {
    #[serde(flatten)]
    pub rollout: RolloutView,
    /// What happened, oldest first.
    pub events: Vec<EventView>,
    /// How long its plan said users would be without service; 0 from agents of an older build.
    #[serde(default)]
    pub forecast_outage: u64,
    #[serde(default)]
    pub approvals: Vec<ApprovalView>,
    /// Who had the old state restored, and what was given up for it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restore: Option<RestoreView>,
    /// Members, balancers and unknown clients that it went on without.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub left_out: Vec<LeftOutView>,
    /// What its steps took, once it is completed: the content of a timings file.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub timings: Option<Timings>,
    /// Every halt, oldest first.
    #[serde(default)]
    pub halts: Vec<super::HaltView>,
    /// Every attempt that failed, oldest first.
    #[serde(default)]
    pub failed_attempts: Vec<FailedAttempt>,
    /// The trials of this upgrade that were known at its start, by database.
    #[serde(default)]
    pub trials: Trials,
    /// Runs of steps that `steps` no longer shows, because the step was repeated or reset since.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub earlier_runs: Vec<StepView>,
}

impl HistoryRollout {
    /// Every run of a step, in the order in which they began.
    pub fn runs(&self) -> Vec<StepView> {
        let ran = |step: &&StepView| !matches!(step.state, StepState::Pending | StepState::NotNeeded);
        let mut runs =
            Vec::from_iter(self.earlier_runs.iter().chain(self.rollout.steps.iter().filter(ran)).cloned());
        // The record of a failed step has only its end.
        for run in runs.iter_mut().filter(|run| run.began.is_none()) {
            let is_it = |failed: &&FailedAttempt| (failed.step.0, failed.attempt.0) == (run.id, run.attempts);
            run.began = self.failed_attempts.iter().find(is_it).map(|failed| failed.began.0);
        }
        runs.sort_by_key(|run| (run.began.or(run.ended), run.id));
        runs
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ApprovalView {
    pub by: String,
    pub role: String,
    /// Ticket or reason.
    pub reference: String,
    /// When, log time.
    pub at: u64,
    /// Who issued the approver's certificate, and when; none if that is not known, or none was used.
    #[serde(default)]
    pub certificate: Option<CertificateOrigin>,
}

impl From<&Approval> for ApprovalView {
    fn from(approval: &Approval) -> Self {
        Self {
            by: approval.actor.name.clone(),
            role: approval.actor.role.to_string(),
            reference: approval.reference.clone(),
            at: approval.at.0,
            certificate: approval.certificate.clone(),
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RestoreView {
    pub by: String,
    pub reason: String,
    /// When, log time.
    pub at: u64,
    /// Rows written since that may be lost, as it was accepted: a number, or `all`; none: none.
    pub accept_loss: Option<String>,
    /// The same for single databases and tables.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub accepted: AcceptedLosses,
    /// Who accepted each of these losses, why and when.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub acceptances: Vec<AcceptanceView>,
    /// What was kept and lost of each database whose later writes were not discarded.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub carried: BTreeMap<DatabaseName, CarryReport>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeftOutView {
    /// A member, a balancer or an address.
    pub what: String,
    pub by: String,
    pub reason: String,
    /// When, log time.
    pub at: u64,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct EventView {
    pub index: u64,
    /// Log time, unix ms.
    pub time: LogTime,
    pub step: Option<u32>,
    pub text: String,
    #[serde(default)]
    pub detail: bool,
}

/// All rollouts a state remembers.
///
/// Rollouts of earlier releases do not keep their approvals, so `trail` tells them: for as long as it keeps its entries.
pub fn history(state: &State, trail: &Trail, stamp: Stamp) -> HistoryView {
    let all = state.history.iter().map(AsRef::as_ref).chain(&state.rollout);
    HistoryView { stamp, rollouts: all.map(|rollout| told(trail, rollout)).collect() }
}

fn told(trail: &Trail, r: &Rollout) -> HistoryRollout {
    HistoryRollout {
        // What users get is observed only for the latest rollout, by `status`.
        rollout: RolloutView { closing: closing(r, Users::Unknown, None), ..rollout_view(r) },
        events: events(r),
        forecast_outage: outage(&r.plan).0,
        approvals: approvals(trail, r),
        restore: match &r.course {
            Course::Restore { decision, .. } => Some(RestoreView {
                by: decision.by.clone(),
                reason: decision.reason.clone(),
                at: decision.since.0,
                accepted: r.rollback.as_ref().map(|rollback| rollback.accepted.clone()).unwrap_or_default(),
                acceptances: super::decisions::acceptances(r, decision),
                carried: (r.plan.targets.databases.keys())
                    .filter_map(|database| Some((database.clone(), r.carried(database)?)))
                    .collect(),
                accept_loss: decision.accept_loss.map(|rows| match rows {
                    u64::MAX => "all".to_owned(),
                    rows => rows.to_string(),
                }),
            }),
            Course::Forward { .. } | Course::Undo(_) => None,
        },
        left_out: left_out(r),
        timings: took(r),
        halts: super::halts::halts(r),
        failed_attempts: r.incidents.failed_attempts.clone(),
        trials: r.trials.clone(),
        earlier_runs: super::runs::earlier(r),
    }
}

/// What happened in a rollout, oldest first.
pub fn events(rollout: &Rollout) -> Vec<EventView> {
    // The log calls a rollback that restores no backup an abort.
    let rollback_since = match &rollout.course {
        Course::Undo(decision) if rollout.is_rollback() => Some(decision.since),
        Course::Forward { .. } | Course::Undo(_) | Course::Restore { .. } => None,
    };
    let text = |event: &Event| match &event.kind {
        kind if rollback_since.is_none_or(|since| event.time < since) => kind.to_string(),
        EventKind::Aborted { by, reason } => format!("rollback by {by}: {reason}"),
        EventKind::Ended { status } if status == RolloutState::Aborted.as_str() => "rolled back".to_owned(),
        kind => kind.to_string(),
    };
    let event = |event: &Event| EventView {
        index: event.index.0,
        time: event.time,
        step: event.step.map(|step| step.0),
        text: text(event),
        detail: event.kind.is_detail(),
    };
    rollout.events.iter().map(event).collect()
}

/// Of the current plan and of those that it amends.
fn approvals(trail: &Trail, rollout: &Rollout) -> Vec<ApprovalView> {
    if !rollout.approvals.is_empty() {
        return rollout.approvals.iter().map(ApprovalView::from).collect();
    }
    let plans: Vec<String> =
        rollout.amended.iter().chain([&rollout.plan.hash]).map(|plan| format!("plan {plan}")).collect();
    let signed = trail
        .entries()
        .filter(|entry| entry.what == "approve" && entry.answer == "applied" && plans.contains(&entry.about));
    let mut all: Vec<ApprovalView> = Vec::new();
    for (entry, who) in signed.filter_map(|entry| Some((entry, entry.who.as_ref()?))) {
        if !all.iter().any(|known| known.by == who.name) {
            all.push(ApprovalView {
                by: who.name.clone(),
                role: who.role.to_string(),
                reference: entry.why.clone(),
                at: entry.time.0,
                certificate: None,
            });
        }
    }
    all
}

fn left_out(rollout: &Rollout) -> Vec<LeftOutView> {
    let Excluded { members, balancers, addresses, .. } = &rollout.excluded;
    let members = members.iter().map(|(name, why)| (name.to_string(), why));
    let balancers = balancers.iter().map(|(name, why)| (name.to_string(), why));
    let addresses = addresses.iter().map(|(address, why)| (address.to_string(), why));
    let one = |(what, why): (String, &Exclusion)| LeftOutView {
        what,
        by: why.by.clone(),
        reason: why.reason.clone(),
        at: why.at.0,
    };
    members.chain(balancers).chain(addresses).map(one).collect()
}
