//! Who may upgrade a database.

use crate::{
    ids::{MemberName, Token},
    rollout::command::Verdict,
    time::LogTime,
};
use serde::{Deserialize, Serialize};

/// The right of one member to make one attempt at upgrading one database.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Grant {
    pub member: MemberName,
    /// Its token; carried by every step of the migration attempt.
    pub token: Token,
    pub since: LogTime,
    pub state: GrantState,
    /// Whether its node was lost while it was open.
    #[serde(default)]
    pub lost: bool,
    /// The state in which the database was found when the attempt was closed, unless the migration was done.
    #[serde(default)]
    pub verdict: Option<Verdict>,
    /// How many migration attempts before it were started by the plan's policy, without a person.
    #[serde(default)]
    pub regrants: u32,
    /// Whether the verified backup takes the place of what it left before another migration attempt
    /// follows.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub restore_first: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum GrantState {
    Open,
    /// Its access is being revoked; the migration is over or its node is lost.
    Closing,
    /// The node is verified to be locked out, or its migration is done and its first start stays in service.
    Closed,
}
