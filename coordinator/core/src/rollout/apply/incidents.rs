//! Records halts and failed attempts. Older agents do not, so nothing is recorded until all agents can.

use super::{At, outcome::clip};
use crate::rollout::{
    command::{AttemptRef, CommandKind, HaltCause},
    limits::INCIDENTS_KEPT,
    state::{FailedAttempt, HaltEnd, HaltRecord, Rollout, State, StepPhase},
};

/// Runs after every command, so that no way into or out of a halt is missed.
pub(super) fn track_halt(state: &mut State, at: &At<'_>, command: CommandKind) {
    let Some(rollout) = state.rollout.as_mut().filter(|_| at.observes) else { return };
    let cause = rollout.halted().cloned();
    if let Some(open) = rollout.incidents.halts.last_mut().filter(|halt| halt.end.is_none()) {
        if cause.as_ref() == Some(&open.cause) {
            return;
        }
        open.end = Some(HaltEnd { at: at.time, command, by: at.actor.map(|actor| actor.name.clone()) });
    }
    let Some(cause) = cause else { return };
    let error = if let HaltCause::StepFailed { step, .. } = &cause
        && let Some(StepPhase::Failed { member, text, .. }) = rollout.phase(*step)
    {
        Some((member.clone(), text.clone()))
    } else {
        None
    };
    push(&mut rollout.incidents.halts, HaltRecord { cause, error, since: at.time, end: None });
}

/// Must run while the step is still assigned.
pub(super) fn record_failure(
    rollout: &mut Rollout,
    at: &At<'_>,
    attempt: &AttemptRef,
    code: &str,
    text: &str,
) {
    let Some(StepPhase::Assigned { at: began, .. }) = rollout.phase(attempt.step).filter(|_| at.observes)
    else {
        return;
    };
    let failed = FailedAttempt {
        step: attempt.step,
        attempt: attempt.attempt,
        member: attempt.member.clone(),
        began: *began,
        ended: at.time,
        code: code.to_owned(),
        text: clip(text),
    };
    push(&mut rollout.incidents.failed_attempts, failed);
}

fn push<T>(list: &mut Vec<T>, item: T) {
    if list.len() >= INCIDENTS_KEPT {
        list.remove(0);
    }
    list.push(item);
}
