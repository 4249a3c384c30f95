//! An agent's last word on an attempt.

use super::{At, active, grant, temporary_changes};
use crate::{
    carry::NO_PLACE,
    plan::{Action, ActionKind, Direction, Step, StepValue},
    rollout::{
        Cause, EventKind,
        command::{AttemptRef, BlockedReport, HaltCause, OutcomeResult},
        limits,
        marks::TWIN_GROUP,
        rejection::Rejection,
        state::{GrantState, RevertState, Rollout, State, StepPhase, Stop},
        stored::v1::text,
        word::Word,
    },
};

pub(super) fn blocked(
    state: &mut State,
    at: &At<'_>,
    attempt: &AttemptRef,
    report: Option<&BlockedReport>,
) -> Result<(), Rejection> {
    let rollout = active(state)?;
    temporary_changes::assigned(rollout, attempt)?;
    if let Some(record) = rollout.steps.get_mut(&attempt.step)
        && let StepPhase::Assigned { blocked, .. } = &mut record.phase
    {
        *blocked = report.map(|report| BlockedReport { text: clip(&report.text), ..report.clone() });
    }
    let event = match report {
        Some(report) if report.goes_on() => EventKind::NotHealthyYet { text: report.text.clone() },
        Some(report) => EventKind::Blocked { code: report.code.clone(), text: report.text.clone() },
        None => EventKind::Unblocked,
    };
    rollout.note(at, Some(attempt.step), event);
    Ok(())
}

pub(super) fn outcome(
    state: &mut State,
    at: &At<'_>,
    attempt: &AttemptRef,
    result: &OutcomeResult,
) -> Result<(), Rejection> {
    let rollout = active(state)?;
    if is_repetition(rollout, attempt) {
        return Ok(());
    }
    temporary_changes::assigned(rollout, attempt)?;
    let step = rollout.step(attempt.step).ok_or(Rejection::UnknownStep(attempt.step))?.clone();
    if rollout.is_interrupted(step.id) {
        set(rollout, &step, StepPhase::Pending);
        rollout.note(at, Some(step.id), EventKind::Interrupted);
        return Ok(());
    }
    match result {
        OutcomeResult::Dropped => {
            set(rollout, &step, StepPhase::Pending);
            rollout.note(at, Some(step.id), EventKind::Dropped { member: attempt.member.clone() });
        }
        OutcomeResult::Failed { code, text, verdict } => {
            super::incidents::record_failure(rollout, at, attempt, code, text);
            let phase = StepPhase::Failed {
                member: attempt.member.clone(),
                token: attempt.token,
                at: at.time,
                code: code.clone(),
                text: clip(text),
                verdict: *verdict,
            };
            failed(rollout, at, &step, code, phase);
        }
        OutcomeResult::Done { evidence, outputs, read_back, action_ms } => {
            if outputs.len() > limits::OUTPUTS_MAX || outputs.values().any(|v| v.len() > limits::TEXT_MAX) {
                return Err(Rejection::Limit(Cause::Outputs));
            }
            if let Some(key) = gives_back_wrongly(rollout, &step, read_back.as_deref()) {
                let phase = StepPhase::Failed {
                    member: attempt.member.clone(),
                    token: attempt.token,
                    at: at.time,
                    code: Word::RevertDiffers.into(),
                    text: text::read_back(&key, read_back.as_deref().unwrap_or("")),
                    verdict: None,
                };
                set(rollout, &step, phase);
                halt(rollout, at, HaltCause::RevertDiffers { key });
                return Ok(());
            }
            if let Err(text) = grant::renewed(rollout, at, &step, outputs) {
                let code: String = Word::StillTouched.into();
                let phase = StepPhase::Failed {
                    member: attempt.member.clone(),
                    token: attempt.token,
                    at: at.time,
                    code: code.clone(),
                    text,
                    verdict: None,
                };
                set(rollout, &step, phase);
                halt(rollout, at, HaltCause::StepFailed { step: step.id, code });
                return Ok(());
            }
            if let Action::RestoreDatabase(restore) = &step.action {
                rollout.outputs.remove(&StepValue::Carried.of(&restore.database));
            }
            // A later rollback counts its loss from the first unlock.
            let unlocks_again =
                rollout.automatic.reinstated.is_some() && rollout.way_of(step.id) == Direction::Forward;
            let is_new = |name: &String| !(unlocks_again && StepValue::is_of_unlock(name));
            rollout
                .outputs
                .extend(outputs.iter().filter(|(k, _)| is_new(k)).map(|(k, v)| (k.clone(), v.clone())));
            let began = match rollout.phase(step.id) {
                Some(StepPhase::Assigned { at, .. }) => *at,
                _ => at.time,
            };
            let phase = StepPhase::Done {
                member: attempt.member.clone(),
                token: attempt.token,
                began,
                ended: at.time,
                evidence: clip(evidence),
                action_ms: *action_ms,
            };
            set(rollout, &step, phase);
            settle(rollout, at, &step, read_back.as_deref());
            if at.observes {
                super::replication::record(rollout, at, &step, attempt.token);
            }
            let (kind, target) = (step.action.kind(), step.target.clone());
            rollout.note(at, Some(step.id), EventKind::Done { kind, target });
            if kind == ActionKind::CloseGrant
                && let Some(database) = &step.grant
            {
                grant::closed(rollout, at, database);
            }
        }
    }
    grant::close_in_halt(rollout);
    Ok(())
}

/// The same attempt, already settled: the agent did not hear the answer and says it again.
fn is_repetition(rollout: &Rollout, attempt: &AttemptRef) -> bool {
    rollout.id == attempt.rollout
        && rollout.record(attempt.step).is_some_and(|r| {
            r.attempt == attempt.attempt
                && match &r.phase {
                    StepPhase::Done { member, token, .. } | StepPhase::Failed { member, token, .. } => {
                        *member == attempt.member && *token == attempt.token
                    }
                    StepPhase::Pending | StepPhase::Assigned { .. } | StepPhase::NotNeeded => false,
                }
        })
}

fn set(rollout: &mut Rollout, step: &Step, phase: StepPhase) {
    if let Some(record) = rollout.steps.get_mut(&step.id) {
        record.phase = phase;
    }
}

fn failed(rollout: &mut Rollout, at: &At<'_>, step: &Step, code: &str, phase: StepPhase) {
    rollout.failures = rollout.failures.saturating_add(1);
    set(rollout, step, phase);
    let (kind, target) = (step.action.kind(), step.target.clone());
    rollout.note(at, Some(step.id), EventKind::Failed { kind, target, code: code.to_owned() });
    if let Some(grant) = step.grant.as_ref().and_then(|d| rollout.grants.get_mut(d))
        && grant.state == GrantState::Open
    {
        // The attempt is over, so its way in is taken away whatever is decided next.
        grant.state = GrantState::Closing;
    }
    if code == TWIN_GROUP {
        // Said in the place of an earlier cause: until a person has settled which group is the real one, nothing else
        // helps, and trying again by itself cannot.
        let cause = HaltCause::TwinGroup { step: step.id };
        rollout.note(at, None, EventKind::Halted { code: cause.code().to_owned() });
        rollout.stop = Some(Stop::Halted { cause, since: at.time });
        return;
    }
    let cancelled = rollout.is_cancelled(step.id);
    if cancelled && super::failed_steps(rollout).all(|failed| failed != step.id) {
        // A rollback was waiting for it.
        return;
    }
    if !cancelled
        && step.grant.is_none()
        && !step.irreversible
        && code != NO_PLACE
        && rollout.failures <= rollout.plan.policy.max_failures
    {
        set(rollout, step, StepPhase::Pending);
    } else if !(at.unattended && rollout.goes_on_past(step)) {
        halt(rollout, at, HaltCause::StepFailed { step: step.id, code: code.to_owned() });
    }
}

/// Drains and lockouts stay as they are; only the first cause is kept.
pub(super) fn halt(rollout: &mut Rollout, at: &At<'_>, cause: HaltCause) {
    if rollout.halted().is_none() {
        rollout.note(at, None, EventKind::Halted { code: cause.code().to_owned() });
        rollout.stop = Some(Stop::Halted { cause, since: at.time });
    }
}

fn gives_back_wrongly(
    rollout: &Rollout,
    step: &Step,
    read_back: Option<&str>,
) -> Option<crate::plan::ChangeKey> {
    let key = step.settles.as_ref().filter(|_| step.action.kind() != ActionKind::KeepSetting)?;
    let change = rollout.temporary_changes.get(key).filter(|o| o.state.is_open())?;
    (read_back? != change.captured).then(|| key.clone())
}

fn settle(rollout: &mut Rollout, at: &At<'_>, step: &Step, read_back: Option<&str>) {
    if let Some(change) = step.makes_change.as_ref().and_then(|k| rollout.temporary_changes.get_mut(k))
        && change.state == RevertState::Intent
    {
        change.state = RevertState::ToRevert;
    }
    let keeps = step.action.kind() == ActionKind::KeepSetting;
    if (read_back.is_some() || keeps)
        && let Some(change) = step.settles.as_ref().and_then(|k| rollout.temporary_changes.get_mut(k))
        && change.state.is_open()
    {
        let at = at.time;
        change.state = if keeps { RevertState::Kept { at } } else { RevertState::Restored { at } };
    }
}

pub(super) fn clip(text: &str) -> String {
    let mut end = text.len().min(limits::TEXT_MAX);
    while !text.is_char_boundary(end) {
        end -= 1;
    }
    text.get(..end).unwrap_or_default().to_owned()
}
