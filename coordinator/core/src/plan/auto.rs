//! `longest_outage = "auto"` and `hold = "auto"`: the numbers that a plan derives from its forecast.

use super::{Action, ActionKind, Phase, Plan, Step, outage};
use crate::{
    spec::{ClusterSpec, Hold},
    time::Millis,
};

/// What a trial or a rehearsal has shown of the outage.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Timed {
    /// Every step was measured.
    Rehearsal,
    /// Every migration has passed on a copy.
    Trial {
        /// Backups, restores and migrations together. The forecast only guesses at a backup that is taken in another way.
        took: Millis,
        /// Whether the start of the new release was measured.
        start: bool,
    },
}

/// How long an outage with this forecast may last on a loaded machine without anything being wrong.
pub(crate) fn allowance(forecast: Millis) -> Millis {
    let seconds = forecast.0.div_ceil(1000);
    Millis(seconds.saturating_mul(3).max(seconds + 90).saturating_mul(1000))
}

/// Whether the plan's forecast decides a limit or a budget.
pub(crate) fn derives_limits(plan: &Plan, cluster: &ClusterSpec) -> bool {
    let holds = plan.targets.balancers.values().any(|spec| spec.hold.is_some_and(|hold| hold.auto));
    plan.strategy.stops_all_members() && (cluster.policy.auto_outage || holds)
}

/// Sets what `cluster` leaves to the plan. If the outage was not timed it gets no limit, because that could end a long migration
/// that is sound, and requests are held for as long as the balancer can.
pub(crate) fn derive(plan: &mut Plan, cluster: &ClusterSpec, timed: Option<Timed>) {
    if !derives_limits(plan, cluster) {
        return;
    }
    let allowed = timed.and_then(|timed| allowed(plan, timed));
    let rolls_back = !plan.policy.on_failure.is_halt();
    if cluster.policy.auto_outage && rolls_back {
        plan.policy.longest_outage = allowed;
    }
    // A rollback restores, switches and starts as the upgrade did, so it gets as much time.
    let budget = allowed.map_or(Hold::AUTO_MAX, |allowed| {
        let rollback = if rolls_back { allowed.0 } else { 0 };
        Millis(plan.policy.longest_outage.unwrap_or(allowed).0.saturating_add(rollback)).min(Hold::AUTO_MAX)
    });
    let holds = plan.targets.balancers.values_mut().filter_map(|spec| spec.hold.as_mut());
    holds.filter(|hold| hold.auto).for_each(|hold| hold.budget = budget);
}

/// None if the outage waits for a person.
fn allowed(plan: &Plan, timed: Timed) -> Option<Millis> {
    let steps = || plan.steps.iter().filter(|step| step.phase != Phase::Before && !step.ends_stay);
    if steps().any(|step| !step.by_hand().is_empty() || !step.dialog().is_empty()) {
        return None;
    }
    // The forecast expects open requests to end at once.
    let drain = |step: &Step| {
        let Action::Drain(server) = &step.action else { return None };
        let hold = plan.targets.balancers.get(&server.balancer)?.hold;
        Some(hold.map_or(server.wait, |hold| hold.drain_limit(server.wait)))
    };
    // It also expects that no job has begun since the wait for them.
    let jobs = |step: &Step| match &step.action {
        Action::StopService(stop) => stop.job_wait(),
        _ => None,
    };
    let jobs = steps().filter_map(jobs).max().filter(|_| plan.waits_for_jobs());
    let (forecast, unmeasured) = match timed {
        Timed::Rehearsal => (outage(plan), None),
        Timed::Trial { took, start } => {
            let is_unmeasured = |step: &&Step| match step.action.kind() {
                ActionKind::Run | ActionKind::CopyFiles => true,
                kind => kind == ActionKind::Prove && !start,
            };
            (outage(plan).max(took), steps().filter(is_unmeasured).map(|step| step.deadline.soft).max())
        }
    };
    let parts = [Some(allowance(forecast)), steps().filter_map(drain).max(), jobs, unmeasured];
    Some(Millis(parts.into_iter().flatten().fold(0, |sum, part| part.0.saturating_add(sum))))
}
