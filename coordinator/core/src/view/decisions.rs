//! Who turned a rollout back, and who accepted a loss. Neither need be the person who started it.

use crate::rollout::{
    Course, EventKind, Rollout,
    event::losses,
    loss::UNCOUNTED,
    state::{Decision, Event, Restore},
};
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TurnView {
    pub by: String,
    pub reason: String,
    /// When, log time.
    pub at: u64,
    /// False for an abort, which reverts only preparations, or leaves members upgraded.
    pub is_rollback: bool,
}

impl TurnView {
    pub(super) fn of(rollout: &Rollout) -> Option<Self> {
        match &rollout.course {
            Course::Forward { .. } => None,
            Course::Undo(Decision { by, reason, since })
            | Course::Restore { decision: Restore { by, reason, since, .. }, .. } => Some(Self {
                by: by.clone(),
                reason: reason.clone(),
                at: since.0,
                is_rollback: rollout.is_rollback(),
            }),
        }
    }

    pub const fn word(&self) -> &'static str {
        if self.is_rollback { "rollback" } else { "abort" }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AcceptanceView {
    pub by: String,
    pub reason: String,
    /// When, log time.
    pub at: u64,
    /// What may be lost, for people.
    pub loss: String,
}

/// Each loss that somebody has accepted for the restore `decision`, oldest first.
pub(super) fn acceptances(rollout: &Rollout, decision: &Restore) -> Vec<AcceptanceView> {
    let acceptance = |event: &Event| {
        let (by, reason, loss) = match &event.kind {
            EventKind::LossAccepted { by, reason, accepted } => (&**by, &**reason, losses(accepted)),
            other => match other.accepted_rows()? {
                (by, reason, UNCOUNTED) => (by, reason, "all writes since the backup".to_owned()),
                (by, reason, rows) => (by, reason, format!("up to {}", crate::wording::count(rows, "row"))),
            },
        };
        Some(AcceptanceView { by: by.to_owned(), reason: reason.to_owned(), at: event.time.0, loss })
    };
    rollout.events.iter().filter(|event| event.time >= decision.since).filter_map(acceptance).collect()
}
