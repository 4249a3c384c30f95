//! Which command is possible in which state of the rollout: one exhaustive table.

use crate::rollout::{
    command::CommandKind,
    rejection::Rejection,
    state::{Rollout, Status},
};

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, strum::VariantArray)]
pub enum StatusKind {
    Running,
    Paused,
    Halted,
    Aborting,
    Restoring,
}

impl StatusKind {
    /// The kind of a status. Final ones are never active: `finish` moves such a rollout to the history.
    pub const fn of(status: &Status) -> Self {
        match status {
            Status::Running | Status::Completed { .. } | Status::Aborted { .. } | Status::Restored { .. } => {
                StatusKind::Running
            }
            Status::Paused { .. } => StatusKind::Paused,
            Status::Halted { .. } => StatusKind::Halted,
            Status::Aborting => StatusKind::Aborting,
            Status::Restoring => StatusKind::Restoring,
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Legality {
    /// Looked at further.
    Possible,
    NeedsRollout,
    NeedsNone,
    WrongState,
}

/// The table. Without a rollout `status` is none.
pub const fn legality(status: Option<StatusKind>, command: CommandKind) -> Legality {
    use CommandKind as C;
    use Legality::{NeedsNone, NeedsRollout, Possible, WrongState};
    use StatusKind as S;
    match (command, status) {
        (C::Init | C::Enrol | C::TokenCreate | C::Announce | C::Approve | C::Submit | C::Withdraw, _) => {
            Possible
        }
        (C::Recover | C::GuardOpened | C::Notified | C::Exclude | C::LateStop | C::TrialEnded, _) => Possible,
        (C::LinkIssue | C::CredentialRevoke | C::RenewalPermit | C::Removed | C::Dumped, _) => Possible,
        (C::SetCluster | C::Include | C::AcceptSchema, None) => Possible,
        // What the file says of the same members may be corrected for an amended plan.
        (C::SetCluster, Some(S::Paused | S::Halted)) => Possible,
        // Whoever comes back needs an upgrade of its own, which the plan that goes on without it does not hold.
        (C::SetCluster | C::Include | C::AcceptSchema, Some(_)) => NeedsNone,
        (
            C::OperatorIssue
            | C::OperatorRevoke
            | C::MemberRemove
            | C::MemberGone
            | C::AddVoter
            | C::Certificate
            | C::CaRotate
            | C::CaAdvance
            | C::CaFinish,
            _,
        ) => Possible,
        // Plans rest on what agents can do, so the floor stands still while one is carried out.
        (C::RaiseFloor, None) => Possible,
        (C::RaiseFloor, Some(_)) => NeedsNone,
        (C::AutoReopen, None) => Possible,
        (C::AutoReopen, Some(_)) => NeedsNone,
        // A second `apply` is looked at further: the same plan attaches, another is told which one runs.
        (C::Apply | C::Rollback, _) | (C::Restore, None) => Possible,
        (_, None) => NeedsRollout,
        // Settling and giving account is possible in every state, and so is tightening the lockout.
        (
            C::Outcome
            | C::ReportBlocked
            | C::AcceptChange
            | C::RecordChange
            | C::SetExecutor
            | C::Assign
            | C::PermitAddress
            | C::Cancel
            | C::ExcludeBalancer
            | C::ExcludeInstance
            | C::DatabaseObserved,
            Some(_),
        ) => Possible,
        (C::Elect, Some(S::Running)) => Possible,
        (C::Elect, Some(S::Paused | S::Halted | S::Aborting | S::Restoring)) => WrongState,
        (C::Pause, Some(S::Running)) => Possible,
        (C::Pause, Some(S::Paused | S::Halted | S::Aborting | S::Restoring)) => WrongState,
        // It gives up a rollback that waits for consent.
        (C::Resume, Some(S::Paused | S::Halted | S::Restoring)) => Possible,
        (C::Resume, Some(S::Running | S::Aborting)) => WrongState,
        (C::Abort, Some(S::Running | S::Paused | S::Halted)) => Possible,
        (C::Abort, Some(S::Aborting | S::Restoring)) => WrongState,
        (C::Retry, Some(S::Running | S::Paused | S::Halted)) => Possible,
        (C::Retry, Some(S::Aborting | S::Restoring)) => WrongState,
        // Halting twice keeps the first cause, but a second lost migrating node is still locked out.
        (C::Halt, Some(_)) => Possible,
        (C::Finish, Some(S::Running | S::Aborting | S::Restoring)) => Possible,
        (C::Finish, Some(S::Paused | S::Halted)) => WrongState,
        // Before the next migration attempt begins, a person may still name another successor.
        (C::Takeover, Some(S::Running | S::Paused | S::Halted)) => Possible,
        (C::Takeover, Some(S::Aborting | S::Restoring)) => WrongState,
        (C::Regrant | C::AutoRollback, Some(S::Halted)) => Possible,
        (C::Regrant | C::AutoRollback, Some(S::Running | S::Paused | S::Aborting | S::Restoring)) => {
            WrongState
        }
        (C::AutoContinue, Some(S::Running | S::Halted | S::Aborting | S::Restoring)) => Possible,
        (C::AutoContinue, Some(S::Paused)) => WrongState,
        // Saying it again while it restores is how a counted loss is accepted.
        (C::Restore, Some(S::Paused | S::Halted | S::Restoring)) => Possible,
        (C::Restore, Some(S::Running | S::Aborting)) => WrongState,
    }
}

pub(super) fn check(
    status: Option<StatusKind>,
    command: CommandKind,
    rollout: Option<&Rollout>,
) -> Result<(), Rejection> {
    match (legality(status, command), rollout) {
        (Legality::Possible, _) => Ok(()),
        (Legality::NeedsNone, Some(rollout)) => Err(Rejection::DuringRollout(rollout.id)),
        (Legality::WrongState, Some(rollout)) => {
            Err(Rejection::WrongState { status: rollout.status().word().to_owned() })
        }
        (Legality::NeedsRollout | Legality::NeedsNone | Legality::WrongState, _) => Err(Rejection::NoRollout),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fmt::Write;
    use strum::VariantArray as _;

    /// The whole table as text, so that a changed edge shows in review.
    #[test]
    fn the_table_prints_itself() {
        let mut text = format!("{:<18}{:<10}", "command", "none");
        for status in StatusKind::VARIANTS {
            write!(text, "{:<10}", format!("{status:?}")).unwrap();
        }
        for command in CommandKind::VARIANTS.iter().copied() {
            write!(text, "\n{:<18}", format!("{command:?}")).unwrap();
            for status in std::iter::once(None).chain(StatusKind::VARIANTS.iter().copied().map(Some)) {
                let word = match legality(status, command) {
                    Legality::Possible => "yes",
                    Legality::NeedsRollout => "-",
                    Legality::NeedsNone => "busy",
                    Legality::WrongState => "no",
                };
                write!(text, "{word:<10}").unwrap();
            }
        }
        let text = text.lines().map(str::trim_end).collect::<Vec<_>>().join("\n");
        insta::assert_snapshot!("legality", text);
    }
}
