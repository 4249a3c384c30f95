//! Which databases keep their later writes in a rollback, and what their steps are told. The method is in [`crate::carry`].
//!
//! `rollback` and the policy keep them wherever the upgrade has left a record of its migration. `restore` discards them.

use super::{
    exempt,
    loss::UNCOUNTED,
    state::{Course, Rollout, State, StepPhase},
};
use crate::{
    carry::{CARRY_FEATURE, CarryReport, Consent, NO_PLACE},
    ids::DatabaseName,
    plan::{Action, Direction, Plan, Step, StepValue},
};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// What an operator has accepted to lose of one database.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum AcceptedLoss {
    /// Any write since the backup. What can be kept still is.
    All,
    /// Changes to these tables that have no place in the old schema.
    Tables(BTreeSet<String>),
}

pub type AcceptedLosses = BTreeMap<DatabaseName, AcceptedLoss>;

impl AcceptedLoss {
    pub(super) fn add(&mut self, more: &Self) {
        match (&mut *self, more) {
            (Self::Tables(tables), Self::Tables(more)) => tables.extend(more.iter().cloned()),
            _ => *self = Self::All,
        }
    }
}

impl Plan {
    /// Why a rollback of this plan cannot keep later writes to a database; none if it can.
    pub fn why_writes_are_discarded(&self, database: &DatabaseName) -> Option<&'static str> {
        let is_refused = self.policy.discards_writes.contains(database);
        self.cannot_keep_writes(database)
            .or(is_refused.then_some("the old release did not start with them in the trial"))
    }

    /// The same, whatever a trial has found.
    pub(crate) fn cannot_keep_writes(&self, database: &DatabaseName) -> Option<&'static str> {
        let spec = self.targets.databases.get(database);
        if !spec.is_some_and(|spec| spec.engine.capabilities().keeps_later_writes) {
            return Some("Lockkeeper cannot keep them on this engine");
        }
        let (mut unlocks, mut is_migrated) = (0, false);
        for step in &self.steps {
            match &step.action {
                Action::CopyFiles(copy) if !copy.ahead && copy.database == *database => {
                    return Some("its rows would name files that the restored copy lacks");
                }
                Action::Unlock(unlock) if unlock.database == *database => unlocks += 1,
                Action::UpgradeDatabase(upgrade) if upgrade.database == *database => {
                    is_migrated = unlocks == 0;
                }
                _ => {}
            }
        }
        (unlocks != 1 || !is_migrated).then_some("it is not locked until the end of a migration")
    }

    pub(crate) fn restore_step(&self, database: &DatabaseName) -> Option<&Step> {
        self.restore.iter().find(
            |step| matches!(&step.action, Action::RestoreDatabase(restore) if restore.database == *database),
        )
    }
}

impl Rollout {
    /// Whether the log has a valid record of what the migration has changed, so that a rollback can keep later writes.
    pub fn keeps_writes(&self, database: &DatabaseName) -> bool {
        self.outputs.contains_key(&StepValue::Recorded.of(database))
            && !self.is_exposed(database)
            && !self.spans_failover(database)
    }

    /// Whether `rollback` would keep them now. It does not once `restore` was told that they may be lost.
    pub fn would_keep_writes(&self, database: &DatabaseName) -> bool {
        self.keeps_writes(database) && !(self.discards() && self.accepted_rows().is_some())
    }

    /// Whether the rollback that has begun keeps them, or has kept them.
    pub(super) fn carries(&self, database: &DatabaseName) -> bool {
        self.way() == Direction::Restore
            && if self.is_restored(database) {
                self.carried(database).is_some()
            } else {
                self.keeps_writes(database) && !self.discards()
            }
    }

    /// What a restore has kept and lost; none if it has discarded later writes.
    pub fn carried(&self, database: &DatabaseName) -> Option<CarryReport> {
        serde_json::from_str(self.outputs.get(&StepValue::Carried.of(database))?).ok()
    }

    pub(crate) fn is_restored(&self, database: &DatabaseName) -> bool {
        self.way() == Direction::Restore
            && self.plan.restore_step(database).is_some_and(|step| self.is_done(step.id))
    }

    fn discards(&self) -> bool {
        self.rollback.as_ref().is_some_and(|rollback| rollback.discards)
    }

    pub(super) const fn accepted_rows(&self) -> Option<u64> {
        match &self.course {
            Course::Restore { decision, .. } => decision.accept_loss,
            Course::Forward { .. } | Course::Undo(_) => None,
        }
    }

    fn accepted(&self, database: &DatabaseName) -> Option<&AcceptedLoss> {
        self.rollback.as_ref()?.accepted.get(database)
    }

    /// Whether an operator has accepted any loss in this database, though perhaps not in others.
    pub(super) fn accepts_all_of(&self, database: &DatabaseName) -> bool {
        self.accepted(database) == Some(&AcceptedLoss::All)
    }

    /// Whether a step is a restore that has refused to lose more than was accepted. Trying it again does not help.
    pub(super) fn has_found_no_place(&self, step: &Step) -> bool {
        matches!(self.phase(step.id), Some(StepPhase::Failed { code, .. }) if code == NO_PLACE)
    }

    /// Whether a step of the rollback may have had an effect. A restore that has refused had none.
    pub(crate) fn may_have_acted(&self, step: &Step) -> bool {
        let attempt = self.record(step.id).map(|record| record.attempt);
        let mut failures = self.incidents.failed_attempts.iter();
        self.is_tried(step.id)
            && !failures.any(|failed| {
                failed.step == step.id && Some(failed.attempt) == attempt && failed.code == NO_PLACE
            })
    }

    /// Whether the backup and the unlock still have to make the record. One that is made after users have written would take their
    /// writes for the migration's.
    pub(super) fn is_to_record(&self, database: &DatabaseName) -> bool {
        self.way() == Direction::Forward
            && self.automatic.reinstated.is_none()
            && !self.was_opened(database)
            && self.plan.why_writes_are_discarded(database).is_none()
    }
}

pub(super) fn input(state: &State, rollout: &Rollout, step: &Step) -> Option<(String, String)> {
    let database = match &step.action {
        Action::Backup(backup) => &backup.database,
        Action::Unlock(unlock) => &unlock.database,
        Action::RestoreDatabase(restore) => {
            let consent = serde_json::to_string(&consent(rollout, &restore.database)?).ok()?;
            return Some((StepValue::Carry.of(&restore.database), consent));
        }
        _ => return None,
    };
    (state.floor() >= CARRY_FEATURE && rollout.is_to_record(database))
        .then(|| (StepValue::Record.of(database), String::new()))
}

/// None for a restore that keeps nothing.
fn consent(rollout: &Rollout, database: &DatabaseName) -> Option<Consent> {
    // An automatic rollback must not fail for want of what carrying needs, if there is nothing to carry.
    let is_unwritten = rollout.outputs.get(&StepValue::Loss.of(database)).is_some_and(|rows| rows == "0");
    if !rollout.carries(database) || (rollout.automatic.cause.is_some() && is_unwritten) {
        return None;
    }
    let tables = match rollout.accepted(database) {
        Some(AcceptedLoss::Tables(tables)) => tables.clone(),
        Some(AcceptedLoss::All) | None => BTreeSet::new(),
    };
    Some(Consent {
        all: rollout.accepted_rows() == Some(UNCOUNTED) || rollout.accepts_all_of(database),
        tables,
        exempt: if exempt::applies(rollout) { exempt::tables(rollout, database) } else { BTreeSet::new() },
    })
}
