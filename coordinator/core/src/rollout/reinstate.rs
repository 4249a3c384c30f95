//! A rollback that has stopped the new release, and then cannot restore, puts that release back in service.
//!
//! The exact count of writes is known only once all members are stopped. If users have written, the faulty release with their
//! data is better than none. The rollout goes forward again, and halts when its members are back.

use super::{
    command::HaltCause,
    loss::loss,
    state::{Rollout, StepPhase},
};
use crate::{
    plan::{ActionKind, Direction, Step},
    rollout::stored::v1::text,
};

/// Whether the rollback has done nothing but what the steps of the upgrade take back.
pub(super) fn is_possible(rollout: &Rollout) -> bool {
    use ActionKind::{ChangeSetting, Drain, LockOut, MaintenanceOn, ProveNoWriters, StopService};
    let is_reversible = |step: &Step| match step.action.kind() {
        MaintenanceOn | Drain | StopService | ChangeSetting | ProveNoWriters | LockOut => true,
        _ => !rollout.is_tried(step.id),
    };
    let has_run = rollout
        .after_migration()
        .any(|step| step.action.kind() == ActionKind::StartService && rollout.is_done(step.id));
    rollout.automatic.recovers
        && rollout.automatic.cause.is_some()
        && rollout.way() == Direction::Restore
        // An operator who has accepted a loss wants the restore.
        && matches!(&rollout.course, super::Course::Restore { decision, .. } if decision.accept_loss.is_none())
        && (rollout.has_served() || (rollout.plan.targets.balancers.is_empty() && has_run))
        && super::absent::allow(rollout, Direction::Forward)
        && rollout.plan.restore.iter().all(is_reversible)
}

/// Why the restore cannot follow. It enters the log.
pub(super) fn obstacle(rollout: &Rollout) -> String {
    let failed = |step: &&Step| matches!(rollout.phase(step.id), Some(StepPhase::Failed { .. }));
    text::rollback_obstacle(rollout.plan.restore.iter().find(failed).map(|step| step.id), loss(rollout))
}

/// The halt that is due when the members are back, until an operator has ended it.
pub(super) fn halt(rollout: &Rollout) -> Option<HaltCause> {
    let halts = &rollout.incidents.halts;
    let is_due = rollout.automatic.reinstated.is_some()
        && rollout.way() == Direction::Forward
        && !halts.iter().any(|halt| matches!(halt.cause, HaltCause::BackInService { .. }));
    is_due.then(|| HaltCause::BackInService { text: cause(rollout) })
}

/// The failure for which the rollback had begun.
pub(super) fn cause(rollout: &Rollout) -> String {
    let turned = rollout.incidents.halts.iter().rfind(|halt| {
        let is_earlier = rollout.automatic.reinstated.as_ref().is_some_and(|(at, _)| halt.since <= *at);
        let in_rollback = matches!(&halt.cause, HaltCause::StepFailed { step, .. } | HaltCause::MemberLost { step, .. }
            if rollout.way_of(*step) != Direction::Forward);
        is_earlier && !in_rollback
    });
    turned.map(|halt| halt.cause.to_string()).unwrap_or_default()
}
