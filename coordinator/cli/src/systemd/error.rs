//! Why a unit stays as it is. Each has a page in `deploy/errors/`.

use std::path::PathBuf;

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum UnitError {
    #[error("this machine does not run systemd")]
    NoSystemd,
    #[error("systemd has no unit {unit} that could start: it is {load}")]
    NoUnit { unit: String, load: String },
    #[error("{} holds settings for {unit} that `lockkeeper guard enable` did not write; it was not changed", path.display())]
    Foreign { path: PathBuf, unit: String },
    /// A file that is read after ours takes the guard away.
    #[error("the boot guard is written, but does not run before {unit}: {} has an empty EnvironmentFile=", path.display())]
    Emptied { path: PathBuf, unit: String },
    #[error("systemctl {asked}: {text}")]
    Refused { asked: String, text: String },
    /// One that would not repeat a refused start without end.
    #[error("this is systemd {version}; the boot guard needs {needed} or newer")]
    Old {
        version: u32,
        /// The first that can.
        needed: u32,
    },
    /// A path that would need quotes.
    #[error("{path:?} cannot be used in a unit file")]
    OddPath { path: String },
}

impl UnitError {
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
