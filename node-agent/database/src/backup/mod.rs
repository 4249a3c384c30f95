//! Backup sets: directories that arrive by rename, with a manifest that tells what is in them and what was proven.
//!
//! Knows files and hashes. How an engine is dumped and restored is in the engine's folder.

pub mod compare;
pub(crate) mod dump_of_copy;
pub(crate) mod failed;
pub mod manifest;
pub mod set;
pub mod space;
pub mod trial_dump;
pub mod verify;

use crate::{Answer, DatabaseCode};
use lockkeeper_core::{cluster::DatabaseSpec, ids::DatabaseName};
use std::path::PathBuf;

/// The database's own directory for backups on this host.
pub(crate) fn backups(name: &DatabaseName, spec: &DatabaseSpec) -> Answer<PathBuf> {
    if spec.backups.is_empty() {
        return Err(
            DatabaseCode::BackupPlace.refuse(format!("database {name} names no directory for `backups`"))
        );
    }
    let directory = PathBuf::from(&spec.backups);
    // A drive of Windows would be a name in the working directory here.
    if !directory.has_root() {
        let text =
            format!("`backups` of database {name} is not an absolute path on this system: {}", spec.backups);
        return Err(DatabaseCode::BackupPlace.refuse(text));
    }
    Ok(directory)
}
