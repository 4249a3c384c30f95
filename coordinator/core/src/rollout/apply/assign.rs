//! Handing a step to an agent, and choosing the executor of a shared target.

use super::{At, active_is};
use crate::{
    ids::{Attempt, DatabaseName, MemberName, RolloutId, StepId, Token},
    plan::{ActionKind, SharedTarget, Step, Who},
    rollout::{
        Cause, EventKind,
        marks::Mark,
        rejection::Rejection,
        rules::{Survey, standbys},
        state::{GrantState, RevertState, Rollout, State, StepPhase, StepRecord},
    },
};
use std::sync::Arc;

pub(super) fn assign(
    state: &mut State,
    at: &At<'_>,
    rollout: RolloutId,
    id: StepId,
    member: &MemberName,
) -> Result<(), Rejection> {
    let able =
        state.nodes.get(member).ok_or_else(|| Rejection::UnknownMember(member.clone()))?.actions.clone();
    let rollout = active_is(state, rollout)?;
    let step = rollout.step(id).ok_or(Rejection::UnknownStep(id))?.clone();
    check_phase(rollout, &step)?;
    let (shutting, again) = (is_shutting(rollout, &step), stays_out(rollout, &step));
    if !shutting && !again {
        check_direction(rollout, &step)?;
    }
    // What has failed since, or was begun again by a recovery, keeps its place behind the steps before
    // it.
    let once_more = again && rollout.is_done(id);
    if !shutting && !once_more {
        Survey::of(rollout).check(&step)?;
    }
    if shutting && let Some((waits_for, _)) = standbys::holds(rollout, &step) {
        return Err(Rejection::NotReady { step: id, waits_for });
    }
    check_who(rollout, &step, member)?;
    if !able.contains(&step.action.kind().allowed_as()) {
        let reason = Cause::NotAnnounced { kind: step.action.kind() };
        return Err(Rejection::WrongMember { step: id, member: member.clone(), reason });
    }
    let token = match &step.grant {
        None => Token { generation: rollout.generation, index: at.index },
        Some(database) => {
            let grant = rollout.grants.get_mut(database).ok_or(Rejection::NoGrant)?;
            let closes = step.action.kind() == ActionKind::CloseGrant;
            match grant.state {
                GrantState::Open if closes => grant.state = GrantState::Closing,
                GrantState::Open => {}
                GrantState::Closing if closes => {}
                GrantState::Closing | GrantState::Closed => return Err(Rejection::NoGrant),
            }
            grant.token
        }
    };
    if step.irreversible {
        rollout.pass_no_return(at, Some(id));
    }
    let record =
        rollout.steps.entry(id).or_insert(StepRecord { attempt: Attempt(0), phase: StepPhase::Pending });
    record.attempt = Attempt(record.attempt.0 + 1);
    record.phase = StepPhase::Assigned { member: member.clone(), token, at: at.time, blocked: None };
    let (kind, target, member) = (step.action.kind(), step.target.clone(), member.clone());
    rollout.note(at, Some(id), EventKind::Assigned { kind, target, member, token, again: once_more });
    if step.target.shared().is_some() {
        // Also where the step carries its migration attempt's older token: every effect has a mark
        // of its own.
        let (plan, token) = (rollout.plan.clone(), Token { generation: rollout.generation, index: at.index });
        let mark = Mark::new(token, &state.audit, at.id);
        Arc::make_mut(&mut state.marks).add(plan.targets.databases.keys(), mark);
    }
    Ok(())
}

/// Closing a migration attempt needs no permission and no order: it only ever tightens the lockout.
pub(in crate::rollout) fn is_shutting(rollout: &Rollout, step: &Step) -> bool {
    step.action.kind() == ActionKind::CloseGrant
        && step
            .grant
            .as_ref()
            .and_then(|d| rollout.grants.get(d))
            .is_some_and(|g| g.state == GrantState::Closing)
}

/// Whether a member is out of a balancer by this step and has to be so still. A reload of the balancer or a person may let
/// it in meanwhile; then it is taken out again, whatever the rollout waits for. Giving it back ends that.
pub(in crate::rollout) fn stays_out(rollout: &Rollout, step: &Step) -> bool {
    let to_revert =
        |key| rollout.temporary_changes.get(key).is_some_and(|change| change.state == RevertState::ToRevert);
    // Also one whose repetition failed: who was out has to be out still, and one bad look at the balancer is no end of that.
    let tried = |record: &StepRecord| record.attempt > Attempt(0) && record.phase != StepPhase::NotNeeded;
    let is_out = rollout.record(step.id).is_some_and(tried);
    let given_back = |other: &Step| {
        let phase = rollout.phase(other.id);
        other.settles == step.makes_change
            && matches!(phase, Some(StepPhase::Assigned { .. } | StepPhase::Failed { .. }))
    };
    step.action.kind() == ActionKind::Drain
        && is_out
        && !rollout.is_reopened_by_hand()
        // Whoever turned back wants everybody in again.
        && rollout.way_of(step.id) == rollout.way()
        && step.makes_change.as_ref().is_some_and(to_revert)
        && !rollout.plan.every_step().any(given_back)
}

fn check_phase(rollout: &Rollout, step: &Step) -> Result<(), Rejection> {
    match rollout.record(step.id).map(|r| (&r.phase, r.attempt)) {
        Some((StepPhase::Pending, _)) => Ok(()),
        Some((StepPhase::Done { .. } | StepPhase::Failed { .. }, _)) if stays_out(rollout, step) => Ok(()),
        Some((StepPhase::Assigned { member, .. }, attempt)) => {
            Err(Rejection::NotAssigned { step: step.id, attempt, member: member.clone() })
        }
        Some((StepPhase::Failed { .. }, _)) => Err(Rejection::FailedStep(step.id)),
        Some((StepPhase::Done { .. } | StepPhase::NotNeeded, _)) | None => {
            Err(Rejection::UnknownStep(step.id))
        }
    }
}

fn check_direction(rollout: &Rollout, step: &Step) -> Result<(), Rejection> {
    let belongs = || rollout.way_of(step.id) == rollout.way() || rollout.grant_before(step).is_some();
    if rollout.goes_on() && belongs() {
        Ok(())
    } else {
        Err(Rejection::WrongState { status: rollout.status().word().to_owned() })
    }
}

fn check_who(rollout: &Rollout, step: &Step, member: &MemberName) -> Result<(), Rejection> {
    let wrong = |reason| Err(Rejection::WrongMember { step: step.id, member: member.clone(), reason });
    if rollout.excluded.has(member) {
        return wrong(Cause::Excluded);
    }
    let executor = || step.target.shared().and_then(|t| rollout.executors.get(&t));
    let is_sole = step.target.shared().is_some_and(|t| rollout.plan.policy.is_sole_agent(&t, member));
    if !is_sole && rollout.grant_before(step).is_some_and(|grant| grant.member == *member) {
        return wrong(Cause::Migrated);
    }
    match &step.who {
        Who::Member(m) if m == member => Ok(()),
        Who::Member(_) => wrong(Cause::OtherMembersStep),
        Who::Executor if executor() == Some(member) => Ok(()),
        Who::Executor => wrong(Cause::NotExecutor),
        Who::ExecutorNotMigrating if executor() != Some(member) => wrong(Cause::NotExecutor),
        Who::ExecutorNotMigrating
            if !is_sole && migrating_node(rollout, step.grant.as_ref()) == Some(member) =>
        {
            wrong(Cause::Migrates)
        }
        Who::ExecutorNotMigrating => Ok(()),
        Who::MigratingNode(d) if migrating_node(rollout, Some(d)) == Some(member) => Ok(()),
        Who::MigratingNode(_) => wrong(Cause::DoesNotMigrate),
    }
}

fn migrating_node<'a>(rollout: &'a Rollout, database: Option<&DatabaseName>) -> Option<&'a MemberName> {
    database.and_then(|d| rollout.grants.get(d)).filter(|g| g.state != GrantState::Closed).map(|g| &g.member)
}

pub(super) fn set_executor(
    state: &mut State,
    at: &At<'_>,
    rollout: RolloutId,
    target: &SharedTarget,
    member: &MemberName,
) -> Result<(), Rejection> {
    if !state.nodes.contains_key(member) {
        return Err(Rejection::UnknownMember(member.clone()));
    }
    let rollout = active_is(state, rollout)?;
    if rollout.executors.get(target) == Some(member) {
        return Ok(());
    }
    let may = rollout.plan.policy.executors.iter().any(|(t, who)| t == target && who.contains(member));
    let wrong = |reason| Err(Rejection::WrongMember { step: StepId(0), member: member.clone(), reason });
    if !may {
        return wrong(Cause::NotNamedExecutor);
    }
    if rollout.excluded.has(member) {
        return wrong(Cause::Excluded);
    }
    // An unsettled assignment may be frozen in front of its effect: until its agent's last word is committed, no
    // other agent acts on the target.
    let busy = rollout.plan.every_step().any(|s| {
        s.target.shared().as_ref() == Some(target)
            && !matches!(s.who, Who::MigratingNode(_))
            && rollout.record(s.id).is_some_and(|r| matches!(r.phase, StepPhase::Assigned { .. }))
    });
    if busy {
        return Err(Rejection::ExecutorBusy { target: target.clone() });
    }
    if let SharedTarget::Database(d) = target
        && migrating_node(rollout, Some(d)) == Some(member)
        && !rollout.plan.policy.is_sole_agent(target, member)
    {
        return wrong(Cause::Migrates);
    }
    rollout.executors.insert(target.clone(), member.clone());
    rollout.note(at, None, EventKind::ExecutorChosen { member: member.clone(), target: target.clone() });
    Ok(())
}
