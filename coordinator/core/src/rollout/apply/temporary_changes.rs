//! Temporary changes: what was changed and must be reverted.

use super::{At, active, assign::stays_out};
use crate::{
    identity::Right,
    plan::ChangeKey,
    rollout::{
        Cause, EventKind,
        command::AttemptRef,
        excluded::Exclusion,
        limits,
        rejection::Rejection,
        state::{RevertState, Rollout, State, StepPhase, TemporaryChange},
    },
};

pub(super) fn intent(
    state: &mut State,
    at: &At<'_>,
    attempt: &AttemptRef,
    captured: &str,
) -> Result<(), Rejection> {
    if captured.len() > limits::TEXT_MAX {
        return Err(Rejection::Limit(Cause::CapturedBytes { max: limits::TEXT_MAX }));
    }
    let rollout = active(state)?;
    assigned(rollout, attempt)?;
    // An intent precedes an effect, so it is refused where the effect is no longer wanted.
    let step = rollout.step(attempt.step);
    if !rollout.lets_begin(attempt.step) && !step.is_some_and(|step| stays_out(rollout, step)) {
        return Err(Rejection::WrongState { status: rollout.status().word().to_owned() });
    }
    // Nobody reverts changes to an excluded member: whoever excluded it answers for them.
    let left_out = step.and_then(|s| rollout.excluded_by(s)).map(Exclusion::accepts);
    let Some(key) = step.and_then(|s| s.makes_change.clone()) else {
        return Err(Rejection::NothingToRevert(ChangeKey(format!("step {}", attempt.step))));
    };
    // The first capture is the original; a second try sees its own change.
    let known = |o: &TemporaryChange| o.state.is_open() || left_out.as_ref() == Some(&o.state);
    if !rollout.temporary_changes.get(&key).is_some_and(known) {
        let state = left_out.unwrap_or(RevertState::Intent);
        let change =
            TemporaryChange { captured: captured.to_owned(), step: attempt.step, since: at.time, state };
        rollout.temporary_changes.insert(key.clone(), change);
        rollout.note(at, Some(attempt.step), EventKind::ChangeRecorded { key });
    }
    Ok(())
}

pub(super) fn accept(state: &mut State, at: &At<'_>, key: &ChangeKey, reason: &str) -> Result<(), Rejection> {
    let by = at.decider(Right::Operate, reason)?;
    let rollout = active(state)?;
    let change = rollout
        .temporary_changes
        .get_mut(key)
        .filter(|o| o.state.is_open())
        .ok_or_else(|| Rejection::NothingToRevert(key.clone()))?;
    change.state = RevertState::Accepted { by: by.clone(), reason: reason.to_owned() };
    rollout.note(at, None, EventKind::ChangeAccepted { by, key: key.clone(), reason: reason.to_owned() });
    Ok(())
}

/// The attempt is the assigned one, word for word.
pub(super) fn assigned(rollout: &Rollout, attempt: &AttemptRef) -> Result<(), Rejection> {
    let not = || Rejection::NotAssigned {
        step: attempt.step,
        attempt: attempt.attempt,
        member: attempt.member.clone(),
    };
    if rollout.id != attempt.rollout {
        return Err(not());
    }
    let record = rollout.record(attempt.step).ok_or(Rejection::UnknownStep(attempt.step))?;
    match &record.phase {
        StepPhase::Assigned { token, .. } if *token != attempt.token => {
            Err(Rejection::StaleToken { found: attempt.token, present: *token })
        }
        StepPhase::Assigned { member, .. }
            if *member == attempt.member && record.attempt == attempt.attempt =>
        {
            Ok(())
        }
        StepPhase::Assigned { .. }
        | StepPhase::Pending
        | StepPhase::Done { .. }
        | StepPhase::Failed { .. }
        | StepPhase::NotNeeded => Err(not()),
    }
}
