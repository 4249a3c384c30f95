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
    /// The holder.
    pub member: MemberName,
    /// Its token; carried by every step of the grant.
    pub token: Token,
    /// Since when.
    pub since: LogTime,
    /// Where it stands.
    pub state: GrantState,
    /// Whether its holder was lost while it was open.
    #[serde(default)]
    pub lost: bool,
    /// What the database was judged to be when it was closed, unless the upgrade was done.
    #[serde(default)]
    pub verdict: Option<Verdict>,
    /// How many grants before it were given by the plan's policy, without a person.
    #[serde(default)]
    pub regrants: u32,
    /// Whether the proven set takes the place of what it left before another grant follows.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub restore_first: bool,
}

/// Where a grant stands.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum GrantState {
    /// The holder may try.
    Open,
    /// It is being taken away; the holder's attempt is over or lost.
    Closing,
    /// The holder is proven out, or its upgrade is done and its first start stays in service.
    Closed,
}
