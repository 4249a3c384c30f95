//! An excluded member whose application may still run: nobody heard of its host when the others were stopped, and it reaches
//! the database again when the cut heals. Its own agent stops it as soon as it hears of the exclusion.

use super::{
    assignment::Assignment,
    command::AttemptRef,
    excluded::about,
    state::{Opening, Rollout, State},
};
use crate::{
    ids::{Attempt, LogIndex, MemberName, Token},
    plan::{ActionKind, Direction, Step},
};
use std::sync::Arc;

/// The stop that `me` has not verified yet, in the words of the newest plan that has one; as attempt `attempt`, which no
/// other attempt at that step may have. None while its balancer may still send users to it.
///
/// Not when a person opened this host's boot guard since: whatever runs there then runs on purpose.
pub fn late_stop(
    state: &State,
    me: &MemberName,
    opened: Option<&Opening>,
    attempt: Attempt,
) -> Option<Assignment> {
    let exclusion = state.excluded.get(me).filter(|exclusion| exclusion.stopped.is_none())?;
    if opened.is_some_and(|opening| opening.opened >= exclusion.at.0) {
        return None;
    }
    let rollouts = || state.rollout.iter().chain(state.history.iter().rev().map(Arc::as_ref));
    // Left out of a plan from the beginning, its application fits until a database was upgraded.
    let went_on = |rollout: &Rollout| {
        rollout.excluded.has(me)
            || (rollout.started >= exclusion.at
                && rollout.is_upgraded()
                && rollout.plan.bound.excluded.contains(me))
    };
    let gone_on = rollouts().find(|rollout| went_on(rollout))?;
    let mine = |step: &Step, kind| step.action.kind() == kind && about(step) == Some(me);
    let is_due = |step: &Step| mine(step, ActionKind::Drain) && !gone_on.is_settled(step.id);
    if gone_on.way_steps().iter().any(is_due) || stays_in_balancer(gone_on, me) {
        return None;
    }
    let (rollout, step) = rollouts().find_map(|rollout| {
        Some((rollout, rollout.plan.steps.iter().find(|step| mine(step, ActionKind::StopService))?))
    })?;
    let token = Token { generation: rollout.generation, index: LogIndex(rollout.id.0) };
    let attempt = AttemptRef { rollout: rollout.id, step: step.id, attempt, token, member: me.clone() };
    Some(Assignment::unassigned(rollout, step, attempt))
}

/// Whether a rollout was aborted before it had drained a member. That still gets users then, and its release fits the database.
pub(super) fn stays_in_balancer(rollout: &Rollout, member: &MemberName) -> bool {
    let drains = |step: &&Step| step.action.kind() == ActionKind::Drain && about(step) == Some(member);
    rollout.way() == Direction::Undo
        && rollout.plan.steps.iter().filter(drains).any(|step| !rollout.is_settled(step.id))
        && !rollout.plan.undo.iter().filter(drains).any(|step| rollout.is_done(step.id))
}
