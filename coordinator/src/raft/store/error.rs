//! Why a store was not opened.

use super::super::marker::{Marker, MarkerMismatch};
use super::super::stored::RecordError;
use std::path::PathBuf;

/// Why a store was not created or opened. In every case nothing was voted and nothing was changed.
#[derive(Debug, thiserror::Error)]
pub enum StoreError {
    /// There is no store. A node whose identity says it had one must not vote with an empty one.
    #[error("there is no store at {}", path.display())]
    Missing { path: PathBuf },
    /// Creation was interrupted before the store had an owner; it can be created again.
    #[error("the store was never finished: it has no owner")]
    Unfinished,
    #[error("there is a store already, of node {} in cluster {}", found.node, found.cluster)]
    AlreadyThere { found: Box<Marker> },
    /// Written by a newer build.
    #[error("the store has format {found}, this build reads up to {supported}")]
    Newer { found: u32, supported: u32 },
    /// Not the store that the identity file names.
    #[error("not this node's store")]
    Mismatch(#[source] MarkerMismatch),
    #[error("the store is open in another process")]
    InUse,
    #[error("the store is damaged: {what}")]
    Damaged {
        what: String,
        /// What is wrong with it, where a record could not be read.
        #[source]
        source: Option<RecordError>,
    },
    #[error("cannot open {}", path.display())]
    File {
        path: PathBuf,
        #[source]
        source: std::io::Error,
    },
    #[error("cannot {doing}")]
    Engine {
        doing: &'static str,
        #[source]
        source: Box<redb::Error>,
    },
}

impl StoreError {
    pub(super) fn engine<E: Into<redb::Error>>(doing: &'static str) -> impl FnOnce(E) -> Self {
        move |error| match error.into() {
            redb::Error::DatabaseAlreadyOpen => Self::InUse,
            error => Self::Engine { doing, source: Box::new(error) },
        }
    }

    pub(super) fn damaged(what: impl Into<String>) -> Self {
        Self::Damaged { what: what.into(), source: None }
    }

    pub(super) fn record(what: &str) -> impl FnOnce(RecordError) -> Self {
        move |error| Self::Damaged { what: what.to_owned(), source: Some(error) }
    }
}
