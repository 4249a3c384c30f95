//! What people decide while a rollout is active, and the leader's halt.

use super::{At, active, active_is, contradiction, grant, is_shutting, outcome, recourse, takeover};
use crate::{
    identity::Right,
    ids::{MemberName, RolloutId, StepId},
    plan::{Action, Direction, Step, Target},
    rollout::{
        EventKind,
        command::{BlockedReport, HaltCause, Verdict},
        reinstate,
        rejection::Rejection,
        reopened,
        state::{Course, Decision, GrantState, Rollout, State, StepPhase, Stop},
        stored::v1::text,
        word::Word,
    },
};

pub(super) fn pause(state: &mut State, at: &At<'_>, reason: &str) -> Result<(), Rejection> {
    let by = at.decider(Right::Operate, reason)?;
    let rollout = active(state)?;
    rollout.note(at, None, EventKind::Paused { by: by.clone(), reason: reason.to_owned() });
    rollout.course.set_pause(Some(Decision { by, reason: reason.to_owned(), since: at.time }));
    Ok(())
}

pub(super) fn resume(state: &mut State, at: &At<'_>) -> Result<(), Rejection> {
    let rollout = active(state)?;
    let gives_up = at.keeps && reinstate::may_give_up(rollout);
    if rollout.goes_on() && !gives_up {
        return Err(Rejection::WrongState { status: rollout.status().word().to_owned() });
    }
    let by = at.actor(Right::Operate)?.name.clone();
    let running = rollout.steps.iter().find(|(_, record)| matches!(record.phase, StepPhase::Assigned { .. }));
    match (running, failed_steps(rollout).next()) {
        (Some((step, _)), _) if gives_up => return Err(Rejection::Unsettled(*step)),
        (_, Some(failed)) if !gives_up => return Err(Rejection::FailedStep(failed)),
        _ => {}
    }
    rollout.note(at, None, EventKind::Resumed { by });
    if gives_up {
        recourse::reinstate(rollout, at, true);
    }
    go_on(rollout);
    Ok(())
}

pub(super) fn abort(state: &mut State, at: &At<'_>, reason: &str) -> Result<(), Rejection> {
    let by = at.decider(Right::Operate, reason)?;
    let rollout = active(state)?;
    match &rollout.course {
        Course::Forward { no_return: None, .. } => {}
        Course::Undo(_) => return Err(Rejection::WrongState { status: "aborting".into() }),
        Course::Forward { .. } | Course::Restore { .. } => return Err(Rejection::PastPointOfNoReturn),
    }
    rollout.note(at, None, EventKind::Aborted { by: by.clone(), reason: reason.to_owned() });
    turn_back(rollout, Decision { by, reason: reason.to_owned(), since: at.time });
    Ok(())
}

pub(super) fn turn_back(rollout: &mut Rollout, decision: Decision) {
    rollout.course = Course::Undo(decision);
    rollout.stop = None;
    for grant in rollout.grants.values_mut().filter(|g| g.state == GrantState::Open) {
        grant.state = GrantState::Closing;
    }
    let plan = rollout.plan.clone();
    for step in &plan.undo {
        let needed = step
            .while_changed
            .as_ref()
            .or(step.settles.as_ref())
            .is_some_and(|k| rollout.temporary_changes.get(k).is_some_and(|o| o.state.is_open()));
        if !needed
            && !is_worker_under_way(rollout, step)
            && let Some(record) = rollout.steps.get_mut(&step.id)
        {
            record.phase = StepPhase::NotNeeded;
        }
    }
    // A failed step of the way forward is of no more concern, but a migration attempt that could not
    // be closed is.
    for step in &plan.steps {
        let closes = matches!(step.action, Action::CloseGrant(_));
        if let Some(record) = rollout.steps.get_mut(&step.id)
            && closes
            && matches!(record.phase, StepPhase::Failed { .. })
        {
            record.phase = StepPhase::Pending;
        }
    }
}

pub(super) fn retry(state: &mut State, at: &At<'_>, id: StepId) -> Result<(), Rejection> {
    let by = at.actor(Right::Operate)?.name.clone();
    let rollout = active(state)?;
    may_retry(rollout, id)?;
    make_ready(rollout, at, id);
    rollout.note(at, Some(id), EventKind::Retried { by });
    go_on_as_decided(rollout);
    Ok(())
}

pub(super) fn cancel(state: &mut State, at: &At<'_>, id: StepId, reason: &str) -> Result<(), Rejection> {
    let by = at.decider(Right::Operate, reason)?;
    let rollout = active(state)?;
    let record = rollout.record(id).ok_or(Rejection::UnknownStep(id))?;
    if !matches!(record.phase, StepPhase::Assigned { .. }) {
        return Err(Rejection::NotUnderWay(id));
    }
    rollout.cancelled.insert(id, record.attempt);
    rollout.note(at, Some(id), EventKind::Cancelled { by, reason: reason.to_owned() });
    Ok(())
}

pub(in crate::rollout) fn may_retry(rollout: &Rollout, id: StepId) -> Result<(), Rejection> {
    let step = rollout.step(id).ok_or(Rejection::UnknownStep(id))?;
    let verdict = match rollout.phase(id) {
        Some(StepPhase::Failed { verdict, .. }) => *verdict,
        Some(
            StepPhase::Pending | StepPhase::Assigned { .. } | StepPhase::Done { .. } | StepPhase::NotNeeded,
        )
        | None => return Err(Rejection::NotFailed(id)),
    };
    let Action::UpgradeDatabase(upgrade) = &step.action else { return Ok(()) };
    takeover::is_out(rollout, &upgrade.database)?;
    let safe = match verdict {
        Some(Verdict::Untouched | Verdict::Finished) => true,
        Some(Verdict::Touched) | None => upgrade.resumes && !rollout.spans_failover(&upgrade.database),
    };
    if safe { Ok(()) } else { Err(Rejection::RestoreNeeded) }
}

/// A failed step is taken again; an upgrade with another migration attempt, a verification with another backup, and
/// what a first start has failed with another start.
pub(super) fn make_ready(rollout: &mut Rollout, at: &At<'_>, id: StepId) {
    if at.observes {
        contradiction::repeat_before(rollout, id);
    }
    for step in refused_backup(rollout, id).into_iter().chain(rollout.start_anew(id)).chain([id]) {
        if let Some(record) = rollout.steps.get_mut(&step) {
            record.phase = StepPhase::Pending;
        }
    }
    let upgraded = rollout.step(id).and_then(|step| match &step.action {
        Action::UpgradeDatabase(upgrade) => Some(upgrade.database.clone()),
        _ => None,
    });
    if let Some(database) = upgraded {
        grant::begin_anew(rollout, &database);
    }
}

/// The step that took the backup which this verification refused: the same backup would be refused again. Its executor
/// leaves it in place if it is good after all.
fn refused_backup(rollout: &Rollout, proof: StepId) -> Option<StepId> {
    let Action::ProveBackup(refused) = &rollout.step(proof)?.action else { return None };
    let took = |step: &&Step| matches!(&step.action, Action::Backup(taken) if taken.set == refused.set);
    rollout.plan.steps.iter().find(took).map(|step| step.id)
}

pub(super) fn halt(
    state: &mut State,
    at: &At<'_>,
    id: RolloutId,
    cause: &HaltCause,
) -> Result<(), Rejection> {
    let rollout = active_is(state, id)?;
    if let HaltCause::UpgraderLost { database, .. } = cause
        && let Some(grant) = rollout.grants.get_mut(database)
        && grant.state == GrantState::Open
    {
        // A lost migrating node is locked out at once.
        grant.state = GrantState::Closing;
        grant.lost = true;
    }
    if let HaltCause::MemberFailed { member, step, text } = cause {
        let serves = rollout.serving().get(member).is_some_and(|check| check.id == *step);
        if !serves || !contradiction::refute(rollout, at, *step, Word::MemberFailed, text) {
            return Err(Rejection::WrongState { status: rollout.status().word().to_owned() });
        }
    }
    missed(rollout, at, cause);
    outcome::halt(rollout, at, cause.clone());
    if let HaltCause::ReopenedByHand { member } = cause {
        leave_open(rollout, at, member);
    }
    Ok(())
}

/// What kept users out no longer counts as done, so that it is repeated in its order if an operator goes on.
fn leave_open(rollout: &mut Rollout, at: &At<'_>, member: &MemberName) {
    let Some(Stop::Halted { since, .. }) = rollout.stop else { return };
    for id in Vec::from_iter(reopened::in_force(rollout).map(|step| step.id)) {
        rollout.steps.entry(id).and_modify(|record| record.phase = StepPhase::Pending);
    }
    rollout.automatic.reopened = Some(since);
    rollout.note(at, None, EventKind::ReopenedByHand { member: member.clone() });
}

/// The agent that closes a migration attempt goes missing during a halt. Nobody else may close it before that agent is back or
/// excluded, so this is noted on the step; the halt keeps its cause, by which people or the plan decide once the attempt is
/// closed.
fn missed(rollout: &mut Rollout, at: &At<'_>, cause: &HaltCause) {
    let (member, id, text) = match cause {
        HaltCause::MemberLost { member, step } => (member, step, text::member_lost(member, *step)),
        HaltCause::NoAnswer { member, step } => (member, step, text::no_answer(member, *step)),
        _ => return,
    };
    let closes = rollout.step(*id).is_some_and(|step| is_shutting(rollout, step));
    if closes
        && rollout.halted().is_some()
        && let Some(record) = rollout.steps.get_mut(id)
        && let StepPhase::Assigned { member: had, blocked, .. } = &mut record.phase
        && *had == *member
    {
        let code = cause.code().to_owned();
        let event = EventKind::Blocked { code: code.clone(), text: text.clone() };
        // What can be done changes with what else happens, so `why` says it.
        *blocked = Some(BlockedReport { code, text, remedy: String::new() });
        rollout.note(at, Some(*id), event);
    }
}

/// A halt ends with the last failed step that kept the rollout from going on. A pause from before it lasts until a person ends
/// it, whatever the plan decides meanwhile.
pub(super) fn go_on_if_mended(rollout: &mut Rollout) {
    if is_mended(rollout) {
        rollout.stop = None;
    }
}

/// The same by a person's decision, which ends the pause as well.
pub(super) fn go_on_as_decided(rollout: &mut Rollout) {
    if is_mended(rollout) {
        go_on(rollout);
    }
}

fn is_mended(rollout: &Rollout) -> bool {
    rollout.halted().is_some() && !rollout.is_stopped_by_failure()
}

/// A person lets it go its way.
pub(super) fn go_on(rollout: &mut Rollout) {
    rollout.stop = None;
    rollout.course.set_pause(None);
}

/// Failed steps that keep the rollout from going on in its present direction.
pub(in crate::rollout) fn failed_steps(rollout: &Rollout) -> impl Iterator<Item = StepId> + '_ {
    let way = rollout.way();
    rollout.steps.iter().filter_map(move |(id, record)| {
        let failed = matches!(record.phase, StepPhase::Failed { .. });
        let matters = way == Direction::Forward
            || rollout.way_of(*id) == way
            || rollout.step(*id).is_some_and(|s| matches!(s.action, Action::CloseGrant(_)));
        (failed && matters).then_some(*id)
    })
}

/// A worker has no place in a balancer that would be open until its health check has passed.
fn is_worker_under_way(rollout: &Rollout, undo: &Step) -> bool {
    let mut pass =
        rollout.plan.steps.iter().filter(|step| step.serial.is_some() && step.target == undo.target);
    matches!(&undo.target, Target::Member(member) if rollout.plan.rolls_undrained(member))
        && pass.clone().any(|step| rollout.is_done(step.id))
        && pass.any(|step| !rollout.is_settled(step.id))
}
