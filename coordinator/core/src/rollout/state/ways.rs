//! Which way a rollout goes, and which of its steps belong to which way: forward, back before the point of no return, or
//! back after it; and who keeps what the last one needs.

use super::{GrantState, Rollout, StepPhase};
use crate::{
    ids::{Attempt, DatabaseName, MemberName, StepId},
    plan::{Action, ActionKind, Direction, Step},
};

impl Rollout {
    pub fn step(&self, id: StepId) -> Option<&Step> {
        // Ids are dense from 1 (the linter's law), first the steps, then the undo steps, then those of the restore.
        let (forward, back) = (self.plan.steps.len(), self.plan.steps.len() + self.plan.undo.len());
        let at = usize::try_from(id.0).ok()?.checked_sub(1)?;
        let step = match self.way_of(id) {
            Direction::Forward => self.plan.steps.get(at),
            Direction::Undo => self.plan.undo.get(at.checked_sub(forward)?),
            Direction::Restore => self.plan.restore.get(at.checked_sub(back)?),
        }?;
        (step.id == id).then_some(step)
    }

    pub fn way_of(&self, id: StepId) -> Direction {
        let (forward, back) = (self.plan.steps.len(), self.plan.steps.len() + self.plan.undo.len());
        match usize::try_from(id.0) {
            Ok(n) if n <= forward => Direction::Forward,
            Ok(n) if n <= back => Direction::Undo,
            Ok(_) | Err(_) => Direction::Restore,
        }
    }

    /// The steps of the way it goes now.
    pub fn way_steps(&self) -> &[Step] {
        self.plan.way(self.way())
    }

    /// Whether a restore would be taken: the point of no return is passed and every migrating node is verified to be locked out.
    pub(in crate::rollout) fn may_restore(&self) -> bool {
        self.no_return().is_some()
            && !self.plan.restore.is_empty()
            && self.grants.values().all(|grant| grant.state == GrantState::Closed)
    }

    /// Who took the backup set of a database: it lies on that host, unless the executors share their directory of backups.
    pub fn keeper(&self, database: &DatabaseName) -> Option<&MemberName> {
        self.plan.steps.iter().find_map(|step| match (&step.action, &self.record(step.id)?.phase) {
            (Action::Backup(backup), StepPhase::Done { member, .. }) if backup.database == *database => {
                Some(member)
            }
            _ => None,
        })
    }

    /// Whether a member may have served users at the new version: an admission of the way forward was handed out.
    pub fn has_served(&self) -> bool {
        self.plan.steps.iter().any(|s| s.action.kind() == ActionKind::Admit && self.is_tried(s.id))
    }

    /// Whether a step was ever handed out.
    pub fn is_tried(&self, id: StepId) -> bool {
        self.record(id).is_some_and(|record| record.attempt > Attempt(0))
    }
}
