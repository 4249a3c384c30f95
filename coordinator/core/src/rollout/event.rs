//! Events in today's words. Nothing that this module returns is stored, so it can be reworded freely.

use super::{
    keeping::{AcceptedLoss, AcceptedLosses},
    loss::UNCOUNTED,
};
pub use crate::rollout::stored::v1::EventKind;
use crate::{
    plan::ChangeKey,
    rollout::stored::v1::joined,
    wording::{change, count, step_title},
};
use std::fmt;

impl EventKind {
    pub const fn is_detail(&self) -> bool {
        matches!(
            self,
            Self::Assigned { again: false, .. } | Self::ExecutorChosen { .. } | Self::Dropped { .. }
        )
    }

    /// The part of it that may quote a program's output.
    pub(crate) const fn quotation_mut(&mut self) -> Option<&mut String> {
        match self {
            Self::NotHealthyYet { text }
            | Self::Blocked { text, .. }
            | Self::Refuted { text, .. }
            | Self::RollbackDeclined { obstacle: text }
            | Self::Text(text) => Some(text),
            _ => None,
        }
    }
}

impl fmt::Display for EventKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&match self {
            Self::Amended { by, old, new, repeated } => {
                let repeating = list("; repeating step ", &joined(repeated, ", "));
                format!("{by} replaced plan {} with {}{repeating}", old.short(), new.short())
            }
            Self::Halted { code } => match code.as_str() {
                "upgrader-lost" => format!("HALT: the migrating node stopped responding ({code})"),
                "owed-differs" => format!("HALT: a reverted setting does not have its original value ({code})"),
                "twin-group" => format!("HALT: a clone of this cluster uses the same database ({code})"),
                _ => format!("HALT: {code}"),
            },
            Self::ExecutorChosen { member, target } => format!("{member} runs the steps for {target}"),
            Self::Elected { member, database, token } => {
                format!("{member} is chosen to migrate {database}, token {token}")
            }
            Self::Assigned { kind, target, member, token, again: false } => {
                format!("{} ({target}): assigned to {member}, token {token}", step_title(*kind))
            }
            Self::Assigned { kind, target, member, token, again: true } => format!(
                "{} ({target}): repeated by {member}, because it was re-enabled outside Lockkeeper; token {token}",
                step_title(*kind)
            ),
            Self::Dropped { member } => format!("{member} did not start the step; it can be assigned again"),
            Self::NotHealthyYet { text } => format!("health check has not passed yet: {text}"),
            Self::Done { kind, target } => format!("{} ({target}): done", step_title(*kind)),
            Self::Failed { kind, target, code } => format!("{} ({target}) failed: {code}", step_title(*kind)),
            Self::Refuted { code, text } => format!("a completed step now counts as failed: {code}: {text}"),
            Self::ChangeRecorded { key } => format!("temporary change: {}", change(&key.0)),
            Self::ChangeAccepted { by, key, reason } => {
                format!("{by} accepted that {} is not reverted: {reason}", change(&key.0))
            }
            Self::RestoreOrdered { by, reason, accept_loss: Some(UNCOUNTED) } => {
                format!("restore by {by}: {reason}; accepted losing all writes since the backup")
            }
            Self::RestoreOrdered { by, reason, accept_loss: Some(rows) } => {
                format!("restore by {by}: {reason}; accepted losing {} written since the backup", count(*rows, "row"))
            }
            Self::LossAccepted { by, reason, accepted } => {
                format!("{by} accepted losing {}: {reason}", losses(accepted))
            }
            Self::TakenOver { database, by, to, restore_first, reason } => {
                let on = list(" on ", &joined(to, ""));
                let first = if *restore_first { ", restoring the backup first" } else { "" };
                format!("{by} restarted the migration of {database}{on}{first}: {reason}")
            }
            Self::ConfirmedComplete { database, by, reason } => {
                format!("{by} confirmed that the migration of {database} is complete: {reason}")
            }
            Self::MemberExcluded { member, by, reason, changes } => {
                format!("{member} is excluded by {by}: {reason}{}", left_for(by, changes))
            }
            Self::BalancerExcluded { balancer, by, reason, changes } => {
                format!("balancer {balancer} is excluded by {by}: {reason}{}", left_for(by, changes))
            }
            Self::ExcludedMemberStopped { member, evidence } => {
                format!("the application of excluded member {member} is stopped: {evidence}")
            }
            Self::AddressPermitted { address, by, reason } => {
                format!("{by} allowed terminating sessions from {address}: {reason}")
            }
            Self::MigratingAgain { database } => format!("migrating {database} again (policy.on_upgrader_loss)"),
            Self::RestoringToMigrateAgain { database } => format!(
                "{database} counts as modified: restoring the backup, then migrating again (policy.on_upgrader_loss)"
            ),
            plain => plain.sentence(),
        })
    }
}

/// What may be lost, such as `changes to tags in main`.
pub(crate) fn losses(accepted: &AcceptedLosses) -> String {
    let each = accepted.iter().map(|(database, loss)| match loss {
        AcceptedLoss::All => format!("all writes to {database} since the backup"),
        AcceptedLoss::Tables(tables) => {
            format!("changes to {} in {database}", joined(tables, ", ").replace(char::is_control, "?"))
        }
    });
    joined(each, " and ")
}

fn left_for(by: &str, changes: &[ChangeKey]) -> String {
    list(&format!("; left for {by} to revert: "), &joined(changes, " "))
}

/// Items with their introduction, or nothing if there are none.
fn list(introduction: &str, items: &str) -> String {
    if items.is_empty() { String::new() } else { format!("{introduction}{items}") }
}
