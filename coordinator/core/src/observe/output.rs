//! What the command of an attempt has printed, as its host keeps it.

use crate::ids::{Attempt, RolloutId, StepId};
use serde::{Deserialize, Serialize};

/// Which output is wanted. Numbers only, so it cannot name another file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct OutputQuery {
    pub rollout: RolloutId,
    pub step: StepId,
    pub attempt: Attempt,
    pub offset: u64,
}

/// A part of it, with secrets masked.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct OutputPart {
    /// Standard output and error.
    pub text: String,
    pub next: u64,
    /// Whether that may be there already.
    pub more: bool,
}
