//! What a session on a server is for, and how long it may take.

use std::time::Duration;

/// Limit on connecting and logging in: a stopped server still accepts connections, so an answer must come.
pub const CONNECT_LIMIT: Duration = Duration::from_secs(5);
/// Limit of a statement on the catalog or the fencing table. These read a few hundred rows or change a few accounts; a
/// longer one waits for a lock, and then another try is better.
pub const STATEMENT_LIMIT: Duration = Duration::from_secs(20);
/// Limit of an operator's query, such as the schema's version: one value, possibly from a cold cache.
pub const VALUE_LIMIT: Duration = Duration::from_secs(30);
/// Limit of a backup, a restore, or a reading of whole tables. The step's own deadline is shorter.
pub const LONG_LIMIT: Duration = Duration::from_secs(48 * 3600);
/// A session that waits, for a dump or for its answer, says this often that it lives: firewalls forget idle connections,
/// most of them after minutes.
pub const KEEP_ALIVE: Duration = Duration::from_secs(60);

/// What a session is for; it may do no more.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Purpose {
    /// Accounts and the fencing table are changed.
    FencingTable,
    Inspect,
    /// One of the operator's queries is asked.
    Value,
    ReadAll,
    /// Databases are copied, made, filled, renamed and dropped.
    Restore,
}

impl Purpose {
    /// How long one of its statements may take.
    pub const fn limit(self) -> Duration {
        match self {
            Purpose::FencingTable | Purpose::Inspect => STATEMENT_LIMIT,
            Purpose::Value => VALUE_LIMIT,
            Purpose::ReadAll | Purpose::Restore => LONG_LIMIT,
        }
    }
}
