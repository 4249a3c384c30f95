//! Directories on disk: copying, comparing, removing. Knows nothing about what they contain.

pub(crate) mod carried;
pub mod copy;
pub(crate) mod mark;
mod mirror;
pub(crate) mod properties;
mod seal;
pub mod shared;
#[cfg_attr(windows, path = "squashed/windows.rs")]
pub(crate) mod squashed;
pub mod tree;
pub(crate) mod web_archive;
pub(crate) mod wildcard;
pub(crate) mod write;

pub use wildcard::matching;

use crate::{code::HostCode, trusted};
use lockkeeper_agent::host::Failure;
use std::path::Path;

/// A failure that names the file and what was attempted.
pub(crate) fn failed(what: &str, path: &Path) -> impl Fn(std::io::Error) -> Failure {
    let text = format!("{what} {}", trusted::shown(path).display());
    move |error| HostCode::Files.failure(format!("{text}: {error}"))
}

/// Runs blocking file work. It goes on when the caller stops waiting, which every such work must bear.
pub(crate) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, Failure> + Send + 'static,
) -> Result<T, Failure> {
    // Boxed, so that tokio's task code is compiled once for each result type, and not for each caller.
    let work: Box<dyn FnOnce() -> Result<T, Failure> + Send> = Box::new(work);
    match tokio::task::spawn_blocking(work).await {
        Ok(result) => result,
        Err(error) => Err(HostCode::Files.failure(format!("the file work broke off: {error}"))),
    }
}

pub(crate) async fn on_files<T: Send + 'static>(
    work: impl FnOnce() -> std::io::Result<T> + Send + 'static,
) -> Result<T, Failure> {
    blocking(move || work().map_err(|error| HostCode::Files.failure(error.to_string()))).await
}
