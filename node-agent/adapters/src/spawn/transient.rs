//! The names of the transient units in which systemd runs our commands.

use std::path::Path;

/// Begins the name of each.
pub(crate) const PREFIX: &str = "lockkeeper-command-";

/// The unit of the job whose processes carry this mark.
pub(crate) fn name(mark: &str) -> String {
    format!("{PREFIX}{}.service", &blake3::hash(mark.as_bytes()).to_hex()[..16])
}

/// Whether systemd has this transient unit.
pub(crate) fn exists(name: &str) -> bool {
    Path::new("/run/systemd/transient").join(name).exists()
}
