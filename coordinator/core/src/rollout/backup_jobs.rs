//! What agents do for backups between rollouts.
//!
//! A backup that the database server has copied lies on the database's own disk. So its agent dumps the copy once users are served
//! again. Only then may the copy and the trial's dump go.

use super::{
    left::{Inventory, Location, Made},
    retention::expired,
    state::{Rollout, State, StepPhase},
};
use crate::{
    ids::{DatabaseName, MemberName, Token},
    plan::{Action, Step, StepValue, action::Leftover, trial::FRESH},
    spec::{BackupMethod, DatabaseSpec},
    time::LogTime,
};

/// The feature of [`Command::Dumped`](super::Command::Dumped), of [`Location`], and of dropping a failed database by its name.
pub const DUMPED_FEATURE: u32 = 11;

/// Milliseconds by which the age of a trial's dump is rounded, so that the jobs stay the same for that long.
const HOUR: u64 = 3_600_000;

/// One thing to do on one host. It can be repeated, and interrupted at any point.
#[derive(Debug, Clone, PartialEq)]
pub struct BackupJob {
    pub database: DatabaseName,
    pub spec: DatabaseSpec,
    pub task: BackupTask,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum BackupTask {
    /// Remove the dump that a trial has kept on this host.
    RemoveTrialDump {
        /// Only if it is older than this.
        before: LogTime,
    },
    /// Drop the server's copies that nobody needs, finished or not.
    DropCopies {
        /// Only those made under this token or an earlier one: the agent may not know of a later rollout yet.
        up_to: Token,
        /// The names of those that stay.
        keep: Vec<String>,
    },
    /// Dump a backup's copy, and verify the dump.
    DumpCopy { directory: String },
}

/// What `member` has to do now. What frees disk space comes first, and then the newest backup.
pub fn due(state: &State, member: &MemberName, now: LogTime) -> Vec<BackupJob> {
    let Some(config) = state.config.as_ref().filter(|_| state.rollout.is_none()) else { return Vec::new() };
    if state.floor() < DUMPED_FEATURE {
        return Vec::new();
    }
    let (known, expired, mut jobs) = (Inventory::of(state), expired(state, member), Vec::new());
    for (database, spec) in &config.spec.databases {
        if !spec.engine.capabilities().backups_on_executor {
            continue;
        }
        let dumps = only_on_server(&known, database)
            .filter(|(made, _)| made.member == *member && !expired.contains(&made.gone))
            .map(|(made, _)| BackupTask::DumpCopy { directory: made.gone.directory.clone() });
        let tasks = remove_trial_dump(state, &known, database, now)
            .into_iter()
            .chain(drop_copies(state, &known, (database, spec), member))
            .chain(dumps.rev());
        jobs.extend(tasks.map(|task| BackupJob { database: database.clone(), spec: spec.clone(), task }));
    }
    jobs
}

/// The copies of this database that have no dump yet.
pub fn undumped(state: &State, database: &DatabaseName) -> Vec<String> {
    only_on_server(&Inventory::of(state), database).map(|(_, copy)| copy.clone()).collect()
}

/// Tells a backup which copies it must not drop.
pub(super) fn input(state: &State, step: &Step) -> Option<(String, String)> {
    let Action::Backup(backup) = &step.action else { return None };
    let copies = undumped(state, &backup.database);
    (!copies.is_empty()).then(|| (StepValue::UndumpedCopies.of(&backup.database), copies.join(" ")))
}

fn only_on_server<'a>(
    known: &'a Inventory,
    database: &DatabaseName,
) -> impl DoubleEndedIterator<Item = (&'a Made, &'a String)> {
    known.made.iter().filter(|made| made.is_verified_backup_of(database)).filter_map(|made| {
        match &made.location {
            Location::Copy(name) => Some((made, name)),
            Location::Directory | Location::Restored => None,
        }
    })
}

/// The verified backup that a rollout took.
fn backup_of<'a>(known: &'a Inventory, database: &DatabaseName, of: &Rollout) -> Option<&'a Made> {
    known.made.iter().find(|made| {
        made.is_verified_backup_of(database)
            && matches!(made.gone.holds, Leftover::Backup { rollout, .. } if rollout == of.id)
    })
}

/// Whether the rollout may have a copy that the log does not name, as 0.5.0 made them.
fn hides_copy(rollout: &Rollout, database: &DatabaseName) -> bool {
    rollout.plan.targets.databases.get(database).is_some_and(|spec| spec.backup_method.is_on_server())
        && !rollout.outputs.contains_key(&StepValue::BackupCopy.of(database))
}

/// It is needed until a newer dump exists, a clean-up has run, or its trial no longer counts.
fn remove_trial_dump(
    state: &State,
    known: &Inventory,
    database: &DatabaseName,
    now: LogTime,
) -> Option<BackupTask> {
    let newest = known.made.iter().rfind(|made| made.is_verified_backup_of(database));
    if newest.is_some_and(|made| matches!(made.location, Location::Copy(_))) {
        return None;
    }
    let has_dump = |rollout: &Rollout| {
        backup_of(known, database, rollout).is_some_and(|made| made.location == Location::Directory)
            && !hides_copy(rollout, database)
    };
    let last = state.history.iter().rfind(|rollout| rollout.plan.is_clean_up() || has_dump(rollout));
    let too_old = LogTime((now.0 - now.0 % HOUR).saturating_sub(FRESH.0));
    Some(BackupTask::RemoveTrialDump { before: last.map_or(too_old, |last| last.started.max(too_old)) })
}

/// No rollback goes back past the last backup that was begun. The member that began it drops what is older or unfinished.
fn drop_copies(
    state: &State,
    known: &Inventory,
    (database, spec): (&DatabaseName, &DatabaseSpec),
    me: &MemberName,
) -> Option<BackupTask> {
    let (rollout, phase) = state.history.iter().rev().find_map(|rollout| {
        let is_it = |step: &&Step| {
            matches!(&step.action, Action::Backup(backup) if backup.database == *database)
                && rollout.is_tried(step.id)
        };
        Some((rollout, rollout.phase(rollout.plan.steps.iter().rfind(is_it)?.id)?))
    })?;
    let (StepPhase::Done { member, token, .. } | StepPhase::Failed { member, token, .. }) = phase else {
        return None;
    };
    let is_verified = backup_of(known, database, rollout).is_some();
    if member != me
        || !matches!(spec.backup_method, BackupMethod::Auto | BackupMethod::Copy)
        || (is_verified && hides_copy(rollout, database))
    {
        return None;
    }
    let own = rollout.outputs.get(&StepValue::BackupCopy.of(database)).filter(|_| is_verified);
    let others = only_on_server(known, database).map(|(_, copy)| copy).filter(|copy| Some(*copy) != own);
    Some(BackupTask::DropCopies { up_to: *token, keep: others.chain(own).cloned().collect() })
}
