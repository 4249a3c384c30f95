//! Lets a rollout go on after a failure, as [`crate::rollout::automatic`] has chosen.

use super::{At, active_is, exclude};
use crate::{
    ids::{MemberName, RolloutId, StepId},
    plan::{ActionKind, Step, StepValue},
    rollout::{
        EventKind, absent,
        aside::{self, brings_in, takes_out},
        automatic::{PolicyStage, Recourse, stage, waits_for_agent},
        excluded::about,
        reinstate,
        rejection::Rejection,
        returning,
        state::{Course, RevertState, Rollout, State, StepPhase},
    },
};

pub(super) fn take(
    state: &mut State,
    at: &At<'_>,
    id: RolloutId,
    recourse: &Recourse,
) -> Result<(), Rejection> {
    let may_return = matches!(recourse, Recourse::Include(member) if returning::is_ready(state, member));
    let rollout = active_is(state, id)?;
    let refusal = Rejection::WrongState { status: rollout.status().word().to_owned() };
    let is_chosen = stage(rollout) == Some(PolicyStage::GoOn(recourse.clone()));
    match recourse {
        Recourse::Exclude(member) => {
            let (way, stop) = (absent::course(rollout, member).ok_or(refusal)?, rollout.stop.clone());
            let exclusion = exclude::unasked(rollout, at, member);
            // The halt lasts until the rollout turns back.
            if way != rollout.way() {
                rollout.stop = stop;
            }
            state.excluded.insert(member.clone(), exclusion);
            return Ok(());
        }
        Recourse::Include(member) if may_return => {
            bring_back(state, at, member);
            return Ok(());
        }
        Recourse::Resume if is_chosen || waits_for_agent(rollout).is_some() => {
            rollout.note(at, None, EventKind::UpgradeContinued);
        }
        Recourse::SetAside if is_chosen => set_aside(rollout, at),
        Recourse::Reinstate if is_chosen => reinstate(rollout, at, false),
        Recourse::Resume | Recourse::SetAside | Recourse::Reinstate | Recourse::Include(_) => {
            return Err(refusal);
        }
    }
    rollout.stop = None;
    Ok(())
}

fn bring_back(state: &mut State, at: &At<'_>, member: &MemberName) {
    let (Some(rollout), Some(exclusion)) = (&mut state.rollout, state.excluded.remove(member)) else {
        return;
    };
    rollout.excluded.members.remove(member);
    rollout.excluded.may_run.remove(member);
    rollout.automatic.returned.insert(member.clone());
    let plan = rollout.plan.clone();
    let own = plan.every_step().filter(|step| about(step) == Some(member));
    for key in own.filter_map(|step| step.makes_change.as_ref()) {
        if let Some(change) = rollout.temporary_changes.get_mut(key)
            && change.state == exclusion.accepts()
        {
            change.state = RevertState::ToRevert;
        }
    }
    for id in returning::steps(rollout, member, exclusion.stopped.is_some()) {
        rollout.steps.entry(id).and_modify(|record| record.phase = StepPhase::Pending);
    }
    rollout.note(at, None, EventKind::MemberReturned { member: member.clone() });
}

fn set_aside(rollout: &mut Rollout, at: &At<'_>) {
    for (member, failed) in aside::failed_members(rollout) {
        let is_own = |step: &&Step| about(step) == Some(&member) && step.id != failed;
        let admitted = |drain: &Step| {
            let admits =
                |step: &&Step| step.action.kind() == ActionKind::Admit && step.target == drain.target;
            rollout.plan.steps.iter().filter(admits).any(|step| rollout.is_tried(step.id))
        };
        let out = rollout.plan.steps.iter().filter(|step| {
            takes_out(step) && (step.action.kind() == ActionKind::StopService || admitted(step))
        });
        let again = out.chain(rollout.after_migration().filter(|step| brings_in(step))).filter(is_own);
        repeat(rollout, &Vec::from_iter(again.map(|step| step.id)));
        if let Some(record) = rollout.record(failed) {
            rollout.automatic.set_aside.insert(member.clone(), (failed, record.attempt));
        }
        rollout.note(at, Some(failed), EventKind::SetAside { member });
    }
}

pub(super) fn reinstate(rollout: &mut Rollout, at: &At<'_>, by_operator: bool) {
    let obstacle = reinstate::obstacle(rollout);
    rollout.note(at, None, EventKind::Reinstated { obstacle: obstacle.clone() });
    rollout.course = Course::Forward { no_return: rollout.no_return(), pause: None };
    (rollout.automatic.cause, rollout.automatic.reinstated) = (None, Some((at.time, obstacle)));
    rollout.automatic.given_up = by_operator;
    if let Some(rollback) = rollout.rollback.as_mut().filter(|_| at.keeps) {
        rollback.withdraw();
        rollback.discards = false;
    }
    let ends_stay = rollout.plan.steps.iter().any(|step| step.ends_stay && !rollout.is_settled(step.id));
    let is_undone = |step: &&Step| {
        let is_to_revert = step
            .settles
            .as_ref()
            .and_then(|key| rollout.temporary_changes.get(key))
            .is_some_and(|change| change.state.is_open());
        let is_due = if step.ends_stay {
            ends_stay
        } else {
            brings_in(step) || is_to_revert || !rollout.is_settled(step.id)
        };
        is_due && about(step).is_none_or(|member| rollout.set_aside_at(member).is_none())
    };
    // The hold that the rollback has begun lasts until the first member is back.
    let is_forgotten =
        |step: &&Step| !(step.action.kind() == ActionKind::MaintenanceOn && rollout.is_done(step.id));
    let again =
        rollout.after_migration().filter(is_undone).chain(rollout.plan.restore.iter().filter(is_forgotten));
    repeat(rollout, &Vec::from_iter(again.map(|step| step.id)));
    rollout.outputs.retain(|name, _| {
        !matches!(StepValue::read(name), Some((StepValue::Loss | StepValue::LossNotExempt, _)))
    });
}

fn repeat(rollout: &mut Rollout, steps: &[StepId]) {
    for id in steps {
        if let Some(record) = rollout.steps.get_mut(id).filter(|record| record.phase != StepPhase::NotNeeded)
        {
            record.phase = StepPhase::Pending;
        }
    }
}
