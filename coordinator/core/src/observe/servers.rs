//! What `check` and `doctor` learn of a database's servers outside of a rollout.

use super::Replication;
use crate::ids::{ClusterId, Token};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServerFacts {
    /// Primary and standbys; none where the engine does not tell.
    pub replication: Option<Replication>,
    /// The lockouts that the primary's fencing table lists as active.
    pub lockouts: Vec<LockoutFacts>,
    /// For how long the primary has been running.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub uptime: Option<crate::time::Millis>,
}

/// A lockout, and shell commands with which a person ends it. Lockkeeper never runs them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LockoutFacts {
    pub group: ClusterId,
    /// The token of the lockout, or of the last restore under it.
    pub token: Token,
    /// The last migration attempt whose end the primary has.
    pub ended: Option<Token>,
    /// The temporary logins of attempts that are not closed, each with the command that removes it.
    pub logins: BTreeMap<String, String>,
    pub unlock: String,
}
