//! The plan that waits for approval.

use super::ApprovalView;
use crate::{
    identity::Right,
    ids::PlanHash,
    plan::{self, trial::Trials},
    rollout::{
        Rejection, State,
        apply::{check_approvals, check_current},
        state::Submission,
    },
    time::LogTime,
    version::Version,
};
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PendingView {
    pub plan: PlanHash,
    pub from: Version,
    pub to: Version,
    pub by: String,
    pub at: LogTime,
    pub state: PendingState,
    /// Why it is withdrawn or outdated, or why an approval does not count; else empty.
    pub reason: String,
    pub approvals_needed: u32,
    pub approvals: Vec<ApprovalView>,
    /// The trials of this upgrade, by database.
    pub trials: Trials,
    /// The plan file, byte for byte.
    pub file: String,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum PendingState {
    Waiting,
    Approved,
    /// Somebody withdrew or rejected it.
    Withdrawn,
    /// The cluster has changed since.
    Outdated,
}

impl PendingState {
    /// Whether the plan can still be approved or started.
    pub const fn is_open(self) -> bool {
        matches!(self, Self::Waiting | Self::Approved)
    }
}

/// None if no plan was submitted since a rollout last started or ended.
pub fn pending(state: &State, now: LogTime) -> Option<PendingView> {
    let submission = state.submission.as_ref()?;
    let (plan, (standing, reason)) = (&submission.plan, standing(state, submission));
    Some(PendingView {
        plan: plan.hash.clone(),
        from: plan.from.clone(),
        to: plan.to.clone(),
        by: submission.by.name.clone(),
        at: submission.at,
        state: standing,
        reason,
        approvals_needed: plan.policy.approvals,
        approvals: approvals(state, &plan.hash),
        trials: state.trials.of_plan(plan, now),
        file: plan::render(plan),
    })
}

/// The approvals of `subject` by people who may still approve.
pub fn approvals(state: &State, subject: &PlanHash) -> Vec<ApprovalView> {
    let valid = state.approvals.get(subject).into_iter().flatten().filter(|approval| {
        state
            .trust
            .role_within(&approval.actor.name, approval.actor.role)
            .is_some_and(|role| role.may(Right::Approve))
    });
    valid.map(ApprovalView::from).collect()
}

/// See [`PendingView::state`] and [`PendingView::reason`].
pub fn standing(state: &State, submission: &Submission) -> (PendingState, String) {
    let Submission { plan, by, withdrawn, .. } = submission;
    if let Some(decision) = withdrawn {
        let verb = if decision.by == by.name { "withdrawn" } else { "rejected" };
        let reason = format!("{verb} by {}: {}", decision.by, decision.reason);
        return (PendingState::Withdrawn, reason.trim_end_matches(": ").to_owned());
    }
    if let Err(rejection) = check_current(state, plan) {
        return (PendingState::Outdated, rejection.to_string());
    }
    match check_approvals(state, &plan.hash, &plan.policy, by) {
        Ok(_) => (PendingState::Approved, String::new()),
        // Somebody else can start it.
        Err(rejection @ Rejection::FourEyes(_)) => (PendingState::Approved, rejection.to_string()),
        Err(Rejection::NotApproved { .. }) => (PendingState::Waiting, String::new()),
        Err(rejection) => (PendingState::Waiting, rejection.to_string()),
    }
}
