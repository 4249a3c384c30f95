//! What an agent keeps an eye on between upgrades, when people and configuration management change a site.

use super::DatabaseQuery;
use crate::{
    cluster::BalancerSpec,
    ids::{BalancerName, DatabaseName},
    plan::action::ServiceSpec,
    time::Millis,
};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct DriftQuery {
    /// Changes with each cluster file and rollout. Only compared.
    pub epoch: String,
    /// How old an answer may get.
    pub every: Millis,
    /// The service that should have a boot guard.
    pub service: Option<ServiceSpec>,
    /// The balancers that should obey this agent.
    pub balancers: BTreeMap<BalancerName, BalancerSpec>,
    pub databases: BTreeMap<DatabaseName, DatabaseQuery>,
}

/// The answer. Whatever could not be checked is left out.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Drift {
    /// That of the question.
    pub epoch: String,
    /// What is no longer as it was set up.
    pub changes: Vec<SiteChange>,
    pub schemas: BTreeMap<DatabaseName, String>,
    /// How long ago the check began.
    pub age: Millis,
}

/// Something that would make the next restart or upgrade fail.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SiteChange {
    pub subject: String,
    /// The code whose page explains it.
    pub code: String,
    pub text: String,
    /// What to do; empty if the text says it.
    pub remedy: String,
    /// How many milliseconds ago it was seen.
    pub age: Millis,
}

impl SiteChange {
    /// The code of an application's unit without a boot guard.
    pub const GUARD_MISSING: &str = "LK8027";
    /// The code of a balancer whose servers Lockkeeper can no longer set.
    pub const BALANCER_LOST: &str = "LK8028";

    /// Whether one of them says that a balancer no longer obeys.
    pub fn any_balancer_lost(changes: &[Self]) -> bool {
        changes.iter().any(|change| change.code == Self::BALANCER_LOST)
    }
}

impl Drift {
    /// The same observation, so much later.
    #[must_use]
    pub fn aged(self, by: Millis) -> Self {
        Self { age: Millis(self.age.0.saturating_add(by.0)), ..self }
    }
}
