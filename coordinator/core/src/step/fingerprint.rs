//! Without `schema.query`, a fingerprint of the database's catalog stands in for the schema version.
//!
//! It says less than a version. Its value after a migration is not known beforehand, a migration of rows alone leaves it
//! unchanged, and it changes whenever somebody adds a table or an index.

use super::{StepValue, action::SchemaProbe};
use crate::ids::DatabaseName;
use std::collections::BTreeMap;

pub const PREFIX: &str = "catalog:";

pub fn is_fingerprint(version: &str) -> bool {
    version.starts_with(PREFIX)
}

impl SchemaProbe {
    /// Whether the plan has no query and goes by fingerprints.
    pub fn by_fingerprint(&self) -> bool {
        self.query.trim().is_empty() && is_fingerprint(&self.before)
    }

    /// Whether it can tell a finished schema without having seen the migration.
    pub fn knows_after(&self) -> bool {
        if self.query.is_empty() { is_fingerprint(&self.after) } else { !self.after.is_empty() }
    }

    /// With the fingerprint at the backup as `before`, if `outputs` have one: the application ran on after planning.
    pub fn at_backup(&self, database: &DatabaseName, outputs: &BTreeMap<String, String>) -> Self {
        let before = outputs.get(&StepValue::CatalogAtBackup.of(database)).filter(|_| self.by_fingerprint());
        Self { before: before.unwrap_or(&self.before).clone(), ..self.clone() }
    }
}
