//! What rollouts have left on hosts and database servers.
//!
//! It comes from the log alone: a rollout's record says what it made, where, and on whose host. No directory is listed, so nothing is
//! taken for a leftover that is none. This is part of what applying an entry means, so a change needs a feature of its own.

use super::{
    backup_jobs::DUMPED_FEATURE,
    loss::{Loss, loss},
    other_writes::OtherWrites,
    state::{Rollout, State, StepPhase},
};
use crate::{
    ids::{DatabaseName, MemberName},
    path::{join, lies_in},
    plan::{
        Action, ActionKind, Direction, StepValue,
        action::{CleanUp, DatabaseAction, Leftover},
    },
};
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// From this feature on the state has [`State::left`], failed databases and unfinished backups count, and a clean-up may follow any
/// outcome.
pub const LEFT_FEATURE: u32 = 9;

/// The oldest entries beyond this are forgotten: a hundred upgrades of fifty members without any clean-up.
const LEFT_KEPT: usize = 5_000;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Made {
    /// Who can remove it.
    pub member: MemberName,
    pub gone: CleanUp,
    /// Whether something newer has taken its place.
    pub old: bool,
    /// Of a backup: whether it was verified. Of a failed database: whether nobody else wrote to it during the lockout, which
    /// 0.4.0 did not check.
    pub verified: bool,
    /// Of a backup: where its rows are.
    #[serde(default, skip_serializing_if = "Location::is_directory")]
    pub location: Location,
}

impl Made {
    pub(super) fn is_verified_backup_of(&self, of: &DatabaseName) -> bool {
        self.verified && matches!(&self.gone.holds, Leftover::Backup { database, .. } if database == of)
    }

    /// Whether it is a failed database that may hold the only copy of somebody's writes.
    pub(super) fn may_hold_writes(&self) -> bool {
        matches!(self.gone.holds, Leftover::Database { user_writes, .. } if user_writes || !self.verified)
    }
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Location {
    /// In the directory for backups, or with the site's backup tool.
    #[default]
    Directory,
    /// Only in this database on the server.
    Copy(String),
    /// Nowhere: a rollback has made its copy the live database before that was dumped.
    Restored,
}

impl Location {
    fn is_directory(&self) -> bool {
        *self == Self::Directory
    }

    /// Whether a newer backup here makes up for an `older` one.
    pub(super) const fn replaces(&self, older: &Self) -> bool {
        matches!((self, older), (Self::Directory, _) | (_, Self::Restored) | (Self::Copy(_), Self::Copy(_)))
    }
}

/// All that is left, oldest first.
pub(super) struct Inventory {
    pub(super) made: Vec<Made>,
    /// Whether [`LEFT_FEATURE`] is enabled.
    pub(super) is_complete: bool,
    /// Whether [`DUMPED_FEATURE`] is.
    knows_copies: bool,
}

impl Inventory {
    pub(super) fn of(state: &State) -> Self {
        let (is_complete, knows_copies) = (state.floor() >= LEFT_FEATURE, state.floor() >= DUMPED_FEATURE);
        let mut known = Self { made: Vec::new(), is_complete, knows_copies };
        match &state.left {
            Some(left) => known.made.clone_from(left),
            None => state.history.iter().for_each(|rollout| known.learn(rollout)),
        }
        // Any executor can drop a database, also when the one that restored it has left the cluster.
        let plans = state.history.iter().rev().map(|rollout| &rollout.plan);
        let mut executors = plans.flat_map(|plan| &plan.policy.executors).filter_map(|(target, all)| {
            matches!(target, crate::plan::SharedTarget::Database(_)).then_some(all)
        });
        if let Some(heir) =
            executors.next().and_then(|all| all.iter().find(|one| state.nodes.contains_key(*one)))
        {
            for made in known.made.iter_mut().filter(|made| !state.nodes.contains_key(&made.member)) {
                if matches!(made.gone.holds, Leftover::Database { .. }) {
                    made.member = heir.clone();
                }
            }
        }
        known
    }

    /// Those that `may_go` and that somebody can remove. Never one in which something lies that stays.
    pub(super) fn removable(&self, state: &State, may_go: impl Fn(usize, &Made) -> bool) -> Vec<&Made> {
        let (going, staying): (Vec<_>, Vec<_>) =
            self.made.iter().enumerate().partition(|(at, made)| may_go(*at, made));
        let databases = state.config.iter().flat_map(|config| config.spec.databases.values());
        let mut needed: Vec<&String> =
            databases.flat_map(|spec| spec.instances.iter().chain([&spec.backups])).collect();
        needed.extend(staying.iter().map(|(_, made)| &made.gone.directory));
        let is_free = |made: &&Made| {
            state.nodes.contains_key(&made.member)
                && !needed.iter().any(|needed| lies_in(needed, &made.gone.directory))
        };
        going.into_iter().map(|(_, made)| made).filter(is_free).collect()
    }

    /// A rollout that was opened again for its rollback is learnt a second time.
    fn learn(&mut self, rollout: &Rollout) {
        for step in rollout.plan.every_step() {
            match (&step.action, rollout.phase(step.id)) {
                (Action::RestoreDatabase(restore), Some(StepPhase::Done { member, token, .. })) => {
                    let (set, database) = (restore.set.clone(), restore.database.clone());
                    let Some(spec) = rollout.plan.targets.databases.get(&database) else { continue };
                    let carried = rollout.carried(&database).unwrap_or_default();
                    if carried.unmodified {
                        continue;
                    }
                    // Later writes are applied to a second copy, so the backup's own stays.
                    if rollout.way() == Direction::Restore && carried.kept == 0 {
                        self.note_restored(restore);
                    }
                    if self.is_complete && spec.engine.capabilities().drops_failed_database {
                        let (name, user_writes) =
                            (format!("{}_failed_{set}", spec.name), may_hold_writes(rollout, &database));
                        let holds = Leftover::Database {
                            set,
                            database,
                            rollout: rollout.id,
                            token: *token,
                            user_writes,
                        };
                        self.add(member, name, holds);
                        if let Some(made) = self.made.last_mut() {
                            made.verified =
                                rollout.other_writes(&restore.database) == Some(OtherWrites::None);
                        }
                    }
                }
                (action, Some(StepPhase::Done { member, .. })) => self.learn_done(rollout, action, member),
                (Action::Backup(backup), Some(StepPhase::Failed { member, .. })) if self.is_complete => {
                    // It may have failed before or after the backup got its name.
                    self.add_backup(rollout, backup, member);
                    if let Some(backups) = backups_of(rollout, backup) {
                        let directory = join(backups, &format!(".{}.part", backup.set));
                        self.add(member, directory, Leftover::UnfinishedBackup { set: backup.set.clone() });
                    }
                }
                _ => {}
            }
        }
    }

    fn learn_done(&mut self, rollout: &Rollout, action: &Action, by: &MemberName) {
        match action {
            Action::StageRelease(stage) if !stage.source.is_empty() => {
                self.add(by, stage.directory.clone(), Leftover::Release { version: stage.version.clone() });
            }
            Action::CopyFiles(copy) if !copy.ahead => {
                for made in &mut self.made {
                    let Leftover::Files { set } = &made.gone.holds else { continue };
                    if made.gone.directory == copy.to && *set != copy.set {
                        // The new copy's host has set it aside under this name.
                        made.gone.directory = format!("{}.{set}", copy.to);
                        made.old = true;
                    }
                }
                self.add(by, copy.to.clone(), Leftover::Files { set: copy.set.clone() });
            }
            Action::Backup(backup) => self.add_backup(rollout, backup, by),
            Action::ProveBackup(proof) => {
                for made in &mut self.made {
                    if let Leftover::Backup { set, database, .. } = &made.gone.holds
                        && *database == proof.database
                    {
                        made.old = *set != proof.set;
                        made.verified |= !made.old;
                    }
                }
            }
            Action::CleanUp(gone) => self.forget(by, &gone.directory),
            _ => {}
        }
    }

    fn add_backup(&mut self, rollout: &Rollout, backup: &DatabaseAction, by: &MemberName) {
        let Some(backups) = backups_of(rollout, backup) else { return };
        let (set, database) = (backup.set.clone(), backup.database.clone());
        let directory = join(backups, &backup.set);
        let earlier = self.find(by, &directory).map(|made| made.location.clone());
        let copy = rollout.outputs.get(&StepValue::BackupCopy.of(&database));
        let copy = copy.filter(|copy| self.knows_copies && !copy.is_empty()).cloned().map(Location::Copy);
        self.add(by, directory, Leftover::Backup { set, database, rollout: rollout.id });
        // A failover may have made the verification pending again, but no migration began without one.
        if let Some(made) = self.made.last_mut() {
            made.verified = rollout.no_return().is_some();
            made.location = earlier.or(copy).unwrap_or_default();
        }
    }

    fn note_restored(&mut self, restore: &DatabaseAction) {
        for made in &mut self.made {
            if let (Leftover::Backup { set, .. }, Location::Copy(_)) = (&made.gone.holds, &made.location)
                && *set == restore.set
            {
                made.location = Location::Restored;
            }
        }
    }

    fn find(&mut self, by: &MemberName, directory: &str) -> Option<&mut Made> {
        self.made.iter_mut().find(|made| made.member == *by && made.gone.directory == directory)
    }

    fn add(&mut self, by: &MemberName, directory: String, holds: Leftover) {
        self.forget(by, &directory);
        self.made.push(Made {
            member: by.clone(),
            gone: CleanUp { directory, holds },
            old: false,
            verified: false,
            location: Location::Directory,
        });
    }

    fn forget(&mut self, by: &MemberName, directory: &str) {
        self.made.retain(|made| made.member != *by || made.gone.directory != directory);
    }

    fn keep_in(mut self, state: &mut State) {
        self.made.drain(..self.made.len().saturating_sub(LEFT_KEPT));
        state.left = Some(Arc::new(self.made));
    }
}

/// The executor's directory for this backup; none where the server keeps it.
fn backups_of<'a>(rollout: &'a Rollout, backup: &DatabaseAction) -> Option<&'a str> {
    let spec = rollout.plan.targets.databases.get(&backup.database)?;
    spec.engine.capabilities().backups_on_executor.then_some(&spec.backups)
}

/// Whether anybody but the migration may have written to the database that a restore has put aside.
fn may_hold_writes(rollout: &Rollout, database: &DatabaseName) -> bool {
    // A failover can lift the lockout, and the restore clears the record of that.
    let failed_over = rollout.databases.get(database).is_some_and(|history| history.failover.is_some());
    let mut unlocks = rollout.plan.steps.iter().filter(|step| step.action.kind() == ActionKind::Unlock);
    let none_counted = rollout.outputs.get(&StepValue::Loss.of(database)).is_some_and(|rows| rows == "0");
    failed_over
        || rollout.other_writes(database).is_some_and(|writes| writes != OtherWrites::None)
        || rollout.has_served()
        || rollout.carried(database).is_some_and(|carried| carried.kept > 0 || carried.loses_rows())
        || loss(rollout) != Loss::Rows(0)
        || (unlocks.any(|step| rollout.is_tried(step.id)) && !none_counted)
}

/// Notes what a rollout leaves, just before it enters the history.
pub(super) fn note_ended(state: &mut State, rollout: &Rollout) {
    let mut known = Inventory::of(state);
    if known.is_complete {
        known.learn(rollout);
        known.keep_in(state);
    }
}

pub(super) fn note_removed(state: &mut State, member: &MemberName, directory: &str) {
    let mut known = Inventory::of(state);
    known.forget(member, directory);
    known.keep_in(state);
}

/// Notes that a member has dumped the copy of the backup in `directory`.
pub(super) fn note_dumped(state: &mut State, member: &MemberName, directory: &str) {
    let mut known = Inventory::of(state);
    if let Some(made) = known.find(member, directory) {
        made.location = Location::Directory;
    }
    known.keep_in(state);
}
