//! Whether every text of a profile can be filled in from a cluster file: the planner's expansion with versions made
//! up, so that `cluster check` tells today what `plan` would complain about at the time of the upgrade.

use super::{
    Observed, ObservedDatabase, ObservedMember, PlanInput, Step, Strategy,
    expand::{Expansion, Ways},
    plausible,
};
use crate::{
    fault::Fault,
    ids::{ClusterId, DatabaseName, Digest, MemberName},
    profile::Profile,
    spec::ClusterSpec,
    version::Version,
};
use std::collections::BTreeMap;

/// What could not be filled in, or cannot be right.
pub(crate) fn unfilled(profile: &Profile, cluster: &ClusterSpec) -> Vec<Fault> {
    let (Ok(from), Ok(to)) = (Version::new("1"), Version::new("2")) else { return Vec::new() };
    let (ways, mut faults) = expanded(profile, cluster, &from, &to);
    faults.extend(profile.ladder_of(cluster).err().map(|fault| *fault));
    faults.extend(profile.oldest_of(cluster).err().map(|fault| *fault));
    if faults.is_empty() {
        faults = plausible::doubts(ways.steps.iter().chain(&ways.undo).chain(&ways.restore));
    }
    faults
}

pub(crate) fn eligible(profile: &Profile, cluster: &ClusterSpec) -> BTreeMap<DatabaseName, Vec<MemberName>> {
    cluster.databases.keys().map(|d| (d.clone(), profile.migrating(cluster, d))).collect()
}

/// The steps of an offline upgrade, as far as they follow from the files alone.
fn expanded(profile: &Profile, cluster: &ClusterSpec, from: &Version, to: &Version) -> (Ways, Vec<Fault>) {
    let member = ObservedMember { version: Some(from.clone()), reachable: true, ..ObservedMember::default() };
    let observed = Observed {
        members: cluster.members.keys().map(|m| (m.clone(), member.clone())).collect(),
        databases: cluster.databases.keys().map(|d| (d.clone(), ObservedDatabase::default())).collect(),
        ..Observed::default()
    };
    let (id, digest) = (ClusterId(String::new()), Digest(String::new()));
    let input = PlanInput {
        cluster_id: &id,
        cluster,
        cluster_version: 0,
        cluster_digest: &digest,
        profile,
        observed: &observed,
        strategy: Strategy::Offline,
        to,
        parent: None,
        adopt: false,
        timings: None,
        reboot: false,
    };
    let upgraders = eligible(profile, cluster);
    let mut expansion = Expansion::new(&input, from, &upgraders);
    expansion.every_way();
    expansion.finish()
}

/// Those steps forward, of an abort and of a restore.
pub(crate) fn sketch(
    profile: &Profile,
    cluster: &ClusterSpec,
    from: &Version,
    to: &Version,
) -> [Vec<Step>; 3] {
    let (ways, _) = expanded(profile, cluster, from, to);
    [ways.steps, ways.undo, ways.restore]
}
