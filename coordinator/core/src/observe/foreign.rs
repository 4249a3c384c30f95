//! Locks of other tools in a target database: whoever migrates it behind Lockkeeper's back, or did and left the lock.
//!
//! Nothing here is ever released by Lockkeeper. A person is told who holds it, whether they live, and what may be run.

use crate::{
    fault::{Fault, FaultCode},
    ids::DatabaseName,
};
use serde::{Deserialize, Serialize};
use std::fmt;

/// What was seen in one database. Reading changes nothing.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ForeignLocks {
    /// Locks that are held, or were left.
    pub locks: Vec<ForeignLock>,
    /// Sessions that can write, are not ours and not declared as infrastructure. The members' own are among them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub writers: Vec<Writer>,
    /// Where all such sessions come from, if by TCP.
    #[serde(default, skip_serializing_if = "std::collections::BTreeSet::is_empty")]
    pub sockets: std::collections::BTreeSet<super::ClientSocket>,
    /// The logins among theirs that a lockout would leave as they are.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unstoppable: Vec<String>,
    /// Logins that could write during a migration without being noticed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unwatched: Vec<String>,
    /// Why it cannot be verified that nothing was written to the database, if that is so.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub uncounted: Option<String>,
    /// Why a rollback could not keep later writes, although the engine can.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cannot_carry: Option<String>,
    /// What could not be read, each with the reason.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unread: Vec<String>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ForeignLock {
    pub tool: Tool,
    /// What it is, such as `table public.databasechangeloglock, row 1`.
    pub lock: String,
    /// Who holds it, as far as it tells; empty: it does not.
    #[serde(rename = "holder")]
    pub held_by: String,
    /// Since when, as the lock itself says; empty: it does not. Not every tool writes UTC.
    pub since: String,
    pub life: Life,
    /// What says so.
    pub proof: String,
    /// The safe next step.
    pub next: String,
    /// SQL that a person may run in that database, in this order; Lockkeeper never runs it.
    pub sql: Vec<String>,
}

/// A session that can write.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Writer {
    /// Client address, `local` for a unix socket or a process of the database's host.
    pub address: String,
    /// Login; empty where there is none.
    pub login: String,
    /// What it calls itself.
    pub program: String,
    /// Since when, UTC.
    pub since: String,
}

impl fmt::Display for Writer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "address {}, program {:?}", self.address, self.program)?;
        if !self.login.is_empty() {
            write!(f, ", login {}", self.login)?;
        }
        write!(f, ", since {}", self.since)
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Tool {
    /// Alfresco's marker table.
    Alfresco,
    Liquibase,
    /// Flyway's history and its advisory lock.
    Flyway,
    /// The `dirty` flag of golang-migrate and its advisory lock.
    GolangMigrate,
    Prisma,
    Rails,
    /// An advisory lock nobody here knows: a migration's, or part of the application's daily work.
    Advisory,
}

impl Tool {
    pub const fn word(self) -> &'static str {
        match self {
            Tool::Alfresco => "alfresco",
            Tool::Liquibase => "liquibase",
            Tool::Flyway => "flyway",
            Tool::GolangMigrate => "golang-migrate",
            Tool::Prisma => "prisma",
            Tool::Rails => "rails",
            Tool::Advisory => "advisory",
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Life {
    /// Its session is there.
    Alive,
    /// Known to be gone.
    Dead,
    /// Neither is certain.
    Unknown,
}

impl Life {
    pub const fn word(self) -> &'static str {
        match self {
            Life::Alive => "alive",
            Life::Dead => "dead",
            Life::Unknown => "unknown",
        }
    }
}

impl ForeignLock {
    /// Whether it is the row by which its tool remembers that a migration failed.
    pub fn is_failed_migration(&self) -> bool {
        matches!(self.tool, Tool::GolangMigrate | Tool::Flyway) && self.lock.starts_with("table ")
    }

    /// Whether a rollout must not start beside it: somebody migrates, it is not certain that nobody does, or the application's
    /// own migration would wait in vain for the dead. What may be part of the application's daily work is only told.
    pub const fn blocks(&self) -> bool {
        !matches!(self.tool, Tool::Advisory)
    }

    /// Whether it was left by the dead, so that no time will end it and the next migration breaks on it.
    pub fn is_left(&self) -> bool {
        self.blocks() && self.life == Life::Dead
    }

    /// That the next migration of `database` would break on it, with users out; none of a lock that can end by itself.
    pub fn fault(&self, database: &DatabaseName) -> Option<Fault> {
        let text = || format!("the migration of {database} would fail on a stale lock");
        self.is_left().then(|| Fault::new(FaultCode::LockLeft, text()).found(self.told()).help(self.remedy()))
    }

    /// That it stands in a plan's way now, and may be gone by the time that the plan is applied.
    pub fn obstacle(&self, database: &DatabaseName) -> Option<Fault> {
        let text = || format!("{database} is locked by another tool");
        let passes = self.blocks() && !self.is_left();
        passes.then(|| Fault::new(FaultCode::InTheWay, text()).found(self.told()).help(self.remedy()))
    }

    /// What is held, by whom and since when, for people.
    pub fn told(&self) -> String {
        let mut text = format!("{}: {}", self.tool.word(), self.lock);
        if !self.held_by.is_empty() {
            text += &format!(", held by {}", self.held_by);
        }
        if !self.since.is_empty() {
            text += &format!(" since {}", self.since);
        }
        text + &format!("; its owner is {}: {}", self.life.word(), self.proof)
    }

    /// The next step with its SQL, on one line.
    pub fn remedy(&self) -> String {
        if self.sql.is_empty() { self.next.clone() } else { format!("{}: {}", self.next, self.sql.join(" ")) }
    }
}
