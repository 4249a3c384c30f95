//! What went wrong in a rollout. A retry overwrites the record of a step, so the report reads these.

use crate::{
    ids::{Attempt, MemberName, StepId},
    rollout::command::{CommandKind, HaltCause},
    time::LogTime,
};
use serde::{Deserialize, Serialize};

/// Halts and failed attempts, oldest first.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Incidents {
    pub halts: Vec<HaltRecord>,
    /// The attempts that an agent reported as failed, also those that were repeated without a halt.
    pub failed_attempts: Vec<FailedAttempt>,
}

impl Incidents {
    pub fn is_empty(&self) -> bool {
        self.halts.is_empty() && self.failed_attempts.is_empty()
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HaltRecord {
    pub cause: HaltCause,
    /// Where the step failed and its error text, if a step is the cause.
    pub error: Option<(MemberName, String)>,
    pub since: LogTime,
    /// None while it lasts.
    pub end: Option<HaltEnd>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HaltEnd {
    pub at: LogTime,
    pub command: CommandKind,
    /// Who gave it; none if the rollout continued by itself.
    pub by: Option<String>,
}

/// One failed attempt; also an entry of `failed_attempts` in `history --json`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailedAttempt {
    pub step: StepId,
    pub attempt: Attempt,
    pub member: MemberName,
    pub began: LogTime,
    pub ended: LogTime,
    pub code: String,
    pub text: String,
}
