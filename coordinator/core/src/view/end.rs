//! When a command that follows a rollout returns, and with which result.

use super::{RolloutState, RolloutView, picture};
use crate::{rollout::Word, time::Millis};

/// After a failed migration the agents still determine what it did to the database. That is worth this wait, since
/// the operator's choices depend on it.
const SETTLE: Millis = Millis::from_secs(30);

/// A halt that ends by itself is followed for so long, which covers a reboot. An agent that is still away then needs an operator.
pub const PATIENCE: Millis = Millis::from_secs(600);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum End {
    Completed,
    /// As an operator has ordered.
    RolledBack,
    /// It has failed, and the policy has rolled it back.
    Failed,
    /// It does not go on without an operator.
    Halted,
}

impl RolloutView {
    /// None while it goes on, or can do so by itself.
    pub fn end(&self, now: u64) -> Option<End> {
        match self.state {
            RolloutState::Completed => Some(End::Completed),
            RolloutState::Aborted | RolloutState::Restored if self.automatic_rollback.is_some() => {
                Some(End::Failed)
            }
            RolloutState::Aborted | RolloutState::Restored => Some(End::RolledBack),
            RolloutState::Halted if !self.may_leave_halt(now) => Some(End::Halted),
            _ => None,
        }
    }

    fn may_leave_halt(&self, now: u64) -> bool {
        // Reasons that need an operator come first.
        let Some(first) = self.why.first() else { return false };
        let waited = Millis(now.abs_diff(first.since.0));
        self.why.iter().any(|why| why.code == Word::AutomaticRollback.as_str())
            || (self.continues && waited < PATIENCE)
            || (!picture::is_persons(first) && waited < SETTLE)
    }
}
