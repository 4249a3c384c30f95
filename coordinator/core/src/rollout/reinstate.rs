//! A rollback that has stopped the new release, and then cannot restore, puts that release back in service.
//!
//! What a restore would lose is known exactly only once all members are stopped. If that is more than was accepted, the faulty release
//! with users' data is better than none. The rollout goes forward again. If the policy has decided that, it halts when its members are back.

use super::{
    command::HaltCause,
    loss::{loss, waits_for_acceptance},
    state::{HaltRecord, Rollout, StepPhase},
};
use crate::{
    carry::NO_PLACE,
    plan::{ActionKind, Direction, Step},
    rollout::stored::v1::text,
};

/// Whether the policy may do it. Of an operator's rollback it gives up only one whose restore has refused.
pub(super) fn is_possible(rollout: &Rollout) -> bool {
    (rollout.automatic.cause.is_some() || has_found_no_place(rollout))
        // An operator who has accepted a loss wants the restore.
        && rollout.accepted_rows().is_none()
        && can_turn(rollout)
}

/// Whether `resume` does it.
pub(super) fn may_give_up(rollout: &Rollout) -> bool {
    waits_for_consent(rollout) && can_turn(rollout)
}

/// Whether a rollback stands still because it would lose more than was accepted.
pub(crate) fn waits_for_consent(rollout: &Rollout) -> bool {
    rollout.way() == Direction::Restore
        && (has_found_no_place(rollout) || (rollout.goes_on() && waits_for_acceptance(rollout)))
}

fn has_found_no_place(rollout: &Rollout) -> bool {
    rollout.plan.restore.iter().any(|step| rollout.has_found_no_place(step))
}

/// Whether the rollback has done nothing but what the steps of the upgrade take back.
fn can_turn(rollout: &Rollout) -> bool {
    use ActionKind::{ChangeSetting, Drain, LockOut, MaintenanceOn, ProveNoWriters, StopService};
    let is_reversible = |step: &Step| match step.action.kind() {
        MaintenanceOn | Drain | StopService | ChangeSetting | ProveNoWriters | LockOut => true,
        _ => !rollout.may_have_acted(step),
    };
    let has_run = rollout
        .after_migration()
        .any(|step| step.action.kind() == ActionKind::StartService && rollout.is_done(step.id));
    rollout.automatic.recovers
        && rollout.way() == Direction::Restore
        && (rollout.has_served() || (rollout.plan.targets.balancers.is_empty() && has_run))
        && super::absent::allow(rollout, Direction::Forward)
        && rollout.plan.restore.iter().all(is_reversible)
}

/// Why the restore cannot follow. It enters the log.
pub(super) fn obstacle(rollout: &Rollout) -> String {
    if has_found_no_place(rollout) {
        return text::NO_PLACE_FOR_WRITES.to_owned();
    }
    let failed = |step: &&Step| matches!(rollout.phase(step.id), Some(StepPhase::Failed { .. }));
    text::rollback_obstacle(rollout.plan.restore.iter().find(failed).map(|step| step.id), loss(rollout))
}

/// The halt that is due when the members are back, until an operator has ended it.
pub(super) fn halt(rollout: &Rollout) -> Option<HaltCause> {
    let (at, _) = rollout.automatic.reinstated.as_ref()?;
    // A later rollback may end the same way.
    let is_since = |halt: &&HaltRecord| {
        halt.since >= *at && !matches!(&halt.cause, HaltCause::StepFailed { code, .. } if code == NO_PLACE)
    };
    let mut halts = rollout.incidents.halts.iter().rev().take_while(is_since);
    let is_due = !rollout.automatic.given_up
        && rollout.way() == Direction::Forward
        && !halts.any(|halt| matches!(halt.cause, HaltCause::BackInService { .. }));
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
    match turned {
        Some(halt) if !matches!(halt.cause, HaltCause::BackInService { .. }) => halt.cause.to_string(),
        Some(_) | None => "the rollback has not succeeded".to_owned(),
    }
}
