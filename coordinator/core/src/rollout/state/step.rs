//! How far a step is.

use crate::{
    ids::{Attempt, MemberName, Token},
    rollout::command::{BlockedReport, Verdict},
    time::LogTime,
};
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StepRecord {
    pub attempt: Attempt,
    pub phase: StepPhase,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum StepPhase {
    /// Not handed out.
    Pending,
    /// An agent has it.
    Assigned {
        member: MemberName,
        /// Fencing token.
        token: Token,
        at: LogTime,
        /// What keeps it from going on.
        blocked: Option<BlockedReport>,
    },
    /// Proven.
    Done {
        member: MemberName,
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
        member: MemberName,
        token: Token,
        at: LogTime,
        code: String,
        text: String,
        /// The state in which the database was found.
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
