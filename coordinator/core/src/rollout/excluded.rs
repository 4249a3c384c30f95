//! Who is left out, by whose name and why: members that cannot come back, and addresses whose sessions may be ended.

use super::state::{Opening, RevertState, Rollout};
use crate::{
    cluster::ClientAddress,
    ids::{BalancerName, MemberName},
    plan::{ActionKind, Step, Target, Who},
    time::LogTime,
    version::Version,
};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The code with which a database's adapter names sessions that nobody expected.
pub const FORGOTTEN_NODE: &str = "LK5202";

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Exclusion {
    pub by: String,
    pub reason: String,
    pub at: LogTime,
    /// The version a member was left at, as far as its rollout knows; none for an address and outside a rollout.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<Version>,
    /// Since when a member's application is known not to run; none as long as nobody could check.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stopped: Option<LogTime>,
    /// Why it is taken for stopped before its agent has verified that: a person says that its host is off, or the rollout
    /// had stopped it. Its agent looks all the same when it hears of the exclusion.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub off: Option<String>,
}

impl Exclusion {
    /// Whether its application may run still, for all that is known.
    pub const fn may_run(&self) -> bool {
        self.stopped.is_none() && self.off.is_none()
    }

    /// What becomes of a setting that was taken from a member that is left out.
    pub(super) fn accepts(&self) -> RevertState {
        RevertState::Accepted { by: self.by.clone(), reason: self.reason.clone() }
    }
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Excluded {
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub members: BTreeMap<MemberName, Exclusion>,
    /// Balancers that are gone for good: nobody is taken out of them or let in any more.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub balancers: BTreeMap<BalancerName, Exclusion>,
    /// Unknown clients whose sessions may be ended.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub addresses: BTreeMap<ClientAddress, Exclusion>,
    /// Members that may run still, also such as its plan was made without. No upgraded database is opened before nobody does.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub may_run: BTreeSet<MemberName>,
}

impl Excluded {
    pub fn is_empty(&self) -> bool {
        let nobody = self.members.is_empty() && self.balancers.is_empty();
        nobody && self.addresses.is_empty() && self.may_run.is_empty()
    }

    /// What a rollout begins with, whose plan was made without these members.
    /// What was stopped may run again where a person opened the boot guard since.
    pub(super) fn of(
        left_out: &BTreeMap<MemberName, Exclusion>,
        openings: &BTreeMap<MemberName, Opening>,
    ) -> Self {
        let opened = |member: &MemberName, exclusion: &Exclusion| {
            let since = exclusion.stopped.unwrap_or(exclusion.at);
            openings.get(member).is_some_and(|opening| opening.opened >= since.0)
        };
        let may_run = left_out.iter().filter(|(m, exclusion)| exclusion.may_run() || opened(m, exclusion));
        Self { may_run: may_run.map(|(member, _)| member.clone()).collect(), ..Self::default() }
    }

    pub fn has(&self, member: &MemberName) -> bool {
        self.members.contains_key(member)
    }
}

/// The member a step is about; none for a database's.
pub(super) const fn about(step: &Step) -> Option<&MemberName> {
    match &step.target {
        Target::Member(member) | Target::Balancer(_, member) => Some(member),
        Target::Database(_) | Target::Maintenance(_) => None,
    }
}

/// The balancer a step works.
pub(super) const fn worked(step: &Step) -> Option<&BalancerName> {
    match &step.target {
        Target::Balancer(balancer, _) | Target::Maintenance(balancer) => Some(balancer),
        Target::Member(_) | Target::Database(_) => None,
    }
}

/// Whether a step about a member that is left out is not taken: its own ones, whatever would let it in, and the restart of
/// its first start, which its agent stops like any application that is left out.
pub(super) fn is_spared(step: &Step) -> bool {
    matches!(step.who, Who::Member(_)) || step.action.kind() == ActionKind::Admit || step.ends_stay
}

impl Rollout {
    /// Whether a database may have another schema than its members had when they ran last: past the point of no return, which
    /// somebody passed by hand before an adoption.
    pub(super) fn is_upgraded(&self) -> bool {
        self.no_return().is_some() || self.plan.adopt.is_some()
    }

    /// Whose name stands behind leaving out the member or the balancer this step is about.
    pub(super) fn excluded_by(&self, step: &Step) -> Option<&Exclusion> {
        let balancer = worked(step).and_then(|balancer| self.excluded.balancers.get(balancer));
        balancer.or_else(|| about(step).and_then(|member| self.excluded.members.get(member)))
    }

    /// Whether a step is not taken because of whom it is about.
    pub(super) fn is_spared(&self, step: &Step) -> bool {
        worked(step).is_some_and(|balancer| self.excluded.balancers.contains_key(balancer))
            || (is_spared(step) && about(step).is_some_and(|member| self.excluded.has(member)))
    }
}
