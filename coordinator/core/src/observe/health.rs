//! Whether a member's application serves, as its own agent observes it.

use crate::{
    cluster::DatabaseSpec,
    fault::{Fault, FaultCode},
    ids::DatabaseName,
    plan::action::{Probe, ServiceAction},
    time::Millis,
    version::Version,
};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// An application that should be running, and how its release is recognised.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct ExpectedService {
    /// The service, with the version that it should have.
    pub service: ServiceAction,
    /// Directories of that release and of those that it could be mistaken for.
    pub releases: BTreeMap<String, Version>,
}

/// What an agent checks of its application, again and again.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct HealthQuery {
    pub expected: ExpectedService,
    pub probes: Vec<Probe>,
    /// The databases, whose paths commands may name.
    pub databases: BTreeMap<DatabaseName, DatabaseSpec>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum HealthState {
    Healthy,
    /// It runs and does not pass them, or is another release.
    Failing,
    Stopped,
    #[default]
    #[serde(other)]
    Unknown,
}

impl HealthState {
    pub const fn word(self) -> &'static str {
        match self {
            Self::Healthy => "healthy",
            Self::Failing => "failing",
            Self::Stopped => "stopped",
            Self::Unknown => "unknown",
        }
    }

    pub const fn is_failure(self) -> bool {
        matches!(self, Self::Failing | Self::Stopped)
    }
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Health {
    pub state: HealthState,
    /// The reason, unless it is healthy.
    pub text: String,
    /// The release that the running process belongs to; none if nothing tells.
    pub running: Option<Version>,
    /// How long ago the check began, in milliseconds.
    pub age: Millis,
    /// Names the progress of the rollout at that moment; empty outside of one. Only compared.
    pub round: String,
    /// It answers its health checks, and `state` is about a process that keeps exiting.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub answers: bool,
}

impl Health {
    /// Whether it cannot serve users.
    pub const fn fails_users(&self) -> bool {
        self.state.is_failure() && !self.answers
    }

    /// The same observation, so much later.
    #[must_use]
    pub fn aged(self, by: Millis) -> Self {
        Self { age: Millis(self.age.0.saturating_add(by.0)), ..self }
    }
}

impl Fault {
    /// Of these members only the installed version is known.
    pub fn release_unknown(members: &[&str]) -> Self {
        let text = format!(
            "cannot tell which release is running on {}; only the installed one is known",
            members.join(", ")
        );
        Fault::new(FaultCode::ReleaseUnknown, text)
            .help("make the health check expect {version} in the application's response")
    }
}
