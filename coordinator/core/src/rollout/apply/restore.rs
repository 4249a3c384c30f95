//! Restoring the whole backup: the rollback after the point of no return.

use super::{At, active};
use crate::{
    identity::Right,
    ids::{Attempt, StepId},
    plan::{Action, Direction, Step, Target},
    rollout::{
        Cause, EventKind,
        loss::UNCOUNTED,
        rejection::Rejection,
        state::{Course, GrantState, Restore, RevertState, Rollout, State, StepPhase},
    },
};

/// The command `restore`, which discards later writes. What was accepted of a rollback that keeps them does not count for that.
pub(super) fn restore(
    state: &mut State,
    at: &At<'_>,
    reason: &str,
    accept_loss: Option<u64>,
) -> Result<(), Rejection> {
    if state.rollout.is_none()
        && accept_loss == Some(UNCOUNTED)
        && state.floor() >= crate::carry::CARRY_FEATURE
    {
        return after_completion(state, at, reason);
    }
    let rollout = active(state)?;
    let (plan, has_begun) = (rollout.plan.clone(), rollout.way() == Direction::Restore);
    let keeping = Vec::from_iter(plan.targets.databases.keys().filter(|database| {
        if has_begun {
            rollout.carries(database) && !rollout.is_restored(database)
        } else {
            rollout.keeps_writes(database)
        }
    }));
    // This is also how the loss of writes during the lockout is accepted, which changes nothing else.
    let answers = has_begun
        && accept_loss == Some(UNCOUNTED)
        && plan.targets.databases.keys().any(|database| rollout.may_lose_other_writes(database));
    if keeping.is_empty() || answers {
        return begin(state, at, reason, accept_loss);
    }
    // Its agent would go on without the acceptance.
    let mut restores = keeping.iter().filter_map(|database| plan.restore_step(database));
    if let Some(step) =
        restores.find(|step| matches!(rollout.phase(step.id), Some(StepPhase::Assigned { .. })))
    {
        return Err(Rejection::Unsettled(step.id));
    }
    begin(state, at, reason, accept_loss)?;
    let rollout = active(state)?;
    let record = rollout.rollback.get_or_insert_default();
    record.withdraw();
    record.discards = true;
    if let Course::Restore { decision, .. } = &mut rollout.course {
        decision.accept_loss = accept_loss;
    }
    Ok(())
}

/// It needs the approvals of a rollback. Users are served, so the loss is accepted beforehand.
fn after_completion(state: &mut State, at: &At<'_>, reason: &str) -> Result<(), Rejection> {
    let (mut next, id) = (state.clone(), crate::rollout::rollback::candidate(state, None)?.id);
    super::rollback::reopen(&mut next, at, id, Some(at.actor(Right::Operate)?))?;
    begin(&mut next, at, reason, Some(UNCOUNTED))?;
    let record = active(&mut next)?.rollback.get_or_insert_default();
    (record.discards, record.loss_accepted) = (true, true);
    *state = next;
    Ok(())
}

/// Begins a restore. Said again while it restores, it accepts another loss and lets a failed step of the restore be
/// tried again.
pub(super) fn begin(
    state: &mut State,
    at: &At<'_>,
    reason: &str,
    accept_loss: Option<u64>,
) -> Result<(), Rejection> {
    let by = at.decider(Right::Operate, reason)?;
    let rollout = active(state)?;
    let no_return = rollout.no_return().ok_or(Rejection::BeforePointOfNoReturn)?;
    if rollout.plan.restore.is_empty() {
        return Err(Rejection::BadPlan(Cause::NoRestoreSteps));
    }
    // The migrating node is locked out before anything is decided: what it left is only known then.
    if let Some(grant) = rollout.grants.values().find(|g| g.state != GrantState::Closed) {
        return Err(Rejection::GrantOpen(grant.member.clone()));
    }
    // A backup that is being restored between two migration attempts ends first: the same steps
    // begin again.
    let under_way = |step: &&Step| matches!(rollout.phase(step.id), Some(StepPhase::Assigned { .. }));
    let begins = rollout.way() != Direction::Restore;
    if begins && let Some(step) = rollout.plan.restore.iter().find(under_way) {
        return Err(Rejection::Unsettled(step.id));
    }
    rollout.note(
        at,
        None,
        EventKind::RestoreOrdered { by: by.clone(), reason: reason.to_owned(), accept_loss },
    );
    match &mut rollout.course {
        Course::Restore { decision, .. } => decision.accept_loss = accept_loss.or(decision.accept_loss),
        course @ (Course::Forward { .. } | Course::Undo(_)) => {
            let decision = Restore { by, reason: reason.to_owned(), since: at.time, accept_loss };
            *course = Course::Restore { no_return, decision };
        }
    }
    make_ready(rollout, at, begins);
    Ok(())
}

/// Lets a restore go on, or begin.
pub(super) fn make_ready(rollout: &mut Rollout, at: &At<'_>, begins: bool) {
    // What was to stay for the new release's sake is the old one's again.
    for change in rollout
        .temporary_changes
        .values_mut()
        .filter(|change| matches!(change.state, RevertState::Kept { .. }))
    {
        change.state = RevertState::ToRevert;
    }
    let ids: Vec<_> = rollout.plan.restore.iter().map(|step| step.id).collect();
    if at.observes && !begins {
        ids.iter().for_each(|id| super::contradiction::repeat_before(rollout, *id));
    }
    begin_steps(rollout, &ids, begins);
    rollout.stop = None;
}

/// Makes steps of the restore ready: all of them for one that begins, else those that failed. What is not taken because
/// its member is left out stays so, and what is still changed is not changed again.
pub(super) fn begin_steps(rollout: &mut Rollout, ids: &[StepId], begins: bool) {
    for id in ids {
        if rollout.step(*id).is_some_and(|step| rollout.is_spared(step)) {
            continue;
        }
        let needless = |step: &Step| is_changed(rollout, step) || rollout.ends_no_stay(step);
        let spared = begins && rollout.step(*id).is_some_and(needless);
        if let Some(record) = rollout.steps.get_mut(id)
            && (begins || matches!(record.phase, StepPhase::Failed { .. }))
        {
            record.phase = if spared { StepPhase::NotNeeded } else { StepPhase::Pending };
        }
    }
}

/// The code of an agent that could not even look, and so did nothing.
const STATE_UNKNOWN: &str = "LK6105";

/// Whether a step would change a member's own setting that nobody has begun to revert. It could not even be read where an
/// upgrade has removed what it belongs to.
fn is_changed(rollout: &Rollout, step: &Step) -> bool {
    let unseen = |phase: &StepPhase| matches!(phase, StepPhase::Failed { code, .. } if code == STATE_UNKNOWN);
    let begun = |back: &Step| {
        let record = rollout.record(back.id).filter(|record| record.attempt > Attempt(0));
        back.settles == step.makes_change && record.is_some_and(|record| !unseen(&record.phase))
    };
    matches!((&step.action, &step.target), (Action::ChangeSetting(_), Target::Member(_)))
        && !rollout.plan.steps.iter().any(begun)
}
