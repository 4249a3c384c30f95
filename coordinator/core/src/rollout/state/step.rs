//! How far a step is.

use crate::{
    ids::{Attempt, MemberName, Token},
    rollout::command::{BlockedReport, Verdict},
    time::LogTime,
};
use serde::{Deserialize, Serialize};

/// One step's progress.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StepRecord {
    /// Tries so far.
    pub attempt: Attempt,
    /// Where it stands.
    pub phase: StepPhase,
}

/// Where a step stands.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum StepPhase {
    /// Not handed out.
    Pending,
    /// An agent has it.
    Assigned {
        /// Who.
        member: MemberName,
        /// Fencing token.
        token: Token,
        /// When.
        at: LogTime,
        /// What keeps it from going on.
        blocked: Option<BlockedReport>,
    },
    /// Proven.
    Done {
        /// Who did it.
        member: MemberName,
        /// Under which token.
        token: Token,
        /// When it was assigned.
        began: LogTime,
        /// When its outcome was committed.
        ended: LogTime,
        /// What proves it.
        evidence: String,
        /// The real action's begin and end by the acting host's wall clock.
        action_ms: Option<(u64, u64)>,
    },
    /// Its last attempt failed.
    Failed {
        /// Who tried.
        member: MemberName,
        /// Under which token.
        token: Token,
        /// When.
        at: LogTime,
        /// Code.
        code: String,
        /// Text.
        text: String,
        /// What the database was judged to be.
        verdict: Option<Verdict>,
    },
    /// Nothing to give back.
    NotNeeded,
}

impl StepPhase {
    /// Whether later steps may rely on it.
    pub const fn is_settled(&self) -> bool {
        match self {
            StepPhase::Done { .. } | StepPhase::NotNeeded => true,
            StepPhase::Pending | StepPhase::Assigned { .. } | StepPhase::Failed { .. } => false,
        }
    }

    /// The word used in views.
    pub fn word(&self) -> &'static str {
        super::names::StepState::from(self).as_str()
    }
}
