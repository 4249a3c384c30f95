//! Settings that were changed and are reverted.

use crate::{ids::StepId, time::LogTime};
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TemporaryChange {
    /// The value before the first change.
    pub captured: String,
    pub step: StepId,
    pub since: LogTime,
    pub state: RevertState,
}

impl TemporaryChange {
    /// Of a balancer's server: somebody had taken it out before, so it is left like that and gets no users.
    pub fn was_out(&self) -> bool {
        was_out(&self.captured)
    }
}

/// The same by the captured text alone, which is all that a view has.
pub fn was_out(captured: &str) -> bool {
    ["drain", "maint"].contains(&captured)
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum RevertState {
    /// About to be changed, or changed.
    Intent,
    /// Changed for certain.
    #[serde(rename = "owed")]
    ToRevert,
    /// Reverted and read back.
    Restored { at: LogTime },
    /// It stays changed, as the plan has it.
    Kept { at: LogTime },
    /// A named person answers for it.
    Accepted { by: String, reason: String },
}

impl RevertState {
    /// Whether it still must be reverted.
    pub const fn is_open(&self) -> bool {
        match self {
            RevertState::Intent | RevertState::ToRevert => true,
            RevertState::Restored { .. } | RevertState::Kept { .. } | RevertState::Accepted { .. } => false,
        }
    }
}
