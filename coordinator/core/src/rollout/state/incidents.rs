//! What went wrong in a rollout. A retry overwrites the record of a step, so the report reads these. `apply` does not.

use crate::{
    ids::{Attempt, MemberName, StepId},
    rollout::command::{CommandKind, HaltCause},
    time::LogTime,
};
use serde::{Deserialize, Serialize};

/// Halts and failed attempts, oldest first.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Incidents {
    /// The halts.
    pub halts: Vec<HaltRecord>,
    /// The attempts that an agent reported as failed, also those that were repeated without a halt.
    pub failed_attempts: Vec<FailedAttempt>,
}

impl Incidents {
    /// Whether nothing is recorded.
    pub fn is_empty(&self) -> bool {
        self.halts.is_empty() && self.failed_attempts.is_empty()
    }
}

/// One halt.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HaltRecord {
    /// Why.
    pub cause: HaltCause,
    /// Where the step failed and its error text, if a step is the cause.
    pub error: Option<(MemberName, String)>,
    /// When it began.
    pub since: LogTime,
    /// None while it lasts.
    pub end: Option<HaltEnd>,
}

/// How a halt ended.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HaltEnd {
    /// When.
    pub at: LogTime,
    /// By which command.
    pub command: CommandKind,
    /// Who gave it; none if the rollout continued by itself.
    pub by: Option<String>,
}

/// One failed attempt; also an entry of `failed_attempts` in `history --json`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailedAttempt {
    /// Of which step.
    pub step: StepId,
    /// Its number.
    pub attempt: Attempt,
    /// Where it ran.
    pub member: MemberName,
    /// When it was assigned.
    pub began: LogTime,
    /// When it failed.
    pub ended: LogTime,
    /// The error code.
    pub code: String,
    /// The error text.
    pub text: String,
}
