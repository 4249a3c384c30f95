//! Writes to a locked database by anybody but the migration.
//!
//! The lockout admits superusers, declared `infrastructure` logins and jobs inside the server. The database's steps keep them from
//! writing or watch them, and report the result as an output. This module says what the steps are asked, and what their result means.

use super::state::{Rollout, State, StepPhase};
use crate::{
    cluster::BackupMethod,
    ids::DatabaseName,
    plan::{ActionKind, Plan, Step, StepValue, Target},
};
use serde::{Deserialize, Serialize};

/// From this feature on the steps watch. An older agent would not end a watch that a newer one began.
pub const OTHER_WRITES_FEATURE: u32 = 10;

/// Input of database steps: watch the logins that the lockout admits, during the migration and the restore.
pub const WATCH: &str = "writes.watch";

/// Input: the watch also lasts between those steps, until the unlock.
pub const WATCH_UNTIL_UNLOCK: &str = "writes.watch_until_unlock";

/// Input of a restore: an operator has accepted a loss.
pub const LOSS_ACCEPTED: &str = "writes.loss_accepted";

/// The code with which a restore refuses to discard writes.
pub const WRITTEN_SINCE_BACKUP: &str = "LK5223";

/// What is known of such writes since the backup.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum OtherWrites {
    #[default]
    None,
    /// Nothing points to one, but for this reason it could have been missed.
    Unknown(String),
    /// This points to one.
    Seen(String),
}

impl OtherWrites {
    /// The result for two periods together: the worse one, or else the first.
    #[must_use]
    pub fn and(self, later: Self) -> Self {
        match (&self, &later) {
            (Self::None, _) | (Self::Unknown(_), Self::Seen(_)) => later,
            _ => self,
        }
    }

    /// As the output of a step.
    pub fn output(&self, database: &DatabaseName) -> (String, String) {
        (StepValue::OtherWrites.of(database), serde_json::to_string(self).unwrap_or_default())
    }
}

impl Rollout {
    /// The latest report; none below [`OTHER_WRITES_FEATURE`], and for a database without logins.
    pub fn other_writes(&self, database: &DatabaseName) -> Option<OtherWrites> {
        serde_json::from_str(self.outputs.get(&StepValue::OtherWrites.of(database))?).ok()
    }

    pub(super) fn has_other_writes(&self, database: &DatabaseName) -> bool {
        matches!(self.other_writes(database), Some(OtherWrites::Seen(_)))
    }

    /// Whether a step is a restore that has found such a write. Trying it again does not help.
    pub(super) fn has_refused_loss(&self, step: &Step) -> bool {
        step.action.kind() == ActionKind::RestoreDatabase
            && matches!(self.phase(step.id), Some(StepPhase::Failed { code, .. }) if code == WRITTEN_SINCE_BACKUP)
    }

    /// Whether the database may hold writes that are neither in its backup nor the migration's.
    pub fn may_lose_rows(&self, database: &DatabaseName) -> bool {
        self.was_opened(database) || self.may_lose_other_writes(database)
    }

    /// Whether somebody was seen to write to it during the lockout. No rollback can keep that.
    pub(crate) fn may_lose_other_writes(&self, database: &DatabaseName) -> bool {
        self.has_other_writes(database)
            || self.plan.restore_step(database).is_some_and(|step| self.has_refused_loss(step))
    }
}

/// Why the database must not be restored unasked. A write that was missed survives in the failed database, if that is kept.
pub(super) fn obstacle(rollout: &Rollout, database: &DatabaseName) -> Option<String> {
    let overwrites = rollout.plan.targets.databases.get(database)?.backup_method == BackupMethod::Snapshot;
    match rollout.other_writes(database)? {
        OtherWrites::Seen(what) => {
            Some(format!("a restore of database {database} could lose writes: {what}"))
        }
        OtherWrites::Unknown(why) if overwrites => {
            Some(format!("a restore would overwrite database {database}, and {why}"))
        }
        OtherWrites::Unknown(_) | OtherWrites::None => None,
    }
}

/// What a step is told.
pub(super) fn inputs(
    state: &State,
    rollout: &Rollout,
    step: &Step,
) -> impl Iterator<Item = (String, String)> {
    let watches = state.floor() >= OTHER_WRITES_FEATURE && matches!(step.target, Target::Database(_));
    let accepted = rollout.accepted_rows().is_some()
        || matches!(&step.target, Target::Database(database) if rollout.accepts_all_of(database));
    // On PostgreSQL the watch would keep an operator from repairing the data in a halt.
    let may_halt = step.action.kind() == ActionKind::CloseGrant && rollout.plan.policy.on_failure.is_halt();
    [
        (WATCH, watches),
        (WATCH_UNTIL_UNLOCK, watches && !may_halt && !runs_commands(&rollout.plan)),
        (LOSS_ACCEPTED, watches && accepted),
    ]
    .into_iter()
    .filter(|(_, is_set)| *is_set)
    .map(|(input, _)| (input.to_owned(), String::new()))
}

/// Whether a command of the site may work in the locked database after the migration, for which it needs an admitted login.
fn runs_commands(plan: &Plan) -> bool {
    let is_command = |step: &Step| {
        let kind = step.action.kind();
        kind == ActionKind::Run || (kind.is_about_setting() && matches!(step.target, Target::Database(_)))
    };
    let is_locked = |step: &&Step| step.action.kind() != ActionKind::Unlock;
    let migrated = plan.steps.iter().skip_while(|step| step.action.kind() != ActionKind::CloseGrant);
    migrated.take_while(is_locked).chain(plan.restore.iter().take_while(is_locked)).any(is_command)
}
