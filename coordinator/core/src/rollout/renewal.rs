//! The proven set between two grants: what a lost or failed upgrade left is replaced by it, and only then another grant
//! follows. Members stay out and stopped, the door stays shut, and nothing else is undone.
//!
//! Its steps are those of the plan's restore that are about this one database, so they were approved and shown with it.

use super::state::{Grant, Rollout};
use crate::{
    ids::{DatabaseName, StepId},
    plan::{ActionKind, Direction, Step, Target},
};

/// Every step that goes between two grants now.
pub(super) fn under_way(rollout: &Rollout) -> impl Iterator<Item = &Step> {
    let forward = rollout.way() == Direction::Forward;
    let wanted = rollout.grants.iter().filter(move |(_, grant)| forward && grant.restore_first);
    wanted.flat_map(|(database, _)| rollout.plan.set_back(database))
}

/// The grant whose work a step takes back; none for a step that does not go between two grants now.
pub(super) fn grant_before<'a>(rollout: &'a Rollout, step: &Step) -> Option<&'a Grant> {
    let Target::Database(database) = &step.target else { return None };
    under_way(rollout).find(|s| s.id == step.id).and_then(|_| rollout.grants.get(database))
}

/// The first step that another grant of this database waits for.
pub(super) fn open(rollout: &Rollout, database: &DatabaseName) -> Option<StepId> {
    rollout.grants.get(database).filter(|grant| grant.restore_first)?;
    rollout.plan.set_back(database).map(|step| step.id).find(|id| !rollout.is_settled(*id))
}

/// Whether a member may have written since the set was taken: one was started or admitted on the way forward.
pub(super) fn may_have_written(rollout: &Rollout) -> bool {
    let lets = |step: &Step| matches!(step.action.kind(), ActionKind::StartService | ActionKind::Admit);
    rollout.plan.steps.iter().any(|step| lets(step) && rollout.is_tried(step.id))
}
