//! What a host is asked before a rollback, while users are still served.

use crate::{carry::CarryReport, cluster::DatabaseSpec, ids::DatabaseName};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct RollbackQuery {
    /// Directories that must still be there: the old release, the old shared files.
    pub directories: Vec<String>,
    /// Releases of other kinds that must still be installable.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub releases: Vec<crate::step::release::Release>,
    /// The switch back to the old release's directory.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub switch: Option<crate::step::action::SwitchRelease>,
    #[serde(default)]
    pub rollout: Option<crate::ids::RolloutId>,
    /// Whether this host has migrated a database in it.
    #[serde(default)]
    pub migrated: bool,
    /// The databases whose backups this host has taken.
    pub databases: BTreeMap<DatabaseName, DatabaseSpec>,
    /// Those of them that would keep their later writes.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub keeping: BTreeSet<DatabaseName>,
    /// What the rollout's steps have noted.
    pub outputs: BTreeMap<String, String>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RollbackFacts {
    pub problems: Vec<String>,
    /// By database what has been written since the upgrade.
    pub written: BTreeMap<DatabaseName, WrittenRows>,
    /// By database what would be kept of that, or why it is not known.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub carry: BTreeMap<DatabaseName, Result<CarryReport, String>>,
    /// Whether the host is still finding that out.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub pending: bool,
    /// What becomes of files. Agents older than 0.4.0 do not say.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub files: Option<super::FileFacts>,
}

/// Rows that were inserted, updated or deleted, by the server's counters.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct WrittenRows {
    /// In all; none if the server cannot tell.
    pub rows: Option<u64>,
    /// Whether it is known that all are in exempt tables.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub all_exempt: bool,
    /// By table, as far as it can.
    pub tables: BTreeMap<String, u64>,
}
