//! What a backup set says of itself, and the proof that it could be restored.

use crate::shared::refusal::{Answer, DatabaseCode};
use lockkeeper_agent::host::Work;
use lockkeeper_core::ids::{ClusterId, DatabaseName, Digest, RolloutId, Token};
use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, fmt};

pub const FORMAT: u32 = 1;

/// The key of [`Manifest::make`] under which a set names its copy on the database server.
pub const COPY: &str = "copy";

/// The key under which the dump of a copy names the set of that copy.
pub const DUMP_OF: &str = "dump of";

/// What is in a set, and of when.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Manifest {
    pub format: u32,
    pub set: String,
    /// The database, by its name in the cluster file.
    pub database: DatabaseName,
    /// What the engine said of it.
    pub identity: String,
    /// The engine and its version.
    pub server: String,
    /// The group that took it.
    pub cluster: ClusterId,
    pub rollout: RolloutId,
    pub token: Token,
    /// By the database's clock, ISO 8601.
    pub taken_at: String,
    /// Before the copy began; equal counters before and after prove that nothing was written meanwhile.
    pub before: WriteMark,
    /// After the copy was complete.
    pub after: WriteMark,
    /// What the database was before the copy began, for when a counter moved: a server also counts what is no write. Empty: only the
    /// counters tell, as in sets of the first builds.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub standing: String,
    /// Every file of the set except this manifest and the proof.
    pub files: BTreeMap<String, FileEntry>,
    /// Statements that give a restored copy what the dump does not hold, with `{database}` for its quoted name.
    pub properties: Vec<String>,
    /// What a database must be made with to take the restored copy (PostgreSQL: encoding and collation).
    pub make: BTreeMap<String, String>,
}

impl Manifest {
    /// The name of its copy on the database server. On MariaDB that stands in a description of the copy.
    pub fn copy(&self) -> Option<String> {
        let text = self.make.get(COPY)?;
        let described = serde_json::from_str::<serde_json::Value>(text).unwrap_or_default();
        Some(described["database"].as_str().unwrap_or(text).to_owned())
    }

    /// Refuses a set of another group, rollout or database.
    pub fn belongs(&self, work: &Work, database: &DatabaseName) -> Answer<()> {
        if self.cluster == work.cluster && self.rollout == work.rollout && self.database == *database {
            return Ok(());
        }
        Err(DatabaseCode::BackupDamaged.refuse(format!(
            "backup {} belongs to rollout {} of group {}, database {}",
            self.set, self.rollout, self.cluster, self.database
        )))
    }
}

/// One file, or one directory of files.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FileEntry {
    pub bytes: u64,
    /// BLAKE3 of its content.
    pub blake3: Digest,
}

/// A reading that changes when something is written.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct WriteMark {
    /// Equal readings: nothing was written in between.
    pub counter: String,
    /// Where the engine's log stood; for people, other databases move it too.
    pub position: String,
}

impl fmt::Display for WriteMark {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} at {}", self.counter, self.position)
    }
}

impl BackupVerification {
    /// What the live database read like when it was proven, for whoever compares it with itself later; empty where nobody knows.
    pub fn of_live(&self) -> &str {
        if self.reprinted.is_empty() { &self.content } else { &self.reprinted.live }
    }
}

/// That the set was restored beside and found equal.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupVerification {
    pub format: u32,
    /// BLAKE3 of the manifest it is about.
    pub manifest: Digest,
    pub rollout: RolloutId,
    pub token: Token,
    /// By the database's clock, ISO 8601.
    pub proven_at: String,
    /// Everything the database was and held, as one text (PostgreSQL: catalog and rows); a restore must give it again.
    #[serde(default)]
    pub content: String,
    /// What the copy has in another way; 0.1.0 did not say.
    #[serde(default, skip_serializing_if = "Reprinted::is_empty")]
    pub reprinted: Reprinted,
    /// What was compared, for people.
    pub evidence: String,
}

/// A server may print a restored copy in other words than the live database, and a copy may rightly lack something.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reprinted {
    /// Everything in the copy as one text, whatever its name and the privileges on it are; a restore must give it again.
    pub copy: String,
    /// The same of the live database when it was proven.
    pub live: String,
    /// What is not as it was once the set is restored.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub otherwise: Vec<String>,
    /// Tables of which both texts cover only the first and last rows. The manifest has a checksum of all their rows.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub sampled: Vec<String>,
}

impl Reprinted {
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// What a restore will not give back as it was, for the end of a sentence.
    pub fn told(&self) -> String {
        super::verify::but(&self.otherwise)
    }
}
