//! The database that a restore has put aside, as a clean-up names it.

use lockkeeper_core::ids::{RolloutId, Token};

#[derive(Debug, Clone, Copy)]
pub struct FailedDatabase<'a> {
    /// The backup that took its place.
    pub set: &'a str,
    pub rollout: RolloutId,
    /// The token of that restore.
    pub token: Token,
}

/// Begins the comment of a failed database. One whose comment was changed is no longer ours to drop.
pub(crate) fn comment(rollout: RolloutId) -> String {
    format!("failed upgrade of rollout {rollout}, kept by lockkeeper")
}
