//! What `hosts.toml` says, checked.

use super::{Database, HoldTarget};
use lockkeeper_core::{
    cluster::SecretRef,
    identity::Role,
    ids::{ActorName, ClusterName, MemberName},
    profile::Profile,
    spec::{BalancerKind, ClusterSpec},
};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Hosts {
    pub cluster: ClusterName,
    /// The cluster file that is put into force, relative to `hosts.toml`.
    pub cluster_file: Option<String>,
    /// Its profile, if that is not built in; relative too.
    pub profile_file: Option<String>,
    /// With whom a copy of one of these machines may still talk.
    pub isolation: Isolation,
    /// Members, then witnesses, each in the order of the file. The first one founds the group.
    pub hosts: Vec<Host>,
    /// Who gets a certificate, and for what.
    pub people: BTreeMap<ActorName, Role>,
    /// Files below `/etc/lockkeeper/secrets`, and where their content is found on the machine that sets up.
    pub secrets: BTreeMap<String, SecretRef>,
    /// The database server, if setup is to prepare it.
    pub database: Option<Database>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Host {
    /// Its agent's name in the cluster file.
    pub name: MemberName,
    /// Where its agent is reached, `HOST:PORT`.
    pub address: String,
    /// What `ssh` is told.
    pub ssh: String,
    /// The application's units, which get the boot guard.
    pub units: Vec<String>,
    /// The upstreams of its nginx that Lockkeeper manages.
    pub upstreams: Vec<Upstream>,
    /// Its backends and upstreams with `hold = "auto"`.
    #[serde(rename = "holders")]
    pub hold_targets: Vec<HoldTarget>,
    /// The secrets that it has no use for.
    pub withheld: Vec<String>,
}

/// An upstream of nginx that the cluster file names.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Upstream {
    pub name: String,
    /// The address of its server, if it has only one.
    pub only_server: Option<String>,
    /// nginx and its options; empty for the usual one.
    pub command: Vec<String>,
}

/// `[isolation]` of every `agent.toml`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Isolation {
    /// `IP` or `IP:PORT`.
    pub allow: Vec<String>,
    /// `IP:PORT`.
    pub forbidden: Vec<String>,
}

impl Hosts {
    /// Adds what the cluster file says of each host.
    pub fn complete(&mut self, spec: &ClusterSpec, profile: &Profile) {
        let elsewhere = serde_json::to_string(&ClusterSpec { databases: BTreeMap::new(), ..spec.clone() })
            .unwrap_or_default();
        for host in &mut self.hosts {
            let is_member = spec.members.contains_key(&host.name);
            if is_member && host.units.is_empty() {
                host.units = profile.units(spec, &host.name);
            }
            if is_member && profile.needs_container_guard(spec) {
                host.units.push(lockkeeper_core::compose::GUARD_UNIT.to_owned());
            }
            let own = spec.balancers.values().filter(|balancer| balancer.executors.contains(&host.name));
            host.upstreams = own
                .filter_map(|balancer| match &balancer.kind {
                    BalancerKind::Nginx { upstream, command } => {
                        let mut servers = balancer.servers.values();
                        let only_server =
                            servers.next().filter(|first| servers.all(|other| other == *first)).cloned();
                        Some(Upstream { name: upstream.clone(), only_server, command: command.clone() })
                    }
                    _ => None,
                })
                .collect();
            host.hold_targets =
                spec.balancers.values().filter_map(|balancer| HoldTarget::on(&host.name, balancer)).collect();
            // Members read every database before a start. Who needs a secret that no database names is unknown, so all get it.
            let is_unused = |name: &&String| {
                let path = format!("/etc/lockkeeper/secrets/{name}\"");
                let mut users = spec
                    .databases
                    .values()
                    .filter(|database| serde_json::to_string(database).is_ok_and(|json| json.contains(&path)))
                    .peekable();
                !is_member
                    && !elsewhere.contains(&path)
                    && users.peek().is_some()
                    && users.all(|database| {
                        !database.executors.is_empty() && !database.executors.contains(&host.name)
                    })
            };
            host.withheld = self.secrets.keys().filter(is_unused).cloned().collect();
        }
    }
}
