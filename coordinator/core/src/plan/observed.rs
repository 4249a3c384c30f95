//! What was seen of the cluster before planning, and what a plan is made from.

use super::{Strategy, Timings, action::ActionKind, trial::TrialHistory};
use crate::{
    ids::{BalancerName, ClusterId, DatabaseName, Digest, Incarnation, MemberName, PlanHash},
    profile::Profile,
    spec::ClusterSpec,
    time::LogTime,
    version::Version,
};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// Everything a plan depends on; the same input gives the same plan.
#[derive(Debug, Clone, Copy)]
pub struct PlanInput<'a> {
    pub cluster_id: &'a ClusterId,
    pub cluster: &'a ClusterSpec,
    /// Its version in the log.
    pub cluster_version: u64,
    /// BLAKE3 of its text.
    pub cluster_digest: &'a Digest,
    pub profile: &'a Profile,
    pub observed: &'a Observed,
    pub strategy: Strategy,
    pub to: &'a Version,
    /// The plan this one amends.
    pub parent: Option<&'a PlanHash>,
    /// Whether a cluster that somebody began to upgrade by hand is taken over.
    pub adopt: bool,
    /// What a rehearsal measured, if there was one.
    pub timings: Option<&'a Timings>,
    /// With a rolling restart: each host is rebooted while its member is stopped.
    pub reboot: bool,
}

/// Servers' states by balancer and member, as words.
pub type Servers = BTreeMap<BalancerName, BTreeMap<MemberName, String>>;

/// The word of a server that takes traffic.
pub const SERVES: &str = "ready";

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Observed {
    /// When, by the planning node's clock.
    pub at: LogTime,
    /// Members and witnesses.
    pub members: BTreeMap<MemberName, ObservedMember>,
    pub databases: BTreeMap<DatabaseName, ObservedDatabase>,
    /// What the balancers that could be asked say of each member's server: `ready`, or a word for being out.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub balancers: Servers,
    /// The balancers that are prepared to hold requests.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub can_hold: BTreeSet<crate::ids::BalancerName>,
    /// Members that people excluded, as the log has it.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub excluded: BTreeSet<MemberName>,
    /// What the last completed rollout left, as the log has it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub proven: Option<Proven>,
    /// What the last completed upgrades took, one of each strategy, as the log has it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub earlier: Vec<Timings>,
    /// What the log and the hosts know of trials.
    #[serde(default, skip_serializing_if = "TrialHistory::is_empty")]
    pub trials: TrialHistory,
    /// The plan that is amended copies no files ahead, as none of release 0.1.0 does. The steps of both must be the same.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub nothing_ahead: bool,
    /// Timers alone get no `wait-for-jobs`: an agent before 0.6.0 could not read that, or the plan that is amended or checked has none.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub no_wait_for_timers: bool,
    /// No migration may leave the schema version as it is: an agent before 0.4.0 could not read that, or the plan that is amended or
    /// checked does not say it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub schema_must_change: bool,
    /// Those of the plan that is amended, which 0.2.0 may have made.
    #[serde(default)]
    pub lockout_gaps: super::lockout::LockoutGaps,
}

/// A version that a rollout left the members at, with the schemas it was verified with.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Proven {
    pub version: Version,
    /// What each database read; empty if that is unknown.
    pub schemas: BTreeMap<DatabaseName, String>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ObservedMember {
    pub incarnation: Incarnation,
    /// The application's installed version; none if it could not be read or there is no application.
    pub version: Option<Version>,
    pub reachable: bool,
    /// The kinds of action its agent can do.
    pub actions: BTreeSet<ActionKind>,
    /// Tree hash of the wished release, if it is staged there already.
    pub release: Option<Digest>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ObservedDatabase {
    pub identity: String,
    pub schema: String,
}

impl super::Plan {
    pub(crate) fn holding_balancers(&self) -> BTreeSet<crate::ids::BalancerName> {
        let holding = self.targets.balancers.iter().filter(|(_, spec)| spec.hold.is_some());
        holding.map(|(name, _)| name.clone()).collect()
    }
}

impl PlanInput<'_> {
    /// Whether a balancer holds requests during this plan's outage.
    pub(super) fn holds(&self) -> bool {
        !self.adopt
            && self.strategy.stops_all_members()
            && self.cluster.balancers.values().any(|spec| spec.hold.is_some())
    }
}
