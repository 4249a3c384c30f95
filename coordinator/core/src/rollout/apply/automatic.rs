//! Does what the rollback policy makes of a halt; see [`crate::rollout::automatic`].

use super::{At, active_is, control, outcome::clip, restore, rollback};
use crate::{
    ids::RolloutId,
    plan::Action,
    rollout::{
        EventKind,
        automatic::{PolicyStage, cancellable, is_unmodified, stage},
        command::HaltCause,
        rejection::Rejection,
        rollback::Method,
        state::{Course, Decision, Restore, Rollout, State, StepPhase, Stop},
        stored::v1::text::BY_POLICY,
    },
};

pub(super) fn auto_rollback(
    state: &mut State,
    at: &At<'_>,
    id: RolloutId,
    obstacle: Option<&str>,
) -> Result<(), Rejection> {
    let rollout = active_is(state, id)?;
    let refusal = Rejection::WrongState { status: rollout.status().word().to_owned() };
    let Some(Stop::Halted { cause, since }) = rollout.stop.clone() else { return Err(refusal) };
    match (stage(rollout), obstacle) {
        (Some(PolicyStage::Turn), Some(obstacle)) => {
            let obstacle = clip(obstacle);
            rollout.note(at, None, EventKind::RollbackDeclined { obstacle: obstacle.clone() });
            rollout.automatic.declined = Some((since, obstacle));
        }
        (Some(PolicyStage::Turn), None) => turn(rollout, at, cause),
        (Some(PolicyStage::EndMigration), None) => {
            cancel(rollout, at);
            rollback::close_attempts(rollout);
        }
        (Some(PolicyStage::Continue), None) => {
            for failed in control::failed_steps(rollout).collect::<Vec<_>>() {
                control::make_ready(rollout, at, failed);
            }
            rollout.automatic.continuations += 1;
            rollout.stop = None;
            rollout.note(at, None, EventKind::RollbackContinued);
        }
        _ => return Err(refusal),
    }
    Ok(())
}

fn cancel(rollout: &mut Rollout, at: &At<'_>) {
    let running = cancellable(rollout).filter_map(|step| Some((step.id, rollout.record(step.id)?.attempt)));
    for (step, attempt) in running.collect::<Vec<_>>() {
        rollout.cancelled.insert(step, attempt);
        rollout.note(
            at,
            Some(step),
            EventKind::Cancelled { by: BY_POLICY.to_owned(), reason: String::new() },
        );
    }
}

pub(super) fn turn(rollout: &mut Rollout, at: &At<'_>, cause: HaltCause) {
    let (by, reason, since) = (BY_POLICY.to_owned(), cause.code().to_owned(), at.time);
    rollout.note(at, None, EventKind::RollbackBegun { code: reason.clone() });
    cancel(rollout, at);
    match rollout.no_return().filter(|_| rollout.rollback_method() == Method::Restore) {
        Some(no_return) => {
            rollout.course =
                Course::Restore { no_return, decision: Restore { by, reason, since, accept_loss: None } };
            restore::make_ready(rollout, at, true);
            keep_unmodified(rollout, at);
        }
        None => {
            control::turn_back(rollout, Decision { by, reason, since });
            rollback::undo_all(rollout, at);
        }
    }
    rollout.automatic.cause = Some(cause);
}

fn keep_unmodified(rollout: &mut Rollout, at: &At<'_>) {
    let plan = rollout.plan.clone();
    for step in &plan.restore {
        if let Action::RestoreDatabase(restore) = &step.action
            && is_unmodified(rollout, &restore.database)
            && let Some(record) = rollout.steps.get_mut(&step.id)
        {
            record.phase = StepPhase::NotNeeded;
            rollout.note(at, Some(step.id), EventKind::RestoreSkipped { database: restore.database.clone() });
        }
    }
}
