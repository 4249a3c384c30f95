//! What the planner would say of a proposal.

use super::Proposal;
use lockkeeper_core::{
    cluster::read_cluster,
    fault::{Fault, Report, Severity},
    ids::{ClusterId, Digest},
    plan::{ActionKind, Observed, ObservedDatabase, ObservedMember, PlanInput, Strategy, plan},
    profile::ProfileCatalog,
};

/// The errors of an upgrade with this cluster file, if every host answers. Which versions it is between is not known yet.
fn planned(text: &str) -> Result<(), Report> {
    let catalog = ProfileCatalog::built_in();
    let (cluster, _) = read_cluster("cluster.toml", text, &catalog)?;
    let Some(profile) = catalog.get(&cluster.profile) else { return Ok(()) };
    let ladder = profile.ladder_of(&cluster).map_err(|fault| Report::one(*fault))?;
    let Some((from, to)) = ladder.example() else { return Ok(()) };
    let member = |name| ObservedMember {
        version: cluster.members.contains_key(name).then(|| from.clone()),
        reachable: true,
        actions: ActionKind::ALL.iter().copied().collect(),
        ..ObservedMember::default()
    };
    let database = ObservedDatabase { identity: "proposed".to_owned(), schema: "1".to_owned() };
    let observed = Observed {
        members: cluster.agents().map(|(name, _)| (name.clone(), member(name))).collect(),
        databases: cluster.databases.keys().map(|name| (name.clone(), database.clone())).collect(),
        ..Observed::default()
    };
    let input = PlanInput {
        cluster_id: &ClusterId("proposed".to_owned()),
        cluster: &cluster,
        cluster_version: 1,
        cluster_digest: &Digest::of(text.as_bytes()),
        profile,
        observed: &observed,
        strategy: Strategy::Offline,
        to: &to,
        parent: None,
        adopt: false,
        timings: None,
        reboot: false,
    };
    plan(&input).map(drop)
}

impl Proposal {
    /// Why no upgrade could be planned with these files, even with every guess confirmed. Empty while a value is missing.
    pub fn obstacles(&self) -> Vec<Fault> {
        let Some(text) = self.cluster.confirmed() else { return Vec::new() };
        let mut faults = planned(&text).err().map(|report| report.faults).unwrap_or_default();
        faults.retain(|fault| fault.severity == Severity::Error);
        faults
    }
}
