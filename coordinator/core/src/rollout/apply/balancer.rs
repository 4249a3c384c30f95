//! Going on without a balancer that is gone for good: what is left to do at it is not done, and what it was to get back stands
//! under the name of whoever left it out.

use super::{At, active, control::go_on_as_decided, exclude::decision};
use crate::{
    ids::{BalancerName, StepId},
    plan::SharedTarget,
    rollout::{Cause, EventKind, excluded::worked, rejection::Rejection, state::State, state::StepPhase},
};

pub(super) fn exclude(
    state: &mut State,
    at: &At<'_>,
    balancer: &BalancerName,
    reason: &str,
) -> Result<(), Rejection> {
    let exclusion = decision(at, reason)?;
    let rollout = active(state)?;
    let no = |reason| Err(Rejection::CannotLeaveOut { balancer: balancer.clone(), reason });
    if let Some(before) = rollout.excluded.balancers.get(balancer) {
        return no(Cause::AlreadyExcluded { by: before.by.clone(), reason: before.reason.clone() });
    }
    let plan = rollout.plan.clone();
    let steps: Vec<StepId> =
        plan.every_step().filter(|step| worked(step) == Some(balancer)).map(|step| step.id).collect();
    if steps.is_empty() {
        return no(Cause::BalancerUnused);
    }
    for id in &steps {
        if let Some(record) = rollout.steps.get_mut(id).filter(|record| !record.phase.is_settled()) {
            record.phase = StepPhase::NotNeeded;
        }
    }
    let temporary_changes = rollout
        .temporary_changes
        .iter_mut()
        .filter(|(_, change)| change.state.is_open() && steps.contains(&change.step));
    let mut changes = Vec::new();
    for (key, change) in temporary_changes {
        change.state = exclusion.accepts();
        changes.push(key.clone());
    }
    let (by, reason) = (exclusion.by.clone(), reason.to_owned());
    rollout.note(at, None, EventKind::BalancerExcluded { balancer: balancer.clone(), by, reason, changes });
    rollout.executors.remove(&SharedTarget::Balancer(balancer.clone()));
    rollout.excluded.balancers.insert(balancer.clone(), exclusion);
    go_on_as_decided(rollout);
    Ok(())
}
