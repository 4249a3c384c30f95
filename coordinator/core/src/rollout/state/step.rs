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
        token: Token,
        at: LogTime,
        /// What keeps it from going on.
        blocked: Option<BlockedReport>,
    },
    Done {
        member: MemberName,
        token: Token,
        began: LogTime,
        ended: LogTime,
        evidence: String,
        /// The real action's begin and end by the acting host's wall clock.
        action_ms: Option<(u64, u64)>,
    },
    Failed {
        member: MemberName,
        token: Token,
        at: LogTime,
        code: String,
        text: String,
        /// The state in which the database was found.
        verdict: Option<Verdict>,
    },
    /// Nothing to revert.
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

    pub fn word(&self) -> &'static str {
        super::names::StepState::from(self).as_str()
    }
}
