//! Closing a rollout: only when every step is settled and no temporary change is left to revert.

use super::{At, active_is};
use crate::{
    ids::RolloutId,
    rollout::{
        EventKind, left, limits,
        rejection::Rejection,
        rules::standbys,
        state::{GrantState, Rollout, State, StepPhase, Stop},
    },
};
use std::sync::Arc;

pub(super) fn finish(state: &mut State, at: &At<'_>, id: RolloutId) -> Result<RolloutId, Rejection> {
    let rollout = active_is(state, id)?;
    may_finish(rollout)?;
    rollout.stop = Some(Stop::Ended { at: at.time });
    rollout.note(at, None, EventKind::Ended { status: rollout.status().word().to_owned() });
    if let Some(done) = state.rollout.take() {
        left::note_ended(state, &done);
        if state.history.len() >= limits::ROLLOUTS_KEPT {
            state.history.pop_front();
        }
        state.history.push_back(Arc::new(done));
    }
    state.submission = None;
    Ok(id)
}

/// Whether everything is settled and would survive a failover, or what is not.
pub(in crate::rollout) fn may_finish(rollout: &Rollout) -> Result<(), Rejection> {
    is_all_done(rollout)?;
    standbys::holds_end(rollout).map_or(Ok(()), |(step, _)| Err(Rejection::Unsettled(step)))
}

pub(in crate::rollout) fn is_all_done(rollout: &Rollout) -> Result<(), Rejection> {
    if let Some(open) = rollout.way_steps().iter().find(|s| !rollout.is_settled(s.id)) {
        return Err(Rejection::Unsettled(open.id));
    }
    let under_way =
        rollout.steps.iter().find(|(_, r)| matches!(r.phase, StepPhase::Assigned { .. })).map(|(id, _)| *id);
    if let Some(open) = under_way {
        return Err(Rejection::Unsettled(open));
    }
    if let Some(grant) = rollout.grants.values().find(|g| g.state != GrantState::Closed) {
        return Err(Rejection::GrantOpen(grant.member.clone()));
    }
    match rollout.changes_to_revert().next() {
        Some((key, _)) => Err(Rejection::NotReverted(key.clone())),
        None => Ok(()),
    }
}
