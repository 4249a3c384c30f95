//! A replicated database as its servers describe it at one moment.

use crate::ids::Token;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// The primary, its log, and who follows it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Replication {
    pub primary: String,
    /// Rises with every change of primary; 0 where the engine has no such number.
    pub timeline: u64,
    /// The end of the primary's log; bytes on PostgreSQL.
    pub position: u64,
    /// All other servers, listed or discovered.
    pub standbys: Vec<Standby>,
    /// What the primary's fencing table holds of this group.
    pub fence: Fence,
}

/// A server that follows the primary, or is expected to.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Standby {
    /// Its address if the cluster file lists it, else what the primary calls it.
    pub name: String,
    /// Its other names.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub aliases: BTreeSet<String>,
    /// How much of the primary's log it has stored; none if it is not connected.
    pub position: Option<u64>,
    /// Whether it could become the primary without the rest of the log.
    pub promotable: bool,
}

impl Standby {
    pub fn names(&self) -> impl Iterator<Item = &String> {
        std::iter::once(&self.name).chain(&self.aliases)
    }

    pub fn is_called(&self, name: &str) -> bool {
        self.names().any(|own| own == name)
    }
}

/// The fencing table is replicated in order with the data. So a row that a server has proves that it has all that came before.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fence {
    /// The token of the last lockout, restore or unlock.
    #[serde(rename = "door")]
    pub lockout: Option<Token>,
    pub locked: bool,
    /// The last migration attempt.
    pub attempt: Option<Token>,
    /// The last one whose closing has begun.
    pub ended: Option<Token>,
    /// Attempts that are not closed.
    pub open: BTreeSet<Token>,
}
