//! Takes a rollout back from whichever state it is in; see [`crate::rollout::rollback`].

use super::{At, active, approvals::check_approvals, control, restore};
use crate::{
    identity::{Actor, Right},
    ids::RolloutId,
    plan::{ActionKind, Direction},
    rollout::{
        Cause, EventKind,
        excluded::about,
        keeping::AcceptedLosses,
        loss::UNCOUNTED,
        rejection::Rejection,
        rollback::{Method, RollbackRecord, approval_subject, candidate},
        state::{Course, Decision, GrantState, Rollout, State, StepPhase, Stop},
        stored::v1::text,
    },
};

pub(super) fn rollback(
    state: &mut State,
    at: &At<'_>,
    id: RolloutId,
    reason: &str,
    accept_loss: bool,
    accepted: &AcceptedLosses,
) -> Result<(), Rejection> {
    let by = at.decider(Right::Operate, reason)?;
    // A refusal half-way must leave nothing changed.
    let mut next = state.clone();
    if next.rollout.as_ref().is_none_or(|active| active.id != id) {
        reopen(&mut next, at, id, Some(at.actor(Right::Operate)?))?;
    }
    let rollout = active(&mut next)?;
    match rollout.rollback_method() {
        Method::Restore if rollout.grants.values().any(|grant| grant.state != GrantState::Closed) => {
            close_attempts(rollout);
            control::pause(&mut next, at, text::PAUSED_FOR_ROLLBACK)?;
        }
        Method::Restore => {
            // It keeps later writes, unless `restore` was told that they may be lost.
            let may_discard = rollout.accepted_rows().is_some();
            let record = rollout.rollback.get_or_insert_default();
            record.loss_accepted |= accept_loss;
            record.discards &= may_discard;
            for (database, loss) in accepted {
                record.accepted.entry(database.clone()).or_insert_with(|| loss.clone()).add(loss);
            }
            restore::begin(&mut next, at, reason, accept_loss.then_some(UNCOUNTED))?;
            if at.typed && !accepted.is_empty() {
                let (reason, accepted) = (reason.to_owned(), accepted.clone());
                active(&mut next)?.note(at, None, EventKind::LossAccepted { by, reason, accepted });
            }
        }
        Method::Abort | Method::SwitchBack => {
            if rollout.way() == Direction::Forward {
                control::abort(&mut next, at, reason)?;
            } else if at.typed && rollout.leaves_upgraded() {
                // This goes further than the earlier abort, so it is a decision of its own.
                rollout.note(at, None, EventKind::Aborted { by: by.clone(), reason: reason.to_owned() });
                rollout.course = Course::Undo(Decision { by, reason: reason.to_owned(), since: at.time });
            }
            undo_all(active(&mut next)?, at);
        }
    }
    cancel_health_checks(active(&mut next)?);
    *state = next;
    Ok(())
}

/// Without `by` the plan's policy does it, which was approved with the plan.
pub(super) fn reopen(
    state: &mut State,
    at: &At<'_>,
    id: RolloutId,
    by: Option<&Actor>,
) -> Result<(), Rejection> {
    let from = state.history.iter().find(|past| past.id == id).map(|past| &past.plan.from);
    let mut rollout = candidate(state, from)?.clone();
    let Some(Stop::Ended { at: ended }) = rollout.stop.take().filter(|_| rollout.id == id) else {
        return Err(Rejection::NoRollback(Cause::Superseded { rollout: rollout.id }));
    };
    let (subject, policy) = approval_subject(state, &rollout);
    if let Some(by) = by {
        rollout.approvals.extend(check_approvals(state, &subject, &policy, by)?);
    }
    rollout.rollback = Some(RollbackRecord { ended_before: Some(ended), ..RollbackRecord::default() });
    rollout.generation = state.group.as_ref().map_or(rollout.generation, |group| group.generation);
    rollout.note(at, None, EventKind::Reopened { by: by.map_or(text::BY_POLICY, |by| &by.name).to_owned() });
    super::replication::reopen(state, &mut rollout);
    state.approvals.remove(&subject);
    state.history.retain(|past| past.id != id);
    state.rollout = Some(rollout);
    Ok(())
}

/// Locks migrating nodes out, but not in the middle of a migration; a closing that failed is tried again.
pub(super) fn close_attempts(rollout: &mut Rollout) {
    let (plan, busy) = (rollout.plan.clone(), rollout.is_migrating());
    for step in plan.steps.iter().filter(|step| !busy && step.action.kind() == ActionKind::CloseGrant) {
        let grant = step.grant.as_ref().and_then(|database| rollout.grants.get_mut(database));
        let Some(grant) = grant.filter(|grant| grant.state != GrantState::Closed) else { continue };
        grant.state = GrantState::Closing;
        if let Some(record) =
            rollout.steps.get_mut(&step.id).filter(|r| matches!(r.phase, StepPhase::Failed { .. }))
        {
            record.phase = StepPhase::Pending;
        }
    }
}

/// An abort leaves members alone that a rolling upgrade is through with; a rollback does not. Failed steps are tried again.
pub(super) fn undo_all(rollout: &mut Rollout, at: &At<'_>) {
    let (plan, switched) = (rollout.plan.clone(), rollout.switched());
    for step in plan.undo.iter().filter(|step| about(step).is_some_and(|member| switched.contains(member))) {
        if rollout.phase(step.id) == Some(&StepPhase::NotNeeded) && !rollout.is_spared(step) {
            rollout.steps.entry(step.id).and_modify(|record| record.phase = StepPhase::Pending);
        }
    }
    for failed in control::failed_steps(rollout).collect::<Vec<_>>() {
        control::make_ready(rollout, at, failed);
    }
    rollout.stop = None;
}

/// The rollback waits for steps that are under way, and the health check of a bad release takes its whole time limit.
fn cancel_health_checks(rollout: &mut Rollout) {
    for step in rollout.plan.steps.iter().filter(|step| step.action.kind() == ActionKind::Prove) {
        let running =
            rollout.steps.get(&step.id).filter(|record| matches!(record.phase, StepPhase::Assigned { .. }));
        rollout.cancelled.extend(running.map(|record| (step.id, record.attempt)));
    }
}
