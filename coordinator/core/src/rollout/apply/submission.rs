//! The plan that waits for approval. Approving and starting it go through the same checks as for a plan file.

use super::{
    At,
    plans::{check_bound, check_config, check_plan},
};
use crate::{
    identity::Right,
    ids::PlanHash,
    plan::Plan,
    rollout::{
        Cause,
        rejection::Rejection,
        state::{Decision, State, Submission},
    },
};
use std::sync::Arc;

pub(super) fn submit(state: &mut State, at: &At<'_>, plan: &Plan) -> Result<(), Rejection> {
    let by = at.actor(Right::Operate)?;
    check_plan(plan)?;
    check_current(state, plan)?;
    if !plan.policy.counts(by) {
        return Err(Rejection::NotAPerson(by.name.clone()));
    }
    if waiting(state, &plan.hash).is_none() {
        state.submission =
            Some(Submission { plan: Arc::new(plan.clone()), by: by.clone(), at: at.time, withdrawn: None });
    }
    Ok(())
}

pub(super) fn withdraw(
    state: &mut State,
    at: &At<'_>,
    plan: &PlanHash,
    reason: &str,
) -> Result<(), Rejection> {
    let right = if at.actor(Right::Approve).is_ok() { Right::Approve } else { Right::Operate };
    let by = at.decider(right, reason)?;
    let submission = waiting(state, plan).ok_or(Rejection::StalePlan(Cause::NotSubmitted))?;
    submission.withdrawn = Some(Decision { by, reason: reason.to_owned(), since: at.time });
    state.approvals.remove(plan);
    Ok(())
}

fn waiting<'a>(state: &'a mut State, plan: &PlanHash) -> Option<&'a mut Submission> {
    state.submission.as_mut().filter(|known| known.plan.hash == *plan && known.withdrawn.is_none())
}

/// Refuses a plan that no longer fits the log, whoever approves it.
pub(crate) fn check_current(state: &State, plan: &Plan) -> Result<(), Rejection> {
    match (&state.rollout, &plan.parent) {
        (Some(active), Some(parent)) if active.plan.hash == *parent => check_config(state, plan),
        (Some(active), _) => Err(Rejection::RolloutActive(active.id)),
        (None, Some(_)) => Err(Rejection::NoRollout),
        (None, None) => check_bound(state, plan),
    }
}
