//! Directories on disk: copying, comparing, removing. Knows nothing about what they contain.

pub mod clean_up;
pub mod copy;
pub(crate) mod mark;
mod mirror;
mod seal;
pub mod shared;
#[cfg_attr(windows, path = "squashed/windows.rs")]
pub(crate) mod squashed;
pub mod tree;
pub(crate) mod trusted;
pub(crate) mod web_archive;
pub(crate) mod wildcard;
pub(crate) mod write;

use crate::code::HostCode;
use lockkeeper_agent::host::Failure;
use std::path::Path;

/// A failure that names the file and what was attempted.
pub(crate) fn failed(what: &str, path: &Path) -> impl Fn(std::io::Error) -> Failure {
    let text = format!("{what} {}", trusted::shown(path).display());
    move |error| HostCode::Files.failure(format!("{text}: {error}"))
}
