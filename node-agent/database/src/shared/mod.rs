//! Types and helpers that every layer may use. Knows no step and no engine's code.

pub(crate) mod authority;
pub mod containers;
pub mod durable;
pub(crate) mod evidence;
pub mod fingerprint;
pub(crate) mod foreign;
pub(crate) mod instance;
pub(crate) mod managed;
pub(crate) mod means;
pub(crate) mod purpose;
pub(crate) mod query;
pub mod recent;
pub mod refusal;
pub(crate) mod removal;
pub mod shell;
pub(crate) mod workspace;

use refusal::{Answer, DatabaseCode};

/// Runs what waits for files or for SQLite on a thread that may wait.
pub(crate) async fn blocking<T: Send + 'static>(
    job: impl FnOnce() -> Answer<T> + Send + 'static,
) -> Answer<T> {
    // Boxed, so that tokio's task code is compiled once for each result type, and not for each caller.
    let job: Box<dyn FnOnce() -> Answer<T> + Send> = Box::new(job);
    match tokio::task::spawn_blocking(job).await {
        Ok(answer) => answer,
        Err(error) => {
            Err(DatabaseCode::LockoutFiles.refuse(format!("a file operation was interrupted: {error}")))
        }
    }
}
