//! The kinds of action, each with its properties and preconditions. A variant of [`Action`] without an entry does not compile.

use super::{
    Action,
    limits::{HOUR, MINUTE, of},
    precondition::{
        Precondition::{self, Balancer, Database, OnlyMembersWrite, PoolerReset},
        command, directory, health_check, migration, service, setting, stage, switch,
    },
    properties::{AfterRecovery, Fencing, Performer, PlacedBy, Properties},
};
use serde::{Deserialize, Serialize};

macro_rules! kinds {
    ($($kind:ident($step:pat) = $word:literal {
        by: $by:ident, placed_by: $placed:ident, after_recovery: $recovery:ident, fencing: $fencing:ident,
        repeatable: $repeatable:literal, limits: $limits:expr, needs: $needs:expr,
    })*) => {
        /// The kinds of action, without their details. An agent announces the ones it can do.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
        pub enum ActionKind { $(#[serde(rename = $word)] $kind,)* }

        impl ActionKind {
            pub const ALL: [ActionKind; [$($word),*].len()] = [$(ActionKind::$kind),*];

            /// The word used in profiles, plans, logs and metrics.
            pub const fn as_str(self) -> &'static str {
                match self { $(ActionKind::$kind => $word,)* }
            }

            pub const fn properties(self) -> Properties {
                match self {
                    $(ActionKind::$kind => Properties {
                        by: Performer::$by,
                        placed_by: PlacedBy::$placed,
                        after_recovery: AfterRecovery::$recovery,
                        fencing: Fencing::$fencing,
                        repeatable: $repeatable,
                        limits: $limits,
                    },)*
                }
            }
        }

        impl Action {
            pub const fn kind(&self) -> ActionKind {
                match self { $(Action::$kind(_) => ActionKind::$kind,)* }
            }

            pub fn preconditions(&self) -> Vec<Precondition> {
                match self { $(Action::$kind($step) => $needs,)* }
            }
        }
    };
}

// New kinds go to the end: stored sets of kinds are in this order.
kinds! {
    StageRelease(step) = "stage-release" {
        by: Member, placed_by: Profile, after_recovery: IfHostLost, fencing: Unseen, repeatable: true,
        // Copies and hashes some GiB over a slow disk.
        limits: of(5 * MINUTE, HOUR, 40_000),
        needs: stage(step),
    }
    SwitchRelease(step) = "switch-release" {
        by: Member, placed_by: Profile, after_recovery: IfHostLost, fencing: Unseen, repeatable: true,
        // One rename.
        limits: of(10, MINUTE, 100),
        needs: switch(step),
    }
    Drain(step) = "drain" {
        by: Server, placed_by: Profile, after_recovery: WhileInForce, fencing: Required, repeatable: true,
        // The planner adds the drain's own wait.
        limits: of(30, MINUTE, 1_000),
        needs: vec![Balancer(step.balancer.clone())],
    }
    Admit(step) = "admit" {
        by: Server, placed_by: Profile, after_recovery: Never, fencing: Required, repeatable: true,
        // Waits until the balancer's own checks pass twice.
        limits: of(30, 5 * MINUTE, 2_000),
        needs: vec![Balancer(step.balancer.clone())],
    }
    StopService(step) = "stop-service" {
        by: Member, placed_by: Profile, after_recovery: WhileInForce, fencing: Unseen, repeatable: true,
        limits: of(MINUTE, 10 * MINUTE, 6_000),
        needs: service(step, false),
    }
    StartService(step) = "start-service" {
        by: Member, placed_by: Profile, after_recovery: IfHostLost, fencing: Checked, repeatable: true,
        limits: of(MINUTE, 10 * MINUTE, 2_000),
        needs: service(step, true),
    }
    ProveNoWriters(step) = "prove-no-writers" {
        by: Shared, placed_by: Profile, after_recovery: BeforeNoReturn, fencing: Required, repeatable: true,
        // An unknown client's session waits for a person, who needs time to find out who it is.
        limits: of(MINUTE, HOUR, 1_000),
        needs: vec![Database(step.database.clone()), OnlyMembersWrite(step.database.clone())],
    }
    Backup(step) = "backup" {
        by: Shared, placed_by: Profile, after_recovery: IfBackupLost, fencing: Required, repeatable: true,
        // A dump of a large database; a stalled one is noticed by the soft limit.
        limits: of(30 * MINUTE, 12 * HOUR, 5_000),
        needs: vec![Database(step.database.clone())],
    }
    ProveBackup(step) = "prove-backup" {
        by: Shared, placed_by: Profile, after_recovery: IfBackupLost, fencing: Required, repeatable: true,
        // A restore takes three times the dump.
        limits: of(HOUR, 24 * HOUR, 10_000),
        needs: vec![Database(step.database.clone())],
    }
    LockOut(step) = "shut-door" {
        by: Shared, placed_by: Profile, after_recovery: WhileInForce, fencing: Required, repeatable: true,
        // Killing sessions takes under a second; the margin is for a busy server.
        limits: of(30, 5 * MINUTE, 1_000),
        needs: vec![Database(step.database.clone())],
    }
    CreateLogin(_) = "mint-credential" {
        by: Migrator, placed_by: Planner, after_recovery: Never, fencing: Unseen, repeatable: true,
        limits: of(10, MINUTE, 200),
        needs: Vec::new(),
    }
    AdmitMigration(step) = "admit-holder" {
        by: BesideMigrator, placed_by: Planner, after_recovery: Never, fencing: Required, repeatable: true,
        limits: of(10, MINUTE, 200),
        needs: vec![Database(step.database.clone())],
    }
    UpgradeDatabase(step) = "upgrade-database" {
        by: Migrator, placed_by: Profile, after_recovery: Never, fencing: Attempted, repeatable: false,
        // Ending a vendor's migration half-way does more harm than waiting; a day is beyond any window.
        limits: of(30 * MINUTE, 24 * HOUR, 60_000),
        needs: migration(step),
    }
    CloseGrant(step) = "close-grant" {
        by: BesideMigrator, placed_by: Planner, after_recovery: Never, fencing: Required, repeatable: true,
        // Killing sessions takes under a second; the margin is for a busy server.
        limits: of(30, 5 * MINUTE, 1_000),
        needs: vec![Database(step.database.clone())],
    }
    Unlock(step) = "open-door" {
        by: Shared, placed_by: Profile, after_recovery: Never, fencing: Required, repeatable: true,
        // Killing sessions takes under a second; the margin is for a busy server.
        limits: of(30, 5 * MINUTE, 1_000),
        needs: vec![Database(step.database.clone()), PoolerReset(step.database.clone())],
    }
    Prove(step) = "prove" {
        by: Member, placed_by: Profile, after_recovery: IfHostLost, fencing: Unseen, repeatable: true,
        limits: of(2 * MINUTE, 5 * MINUTE, 5_000),
        needs: health_check(step),
    }
    Run(step) = "run" {
        by: MemberOrShared, placed_by: Profile, after_recovery: Never, fencing: Checked, repeatable: true,
        limits: of(5 * MINUTE, HOUR, 30_000),
        needs: command(&step.command),
    }
    RestoreDatabase(step) = "restore-database" {
        by: Shared, placed_by: Planner, after_recovery: Never, fencing: Required, repeatable: true,
        // The same restore once more, and a swap of names.
        limits: of(HOUR, 24 * HOUR, 10_000),
        needs: vec![Database(step.database.clone())],
    }
    CheckSchema(step) = "judge-schema" {
        by: Shared, placed_by: Planner, after_recovery: Always, fencing: Unseen, repeatable: true,
        // One query.
        limits: of(10, MINUTE, 200),
        needs: vec![Database(step.database.clone())],
    }
    MaintenanceOn(step) = "maintenance-on" {
        by: Shared, placed_by: Planner, after_recovery: WhileInForce, fencing: Required, repeatable: true,
        // Waits until the balancer's own checks of it pass.
        limits: of(30, 5 * MINUTE, 1_000),
        needs: vec![Balancer(step.balancer.clone())],
    }
    MaintenanceOff(step) = "maintenance-off" {
        by: Shared, placed_by: Planner, after_recovery: Never, fencing: Required, repeatable: true,
        limits: of(10, MINUTE, 200),
        needs: vec![Balancer(step.balancer.clone())],
    }
    CopyFiles(step) = "copy-files" {
        by: Shared, placed_by: Profile, after_recovery: Never, fencing: Required, repeatable: true,
        // The files of years, over a network, read three times.
        limits: of(HOUR, 24 * HOUR, 60_000),
        needs: directory(&step.from),
    }
    ChangeSetting(step) = "change-setting" {
        by: MemberOrShared, placed_by: Profile, after_recovery: WhileInForce, fencing: Checked, repeatable: true,
        // Replication runs dry before it is off, and that may take its time.
        limits: of(5 * MINUTE, 2 * HOUR, 2_000),
        needs: setting(step),
    }
    RestoreSetting(step) = "restore-setting" {
        by: MemberOrShared, placed_by: Profile, after_recovery: Never, fencing: Checked, repeatable: true,
        // Replication runs dry before it is off, and that may take its time.
        limits: of(5 * MINUTE, 2 * HOUR, 2_000),
        needs: setting(step),
    }
    KeepSetting(_) = "keep-setting" {
        by: MemberOrShared, placed_by: Profile, after_recovery: Never, fencing: Checked, repeatable: true,
        // Nothing is done.
        limits: of(10, MINUTE, 100),
        needs: Vec::new(),
    }
    CleanUp(_) = "clean-up" {
        by: Member, placed_by: Planner, after_recovery: Never, fencing: Unseen, repeatable: true,
        // The files of years, over a network.
        limits: of(HOUR, 24 * HOUR, 10_000),
        needs: Vec::new(),
    }
    WaitForJobs(step) = "wait-for-jobs" {
        by: Member, placed_by: Planner, after_recovery: Never, fencing: Unseen, repeatable: true,
        // The planner adds the wait itself.
        limits: of(MINUTE, 10 * MINUTE, 500),
        needs: step.jobs.iter().flat_map(|jobs| jobs.commands()).flat_map(command).collect(),
    }
}

impl ActionKind {
    /// The kind that an agent's policy must allow for it. Waiting for jobs is a part of the stop.
    pub const fn allowed_as(self) -> Self {
        if matches!(self, Self::WaitForJobs) { Self::StopService } else { self }
    }

    /// The kinds that policies name and agents announce. Every release can read those.
    pub fn in_policies() -> impl Iterator<Item = Self> {
        Self::ALL.into_iter().filter(|kind| kind.allowed_as() == *kind)
    }

    pub const fn is_about_setting(self) -> bool {
        matches!(self, ActionKind::ChangeSetting | ActionKind::RestoreSetting | ActionKind::KeepSetting)
    }
}

impl std::fmt::Display for ActionKind {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.pad(self.as_str())
    }
}
