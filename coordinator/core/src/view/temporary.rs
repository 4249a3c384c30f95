//! What a rollout holds for a time: the right to migrate, and changed settings.

use crate::{
    rollout::state::{Grant, GrantState, RevertState, TemporaryChange},
    view::{AttemptState, ChangeState},
};
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct GrantView {
    pub member: String,
    pub token: String,
    pub state: AttemptState,
    /// What an attempt that failed or was lost did to the database, once that is determined.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub verdict: Option<crate::rollout::command::Verdict>,
    pub since: u64,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangeView {
    pub key: String,
    /// The captured original value.
    pub captured: String,
    pub state: ChangeState,
    pub since: u64,
    /// The step that changed it.
    pub step: u32,
}

pub(super) fn grant(grant: &Grant) -> GrantView {
    let state = match grant.state {
        GrantState::Open => AttemptState::Open,
        GrantState::Closing => AttemptState::Closing,
        GrantState::Closed => AttemptState::Closed,
    };
    GrantView {
        member: grant.member.to_string(),
        token: grant.token.to_string(),
        state,
        since: grant.since.0,
        verdict: grant.verdict,
    }
}

pub(super) fn change_view(key: &str, change: &TemporaryChange) -> ChangeView {
    let state = match &change.state {
        RevertState::Intent | RevertState::ToRevert => ChangeState::ToRevert,
        RevertState::Restored { .. } => ChangeState::Restored,
        RevertState::Kept { .. } => ChangeState::Kept,
        RevertState::Accepted { .. } => ChangeState::Accepted,
    };
    ChangeView {
        key: key.to_owned(),
        captured: change.captured.clone(),
        state,
        since: change.since.0,
        step: change.step.0,
    }
}
