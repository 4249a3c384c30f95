//! A restore between two migration attempts: the verified backup replaces what a lost or failed migration left, and
//! only then another attempt follows. Members stay out and stopped, the lockout stays, and nothing else is undone.
//!
//! Its steps are those of the plan's restore that are about this one database, so they were approved and shown with it.

use super::{Grant, Rollout};
use crate::{
    ids::{DatabaseName, StepId},
    plan::{ActionKind, Direction, Step, Target},
};

impl Rollout {
    /// Every step that goes between two migration attempts now.
    pub(in crate::rollout) fn renewal_steps(&self) -> impl Iterator<Item = &Step> {
        let forward = self.way() == Direction::Forward;
        let wanted = self.grants.iter().filter(move |(_, grant)| forward && grant.restore_first);
        wanted.flat_map(|(database, _)| self.plan.set_back(database))
    }

    /// The migration attempt whose work a step takes back; none for a step that does not go between two
    /// migration attempts now.
    pub(in crate::rollout) fn grant_before(&self, step: &Step) -> Option<&Grant> {
        let Target::Database(database) = &step.target else { return None };
        self.renewal_steps().find(|s| s.id == step.id).and_then(|_| self.grants.get(database))
    }

    /// The first step that another migration attempt of this database waits for.
    pub(in crate::rollout) fn open_renewal_step(&self, database: &DatabaseName) -> Option<StepId> {
        self.grants.get(database).filter(|grant| grant.restore_first)?;
        self.plan.set_back(database).map(|step| step.id).find(|id| !self.is_settled(*id))
    }

    /// Whether a member may have written since the backup was taken: one was started or admitted on the way
    /// forward.
    pub(in crate::rollout) fn may_have_written(&self) -> bool {
        let lets = |step: &Step| matches!(step.action.kind(), ActionKind::StartService | ActionKind::Admit);
        self.plan.steps.iter().any(|step| lets(step) && self.is_tried(step.id))
    }
}
