//! Why a unit stays as it is. Each has a page in `deploy/errors/`.

use std::path::PathBuf;

/// Why nothing was done about a unit.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum UnitError {
    /// Another program starts the services of this machine.
    #[error("this machine does not run systemd")]
    NoSystemd,
    /// There is no such unit, or none that can start.
    #[error("systemd has no unit {unit} that could start: it is {load}")]
    NoUnit {
        /// Which.
        unit: String,
        /// What systemd says of it.
        load: String,
    },
    /// A file that is not ours.
    #[error("{} holds settings for {unit} that `lockkeeper guard enable` did not write; it was not changed", path.display())]
    Foreign {
        /// The file.
        path: PathBuf,
        /// The unit.
        unit: String,
    },
    /// A file that is read after ours takes the guard away.
    #[error("the boot guard is written, but does not run before {unit}: {} has an empty EnvironmentFile=", path.display())]
    Emptied {
        /// The file.
        path: PathBuf,
        /// The unit.
        unit: String,
    },
    /// systemd refused.
    #[error("systemctl {asked}: {text}")]
    Refused {
        /// What was asked.
        asked: String,
        /// Its words.
        text: String,
    },
    /// One that would not repeat a refused start without end.
    #[error("this is systemd {version}; the boot guard needs {needed} or newer")]
    Old {
        /// Its version.
        version: u32,
        /// The first that can.
        needed: u32,
    },
    /// A path that would need quotes.
    #[error("{path:?} cannot be used in a unit file")]
    OddPath {
        /// Which.
        path: String,
    },
}

impl UnitError {
    /// Its code.
    pub const fn code(&self) -> &'static str {
        match self {
            UnitError::NoSystemd => "LK7441",
            UnitError::NoUnit { .. } => "LK7442",
            UnitError::Foreign { .. } | UnitError::Emptied { .. } => "LK7443",
            UnitError::Refused { .. } => "LK7444",
            UnitError::Old { .. } => "LK7445",
            UnitError::OddPath { .. } => "LK7446",
        }
    }
}
