//! Settings that were changed and are given back.

use crate::{ids::StepId, time::LogTime};
use serde::{Deserialize, Serialize};

/// One setting that was changed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TemporaryChange {
    /// The value before the first change.
    pub captured: String,
    /// The step that changed it.
    pub step: StepId,
    pub since: LogTime,
    pub state: RevertState,
}

impl TemporaryChange {
    /// Of a balancer's server: somebody had taken it out before, so it is given back like that and gets no users.
    pub fn was_out(&self) -> bool {
        was_out(&self.captured)
    }
}

/// The same by the captured text alone, which is all that a view has.
pub fn was_out(captured: &str) -> bool {
    ["drain", "maint"].contains(&captured)
}

/// Whether a temporary change has been reverted.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum RevertState {
    /// About to be changed, or changed.
    Intent,
    /// Changed for certain.
    #[serde(rename = "owed")]
    ToRevert,
    /// Given back and read back.
    Restored { at: LogTime },
    /// It stays changed, as the plan has it.
    Kept { at: LogTime },
    /// A named person answers for it.
    Accepted { by: String, reason: String },
}

impl RevertState {
    /// Whether it still must be given back.
    pub const fn is_open(&self) -> bool {
        match self {
            RevertState::Intent | RevertState::ToRevert => true,
            RevertState::Restored { .. } | RevertState::Kept { .. } | RevertState::Accepted { .. } => false,
        }
    }
}
