//! The verified dump that a trial keeps off the server, where the upgrade's backup will lie on the server's own disk until it
//! is dumped too.

use lockkeeper_core::ids::DatabaseName;
use std::path::{Path, PathBuf};

/// Where a trial of `database` keeps it, in a directory for backups.
pub fn directory(backups: &Path, database: &DatabaseName) -> PathBuf {
    backups.join(format!("trial-{database}"))
}
