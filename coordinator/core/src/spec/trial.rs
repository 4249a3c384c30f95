//! `[trial]`: what a site adds to the sandbox of a trial.

use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TrialSettings {
    /// Starts the new release in place of its service's command; empty: it is not started.
    pub start: Option<Vec<String>>,
    /// Its declared account; empty: none.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub start_user: String,
    /// Started inside, before the migration and before the application.
    pub services: Vec<TrialService>,
    /// Names that lead into the sandbox.
    pub hosts: Vec<String>,
    /// Ports on which the application reaches its database, besides the server's own.
    pub database_ports: Vec<u16>,
    /// Paths whose status is compared between the old and the new release; none: see `page_paths`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pages: Option<Vec<String>>,
    /// Runs beside the new release and may write; empty: nothing does.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub smoke: Vec<String>,
    /// Its declared account; empty: none.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub smoke_user: String,
    /// Files of the authorities that the application trusts for its database. In the sandbox they also hold that of the trial.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub ca_files: Vec<String>,
    /// Patterns for the tables that a migration may empty or drop without an acknowledgement.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub may_empty: Vec<String>,
    /// The tables that the release writes by itself; none: those that the trial has seen it write.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub exempt_tables: Option<Vec<String>>,
    /// Free bytes on the database's disks, for trials that are given no figure.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub disk_space: Option<u64>,
}

/// A private instance of something that the application needs, such as a cache.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TrialService {
    /// Runs it in the foreground.
    pub command: Vec<String>,
    /// It is ready when it listens here.
    pub port: u16,
    /// Its declared account; empty: none.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub user: String,
}

impl TrialSettings {
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}
