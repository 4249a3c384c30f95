//! Starting an application that belongs to nobody: not to the agent, not to its session.

#[cfg(unix)]
#[path = "detach/unix.rs"]
mod system;
#[cfg(windows)]
#[path = "detach/windows.rs"]
mod system;

pub use system::start;
pub(crate) use system::{become_application, detach};

use crate::{probe::log::Mark, spawn::proc::ProcessIdentity};
use lockkeeper_core::ids::Digest;
use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, path::PathBuf};

/// The variable that marks an application's processes; its value is the record's path and a number made for the start.
pub const SERVICE_MARK: &str = "LOCKKEEPER_SERVICE";

/// What is started. Not `Debug`: its environment may hold a secret.
#[derive(Clone, Serialize, Deserialize)]
pub struct DetachedApplication {
    pub argv: Vec<String>,
    /// Run `argv[0]` by `sh -c`.
    pub shell: bool,
    /// The environment beside search path and mark.
    pub env: BTreeMap<String, String>,
    /// Working directory, empty for `/`.
    pub dir: String,
    /// Where its output is appended; empty: nowhere.
    pub log: String,
    pub record: PathBuf,
    /// What the record shall say beside the process.
    pub about: About,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct About {
    /// The version it was started as.
    pub version: String,
    /// The attempt that started it.
    pub attempt: String,
    /// Its argument vector as the plan has it, placeholders unfilled, so that a record holds no secret.
    pub argv: Vec<String>,
    /// Where the log stood before this start: what the application writes begins here.
    pub log_mark: Option<Mark>,
    /// Digest of the filled command, so that one with another configuration is not taken for it.
    pub digest: Digest,
}

/// The record of an application's last start.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StartRecord {
    /// Form of this file; 1.
    pub form: u32,
    pub leader: ProcessIdentity,
    /// Value of [`SERVICE_MARK`].
    pub mark: String,
    /// When, by the wall clock, unix milliseconds.
    pub started_ms: u64,
    pub log: String,
    pub about: About,
}
