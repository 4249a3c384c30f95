//! The feature that an agent must know to apply a command.

use super::{
    automatic::Recourse,
    command::{Command, HaltCause},
};
use crate::plan::Plan;

impl Plan {
    /// The feature that `apply` demands of it. Frozen as release 0.2.0 had it; `stored::fields_feature` covers every field.
    pub fn feature(&self) -> u32 {
        let mut serial = self.steps.iter().filter_map(|step| step.serial.as_ref());
        // Older agents would drop these words, find another hash, and not begin what the others begin.
        if self.targets.balancers.values().any(|balancer| balancer.admit_at_once) {
            6
        } else if self.steps.iter().any(|step| step.ends_stay) {
            5
        } else if self.steps.iter().any(|step| step.action.is_copy_ahead())
            || serial.any(|serial| serial.together)
        {
            4
        } else if self.versions().any(|version| version.as_str().contains('_')) {
            // Older agents take no `_` in a version, so they could not read the plan.
            3
        } else {
            super::trust::FEATURE_BASE
        }
    }
}

impl Command {
    /// The feature an agent must know to apply it; see [`super::trust::FEATURE`]. Only a new kind of command gets a line here:
    /// fields are covered by `stored::fields_feature`, and those named below stay so that old entries apply as they did.
    pub fn feature(&self) -> u32 {
        match self {
            Command::Trust(command) => command.feature(),
            Command::AutoContinue { recourse: Recourse::Include(_), .. } => super::returning::RETURN_FEATURE,
            Command::Halt { cause: HaltCause::ReopenedByHand { .. }, .. } => {
                super::reopened::REOPENED_FEATURE
            }
            Command::AutoContinue { .. } | Command::Halt { cause: HaltCause::BackInService { .. }, .. } => {
                super::automatic::RECOVERY_FEATURE
            }
            Command::AutoRollback { .. }
            | Command::Apply { start_at: Some(_), .. }
            | Command::Halt {
                cause: HaltCause::OutageTooLong { .. } | HaltCause::ErrorsRose { .. }, ..
            } => super::automatic::UNATTENDED_FEATURE,
            Command::Apply { plan, skipped, .. } if !skipped.is_empty() => plan.feature().max(8),
            Command::Apply { plan, .. } => plan.feature(),
            Command::SetCluster { spec, .. } if spec.balancers.values().any(|b| b.admit_at_once) => 6,
            Command::SetCluster { spec, .. } if spec.databases.values().any(|d| d.trial_server.is_some()) => {
                6
            }
            Command::SetCluster { spec, .. }
                if spec.databases.values().any(|d| {
                    !d.backup_method.is_dump() || d.jobs.is_some() || !d.access.migration_accounts.is_empty()
                }) =>
            {
                4
            }
            Command::RollbackAccepting { .. } => crate::carry::CARRY_FEATURE,
            Command::AcceptSchema { .. } => crate::rollout::accepted::ACCEPT_FEATURE,
            Command::AutoReopen { .. } => super::after_completion::REOPEN_FEATURE,
            Command::Removed { .. } => super::left::LEFT_FEATURE,
            Command::Dumped { .. } => super::backup_jobs::DUMPED_FEATURE,
            Command::ExcludeBalancer { .. } => 4,
            Command::TrialEnded { .. } => 6,
            Command::ExcludeInstance { .. } | Command::DatabaseObserved { .. } => {
                super::replication::HISTORY_FEATURE
            }
            Command::Submit { .. } | Command::Withdraw { .. } => 8,
            Command::Cancel { .. } | Command::Rollback { .. } => super::rollback::ROLLBACK_FEATURE,
            Command::Halt { cause: HaltCause::MemberFailed { .. }, .. } => super::health::OBSERVED_FEATURE,
            Command::Approve { credential: Some(_), .. } => super::people::CREDENTIALS_FEATURE,
            Command::SetCluster { spec, .. }
                if spec.notify.iter().any(|notify| notify.to.is_for_reading()) =>
            {
                4
            }
            _ => super::trust::FEATURE_BASE,
        }
    }
}
