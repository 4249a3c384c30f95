//! Whether a member's health URL or NLB host should be drained. Its agent reads that from the log, so it takes no commands from the
//! network.

use super::{Rollout, State, StepPhase, state::RevertState};
use crate::{
    ids::{BalancerName, MemberName, Token},
    plan::{Action, Step},
};

/// Present among the inputs of a drain whose member is excluded.
pub const MEMBER_EXCLUDED: &str = "member.excluded";

/// The latest drain or admission of a member: its token, and whether it leaves the member drained. The last finished rollout counts
/// too, for an agent that was away.
pub fn latest_order(state: &State, balancer: &BalancerName, member: &MemberName) -> Option<(Token, bool)> {
    let last = state.history.iter().max_by_key(|rollout| (rollout.generation, rollout.id));
    let rollouts = state.rollout.iter().chain(last.map(|rollout| &**rollout)).filter(|rollout| {
        let spec = rollout.plan.targets.balancers.get(balancer);
        spec.is_some_and(|spec| spec.kind.is_set_by_members())
    });
    let ours = |step: &&Step| matches!(&step.action, Action::Drain(s) | Action::Admit(s) if s.balancer == *balancer && s.member == *member);
    rollouts
        .flat_map(|rollout| {
            rollout.plan.every_step().filter(ours).filter_map(move |step| order(rollout, step))
        })
        .max()
}

fn order(rollout: &Rollout, step: &Step) -> Option<(Token, bool)> {
    let (token, done) = match rollout.phase(step.id)? {
        StepPhase::Assigned { token, .. } | StepPhase::Failed { token, .. } => (*token, false),
        StepPhase::Done { token, .. } => (*token, true),
        StepPhase::Pending | StepPhase::NotNeeded => return None,
    };
    if matches!(step.action, Action::Admit(_)) {
        let change = step.settles.as_ref().and_then(|key| rollout.temporary_changes.get(key));
        return Some((
            token,
            change.is_some_and(|change| (done || change.state.is_open()) && change.was_out()),
        ));
    }
    // Not before the executor has checked the capacity floor and committed the old state.
    let committed = |key| {
        rollout
            .temporary_changes
            .get(key)
            .is_some_and(|change| !matches!(change.state, RevertState::Restored { .. }))
    };
    (done || step.makes_change.as_ref().is_none_or(committed)).then_some((token, true))
}
