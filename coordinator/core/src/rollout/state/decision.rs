//! What people decided about a rollout, as it is remembered.

use crate::time::LogTime;
use serde::{Deserialize, Serialize};

/// A committed decision to stop at a step's boundary, or to go back.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Decision {
    pub by: String,
    pub reason: String,
    pub since: LogTime,
}

/// A committed decision to restore the whole set.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Restore {
    pub by: String,
    pub reason: String,
    pub since: LogTime,
    /// Rows written by the new version that may be lost, as a person accepted them; `u64::MAX`: however many, because
    /// they cannot be counted.
    pub accept_loss: Option<u64>,
}
