//! How a rollout stands, in a word. Derived from [`Course`](super::Course) and [`Stop`](super::Stop), and never kept beside them.

use super::Decision;
use crate::{rollout::command::HaltCause, time::LogTime};
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Status {
    Running,
    /// A person stopped it at a step boundary.
    Paused(Decision),
    /// Something is wrong; drains and lockouts stay as they are.
    Halted {
        cause: HaltCause,
        since: LogTime,
    },
    /// Going back before the point of no return.
    Aborting,
    /// Going back after it.
    Restoring,
    /// Everybody has passed its health check at the target version.
    Completed {
        at: LogTime,
    },
    /// Every temporary change was reverted.
    Aborted {
        at: LogTime,
    },
    /// The old version serves again, on the restored set.
    Restored {
        at: LogTime,
    },
}

impl Status {
    pub fn word(&self) -> &'static str {
        super::names::RolloutState::from(self).as_str()
    }

    pub const fn is_final(&self) -> bool {
        match self {
            Status::Completed { .. } | Status::Aborted { .. } | Status::Restored { .. } => true,
            Status::Running
            | Status::Paused { .. }
            | Status::Halted { .. }
            | Status::Aborting
            | Status::Restoring => false,
        }
    }
}
