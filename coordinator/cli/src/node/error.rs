//! Why an agent does not start, or does not go on.

use lockkeeper_agent::{host::Failure, identity::IdentityError, journal::JournalError, task::TaskError};
use lockkeeper_coordinator::{
    pki::PkiError,
    raft::{Fatal, StartError, StoreError},
    telemetry::TelemetryError,
};
use lockkeeper_core::output;
use lockkeeper_proto::transport::{ServeError, TransportError};
use std::{io, net::SocketAddr, path::PathBuf};

/// Why an agent does not start, or does not go on. Every one is final: a supervisor starts it again.
#[derive(Debug, thiserror::Error)]
pub enum NodeError {
    #[error("LK7101: {} cannot be read", path.display())]
    Config {
        path: PathBuf,
        #[source]
        source: io::Error,
    },
    #[error("LK7102: {} has {faults} faults", path.display())]
    Faults { path: PathBuf, faults: usize },
    /// Not this node's data, or not this machine.
    #[error(transparent)]
    Identity(#[from] IdentityError),
    #[error(transparent)]
    Pki(#[from] PkiError),
    #[error("LK7103: {} holds no certificate; lockkeeper init or lockkeeper join makes one", path.display())]
    NoCertificate { path: PathBuf },
    #[error("LK7104: the log store {} cannot be used", path.display())]
    Store {
        path: PathBuf,
        #[source]
        source: StoreError,
    },
    /// The store is of a group that uses more than this build knows.
    #[error("LK7126: the log store {} uses feature {found}, this build knows up to {known}", path.display())]
    Newer {
        path: PathBuf,
        /// In use.
        found: u32,
        /// Highest known.
        known: u32,
    },
    #[error("LK7105: the journal {} cannot be used", path.display())]
    Journal {
        path: PathBuf,
        #[source]
        source: JournalError,
    },
    #[error("LK7106: the Raft node failed to start")]
    Raft(#[from] StartError),
    #[error("LK7107: cannot listen on {address}")]
    Listen {
        address: SocketAddr,
        #[source]
        source: io::Error,
    },
    #[error("LK7115: {} cannot be created", path.display())]
    SocketDirectory {
        path: PathBuf,
        #[source]
        source: io::Error,
    },
    #[error(transparent)]
    Transport(#[from] TransportError),
    #[error(transparent)]
    Telemetry(#[from] TelemetryError),
    #[error("LK7108: the path of this program is not known")]
    Program(#[source] io::Error),
    /// The store failed while running: what is not on the disk must not be voted on.
    #[error("LK7109: this node can no longer take part in the cluster")]
    Fatal(#[source] Fatal),
    /// The executor failed: an agent may not act without its memory.
    #[error("LK7110: the agent cannot continue")]
    Task(#[source] TaskError),
    #[error("LK7111: a listener stopped unexpectedly")]
    Serve(#[source] ServeError),
    /// Peers hear another agent under this name.
    #[error("LK7116: peers refuse this agent: {0}")]
    Rival(String),
    #[error("LK7118: the isolation record {} cannot be used", path.display())]
    Isolation {
        path: PathBuf,
        #[source]
        source: io::Error,
    },
    #[error("{}", output::plain(&.0.to_string()))]
    Host(Failure),
    #[error("LK7112: cannot install signal handlers")]
    Signals(#[source] io::Error),
}
