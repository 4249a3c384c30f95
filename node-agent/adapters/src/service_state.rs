//! Whether an application runs, whoever manages it.

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ServiceState {
    Running {
        /// The version it was started as, if that is known.
        version: Option<String>,
        evidence: String,
    },
    /// It is proven not to run.
    Stopped {
        evidence: String,
    },
    /// Some of what it consists of runs and some does not, or is on its way.
    Partly {
        evidence: String,
    },
    Unknown {
        code: crate::HostCode,
        why: String,
    },
}

impl std::fmt::Display for ServiceState {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            ServiceState::Running { version: Some(version), evidence } => {
                write!(f, "running {version}: {evidence}")
            }
            ServiceState::Running { version: None, evidence } => write!(f, "running: {evidence}"),
            ServiceState::Stopped { evidence } => write!(f, "stopped: {evidence}"),
            ServiceState::Partly { evidence } => f.write_str(evidence),
            ServiceState::Unknown { why, .. } => write!(f, "unknown: {why}"),
        }
    }
}
