//! What forbids a removal now.

use super::RemovalSite;
use crate::{
    Hosts,
    agent_file::{Verdict, assess},
};
use lockkeeper_core::{
    preflight::Finding,
    rollout::Word,
    spec::{BalancerKind, ClusterSpec},
};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// What the agent of one host says. An agent that is stopped says nothing but what its guard would decide.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AgentSeen {
    pub cluster: Option<String>,
    pub agents: BTreeSet<String>,
    /// The rollout that has not ended.
    pub rollout: Option<u64>,
    /// Whether a trial runs on this host.
    pub trial: bool,
    /// Why `lockkeeper agent removable` says no.
    pub needed: Option<String>,
    pub findings: Vec<Finding>,
}

/// Each with its remedy.
pub fn obstacles(hosts: &Hosts, spec: Option<&ClusterSpec>, site: &RemovalSite) -> BTreeSet<String> {
    let mut all = BTreeSet::new();
    for (host, traces) in hosts.hosts.iter().filter_map(|host| Some((host, site.hosts.get(&host.name)?))) {
        let (name, agent) = (&host.name, &traces.agent);
        if let Verdict::Foreign(found) = assess(traces.settings.as_deref(), hosts, host) {
            all.insert(format!("{name}: {found}: correct hosts.toml"));
        }
        if let Some(other) = agent.cluster.as_ref().filter(|cluster| *cluster != hosts.cluster.as_str()) {
            all.insert(format!(
                "{name} belongs to the cluster {other}, not to {}: correct hosts.toml",
                hosts.cluster
            ));
        }
        let unlisted =
            agent.agents.iter().filter(|one| hosts.hosts.iter().all(|host| host.name.as_str() != *one));
        all.extend(unlisted.map(|one| {
            format!("{one} is in the cluster and not in hosts.toml: add it, or if it is gone, run `lockkeeper member remove {one}`")
        }));
        if let Some(id) = agent.rollout {
            all.insert(format!(
                "rollout {id} has not ended: finish it or roll it back; see `lockkeeper status --why`"
            ));
        } else if let Some(why) = &agent.needed {
            all.insert(format!("{name}: {why}"));
        }
        if agent.trial {
            all.insert(format!("a trial is running on {name}: wait for its end"));
        }
        let drained = agent.findings.iter().filter(|finding| finding.code == Word::LeftOut.as_str());
        all.extend(
            drained.map(|finding| format!("{}: {}; {}", finding.subject, finding.text, finding.remedy)),
        );
    }
    if site.hosts.values().any(|traces| traces.agent_enabled) {
        let balancers = spec.iter().flat_map(|spec| &spec.balancers);
        all.extend(balancers.filter(|(_, one)| matches!(one.kind, BalancerKind::Health { .. })).map(|(name, _)| {
            format!(
                "the balancer {name} checks Lockkeeper's health URL, and would lose all members: let it check the application, \
                 then delete [balancers.{name}] from the cluster file and apply that"
            )
        }));
    }
    for server in &site.servers {
        let name = &server.name;
        all.extend(server.error.iter().map(|why| {
            format!("the database server {name} cannot be asked ({why}): fix that, or leave it as it is with --keep-database")
        }));
        all.extend(server.locked.iter().map(|database| {
            format!("the database {database} on {name} is still locked out: `lockkeeper doctor` says how to unlock it")
        }));
    }
    all
}
