//! What can go wrong with certificates and their files. Each variant has a code and a page in `deploy/errors/`.

use std::io;
use std::path::PathBuf;

/// Why a certificate, key or file of the PKI cannot be made or used.
#[derive(Debug, thiserror::Error)]
pub enum PkiError {
    #[error("LK4101: cannot {action}")]
    Make {
        action: &'static str,
        #[source]
        source: rcgen::Error,
    },
    #[error("LK4102: the certificate request cannot be used: {reason}")]
    BadRequest { reason: String },
    /// The authority would sign something that outlives it, or that ends before it begins.
    #[error("LK4103: a certificate cannot be valid {reason}")]
    BadValidity {
        /// Which rule it breaks.
        reason: &'static str,
    },
    #[error("LK4104: cannot {action} {}", path.display())]
    File {
        action: &'static str,
        path: PathBuf,
        #[source]
        source: io::Error,
    },
    #[error("LK4105: {} cannot be used: {reason}", path.display())]
    BadFile { path: PathBuf, reason: String },
    #[error("LK4106: {} holds a private key and others can read it (mode {mode:03o}); run chmod 600 on it", path.display())]
    Exposed { path: PathBuf, mode: u32 },
}

impl PkiError {
    /// Every code of this module, for the test that pairs codes and pages.
    pub const CODES: [&'static str; 6] = ["LK4101", "LK4102", "LK4103", "LK4104", "LK4105", "LK4106"];

    pub const fn code(&self) -> &'static str {
        match self {
            Self::Make { .. } => "LK4101",
            Self::BadRequest { .. } => "LK4102",
            Self::BadValidity { .. } => "LK4103",
            Self::File { .. } => "LK4104",
            Self::BadFile { .. } => "LK4105",
            Self::Exposed { .. } => "LK4106",
        }
    }

    pub(super) fn make(action: &'static str) -> impl FnOnce(rcgen::Error) -> Self {
        move |source| Self::Make { action, source }
    }
}
