//! The causes of rejections in today's words. Nothing that this module returns is stored, so it can be reworded freely.

pub use crate::rollout::stored::v1::Cause;
use crate::rollout::stored::v1::{joined, names};
use std::fmt;

impl fmt::Display for Cause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text = match self {
            Self::MigratesIn { database, rollout } => {
                &format!("it is migrating {database} in rollout {rollout}")
            }
            Self::MustRunStep { step, rollout } => &format!("it must run step {step} of rollout {rollout}"),
            Self::RotationAt { stage } => &format!("it is at stage {}", stage.as_str()),
            Self::RotationWaitsFor { stage, members } => {
                &format!("it is at stage {}, waiting for {}", stage.as_str(), joined(members, ", "))
            }
            Self::StageIncomplete { member, stage } => {
                &format!("{member} has not completed stage {} yet", stage.as_str())
            }
            Self::WrongHash => "its content does not match its hash",
            Self::NoRestoreSteps => "it has no steps to restore a backup",
            Self::AlreadyApplied => "it has already been applied",
            Self::NoClusterFile => "no cluster file has been applied",
            Self::ClusterFileChanged { now, then } => &format!(
                "it was made for version {then} of the cluster file, and the current version is {now}"
            ),
            Self::ExclusionsChanged { then, now } => {
                &format!("the excluded members have changed from {} to {}", names(then), names(now))
            }
            Self::Rejoined { member, incarnation } => {
                &format!("{member} has joined again since (incarnation {incarnation})")
            }
            Self::NotLeftBehind { step } => {
                &format!("step {step} removes something that no earlier rollout left behind")
            }
            Self::AmendedRolloutEnded => "the rollout that it amends has ended",
            Self::AmendsRollback | Self::RollingBack => "a rollback is in progress",
            Self::StepRunning { step } => &format!("step {step} is still running; wait for it to end"),
            Self::MemberStepRunning { step, kind, target } => {
                &format!("step {step} ({kind} {target}) is still running; wait for it to end")
            }
            Self::NotLockedOutOf { member, database } => {
                &format!("{member} is not locked out of {database} yet")
            }
            Self::RestoringWithOldAgents { database } => &format!(
                "{database} is being restored, and some agents are too old to change the plan meanwhile"
            ),
            Self::DoneStepChanged { step, kind, target } => {
                &format!("it changes step {step} ({kind} {target}), which is already done")
            }
            Self::OtherRoute { from, to } => {
                &format!("it upgrades from {from} to {to} with other versions or another strategy")
            }
            Self::MemberChanged { member } => &format!("{member} has changed since the plan was made"),
            Self::DatabaseChanged { database } => &format!("{database} now points to a different database"),
            Self::StepChanged { step, then, now } => {
                &format!("it changes the kind or order of step {step}: before ({then}), now ({now})")
            }
            Self::NotAnnounced { kind } => &format!("its agent does not support or allow {kind}"),
            Self::NotNamedMigrator => "the plan does not allow it to migrate",
            Self::Migrates => "it is the migrating node",
            Self::DoesNotMigrate => "it is not the migrating node",
            Self::Migrated => "it ran the migration that is being rolled back",
            Self::ManagesLockout => "it manages the lockout of this database",
            Self::BalancerUnused => "this rollout does not use it",
            Self::BelowFloor { left, floor } => {
                &format!("{left} would be left; going below {floor} requires an admin")
            }
            Self::MustBeLockedOut { database } => {
                &format!("it is migrating {database} and must be locked out first")
            }
            Self::NoOtherExecutor { target } => {
                &format!("no other agent can run the remaining steps for {target}")
            }
            Self::StoresNeededBackup { database } => {
                &format!("it stores the backup of {database}, which the rollback needs")
            }
            Self::StoresOnlyBackup { database } => &format!(
                "it stores the backup of {database}, so rollback would become impossible; this requires an admin"
            ),
            Self::MigrationNotStarted => "it has not started",
            Self::MigrationRunning => "it is still running",
            Self::MigrationDone => "it is complete; continue with `lockkeeper resume`",
            Self::StillMigrating { member } => &format!("{member} is still migrating it"),
            Self::NotLockedOut { member } => &format!("{member} is not locked out yet"),
            Self::NoRestoreStep => "the plan has no step to restore it",
            Self::NoSchemaVersion => "there is no schema version to verify a restore against",
            Self::StartedSinceBackup => "members have been started since the backup",
            Self::OperatorDecides => "the plan requires an operator's decision",
            Self::OtherHalt => "the rollout did not halt because of an unreachable migrating node",
            Self::MigratorNotLost => "the migrating node did not stop responding",
            Self::Restoring => "its backup is being restored",
            Self::MigratorsLost { count } => &format!("{count} migrating nodes in a row stopped responding"),
            Self::MayBeModified => "the database may have been modified",
            Self::SuccessorNotNamed { member } => &format!("the plan does not allow {member} to migrate"),
            Self::SuccessorManagesLockout { member } => {
                &format!("{member} is the only agent that can manage the lockout, so it cannot also migrate")
            }
            Self::NoUpgrade => "no upgrade is recorded",
            Self::MadeFinal { rollout } => &format!("clean-up {rollout} has made the last upgrade final"),
            plain => &plain.sentence(),
        };
        f.write_str(text)
    }
}
