//! What is to be done next, from what was seen. Whoever asks does it, tells what became of it, and asks again until nothing is
//! left; so a run that broke off goes on where it stopped, and a second one finds nothing.

use super::{
    Database, DatabaseSeen, HoldTarget, Host, Hosts, Upstream,
    agent_file::{Verdict, agent_file, assess},
};
use lockkeeper_core::{
    identity::Role,
    ids::{ActorName, ClusterName, MemberName},
};
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
};

#[derive(Debug, Clone)]
pub struct Wanted {
    pub hosts: Hosts,
    /// The text of the cluster file that is to be put into force.
    pub cluster_file: Option<String>,
    /// The checksum of each secret, as `sha256sum` prints it.
    pub secrets: BTreeMap<String, String>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HostSeen {
    /// The build that is installed.
    pub program: Option<String>,
    pub service: bool,
    /// The text of its `agent.toml`.
    pub settings: Option<String>,
    /// Checksums of the files below `/etc/lockkeeper/secrets`.
    pub secrets: BTreeMap<String, String>,
    /// Whether it is a node of some group.
    pub enrolled: bool,
    /// Whether its agent starts at a boot.
    pub enabled: bool,
    /// Whether its agent answers.
    pub running: bool,
    /// Whether its agent began before `agent.toml` was written last.
    pub outdated: bool,
    /// Whether files of the founding wait there for whoever sets up.
    pub founding: bool,
    /// People whose certificates may have been made and were never fetched.
    pub unfetched: BTreeSet<String>,
    /// The application's units that were asked for.
    pub units: BTreeMap<String, ApplicationUnit>,
    /// The upstreams of its nginx that include Lockkeeper's file.
    pub upstreams: BTreeSet<String>,
    /// The upstreams that its nginx lacks: the files whose `proxy_pass` can become each, or why none can.
    pub absent_upstreams: BTreeMap<String, Result<Vec<String>, String>>,
    /// The backends and upstreams that can hold requests.
    #[serde(rename = "holders")]
    pub hold_targets: BTreeSet<HoldTarget>,
    /// What the database server on it has, or why it could not be asked.
    pub database: Option<Result<DatabaseSeen, String>>,
}

/// The application's unit on a host.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum ApplicationUnit {
    Missing,
    /// It starts without asking, or has a guard of 0.3.0 or older that the installed build can replace.
    Unguarded,
    /// It has such a guard, and the installed build knows no other.
    OldGuard,
    /// The boot guard stands before its start.
    Guarded,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct GroupFacts {
    pub cluster: String,
    pub members: BTreeSet<String>,
    /// Who has or had a certificate.
    pub people: BTreeMap<String, Person>,
    /// Those of them whose certificate has expired, and whom a permission to renew would let in again.
    pub expired: BTreeSet<ActorName>,
    /// The cluster file in force.
    pub cluster_file: Option<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Person {
    Has(Role),
    /// Never again.
    Revoked,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SetupFacts {
    pub hosts: BTreeMap<MemberName, HostSeen>,
    pub group: GroupFacts,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HostAction {
    pub on: MemberName,
    pub deed: Deed,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Deed {
    /// Install program, unit, group and directories.
    Install,
    Secret(String),
    Settings(String),
    /// Put the boot guard before an application's start.
    Guard(String),
    /// Move the servers of this nginx upstream into Lockkeeper's file.
    Upstream(Upstream),
    /// Create this upstream from the `proxy_pass` directives in these files.
    NewUpstream(Upstream, Vec<String>),
    /// Add the lines that hold requests.
    Hold(HoldTarget),
    /// Add these lines to `pg_hba.conf`.
    Rules(Database, Vec<String>),
    Login(Database),
    /// Start the agent, now and at each boot.
    Start,
    /// Let the agent read its settings.
    Restart,
    /// Make the group of this one node.
    Found(ClusterName),
    /// Fetch the root key and the first admin's context, and remove them there.
    Fetch,
    /// Put the cluster file into force.
    ClusterFile,
    Join,
    Person(ActorName, Role),
    /// Permit the renewal of somebody's expired certificate.
    Renew(ActorName),
}

impl fmt::Display for Deed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Deed::Install => f.write_str("install lockkeeper"),
            Deed::Secret(name) => write!(f, "write secrets/{name}"),
            Deed::Settings(_) => f.write_str("write agent.toml"),
            Deed::Guard(unit) if unit == lockkeeper_core::compose::GUARD_UNIT => {
                write!(f, "add the boot guard of the application's containers, {unit}")
            }
            Deed::Guard(unit) => write!(f, "add the boot guard to {unit}"),
            Deed::Upstream(Upstream { name, .. }) => {
                write!(f, "move the servers of nginx upstream {name} to an included file")
            }
            Deed::NewUpstream(Upstream { name, only_server, .. }, files) => {
                let (address, files) = (only_server.as_deref().unwrap_or_default(), files.join(", "));
                write!(f, "turn proxy_pass http://{address} in {files} into the nginx upstream {name}")
            }
            Deed::Hold(target) => {
                let reload =
                    if matches!(target, HoldTarget::Haproxy(..)) { ", and reload HAProxy" } else { "" };
                write!(f, "add the lines that hold requests to {target}{reload}")
            }
            Deed::Rules(..) => f.write_str("add access rules to pg_hba.conf"),
            Deed::Login(_) => f.write_str("create the database login lockkeeper"),
            Deed::Start => f.write_str("start the agent"),
            Deed::Restart => f.write_str("restart the agent, for its new agent.toml"),
            Deed::Found(cluster) => write!(f, "create the cluster {cluster}"),
            Deed::Fetch => f.write_str("fetch the root key and the admin's context"),
            Deed::ClusterFile => f.write_str("apply the cluster file"),
            Deed::Join => f.write_str("join the cluster"),
            Deed::Person(name, role) => write!(f, "issue a certificate for {name}, {role}"),
            Deed::Renew(name) => write!(f, "let {name} renew the expired certificate"),
        }
    }
}

/// The next acts: those of one host in their order, those of different hosts at the same time. None when all is as it should be.
pub fn next(wanted: &Wanted, seen: &SetupFacts) -> Vec<HostAction> {
    let hosts = &wanted.hosts.hosts;
    let alone: Vec<HostAction> = hosts.iter().flat_map(|host| alone(wanted, host, &seen.of(host))).collect();
    if !alone.is_empty() {
        return alone;
    }
    let Some(home) = seen.home(&wanted.hosts) else {
        // Members come first in the file; whoever reads it makes sure that there is one.
        let founding = [Deed::Found(wanted.hosts.cluster.clone()), Deed::Start];
        return hosts.first().map(|first| founding.map(|deed| first.act(deed)).into()).unwrap_or_default();
    };
    let there = seen.of(home);
    let mut first = Vec::new();
    if there.founding {
        first.push(home.act(Deed::Fetch));
    }
    // Another one in force was put there by somebody, and plans may rest on it.
    if wanted.cluster_file.is_some() && seen.group.cluster_file.is_none() {
        first.push(home.act(Deed::ClusterFile));
    }
    if !first.is_empty() {
        return first;
    }
    let joins: Vec<HostAction> = hosts
        .iter()
        .filter(|host| !seen.of(host).enrolled)
        .flat_map(|host| [Deed::Join, Deed::Start].map(|deed| host.act(deed)))
        .collect();
    if !joins.is_empty() {
        return joins;
    }
    // Agents that answer do so again soon, but a group must not lose its quorum meanwhile.
    if let Some(host) = hosts.iter().find(|host| seen.of(host).outdated) {
        return vec![host.act(Deed::Restart)];
    }
    let lacks = |(name, _): &(&ActorName, &Role)| {
        !seen.group.people.contains_key(name.as_str()) || there.unfetched.contains(name.as_str())
    };
    let people = wanted.hosts.people.iter().filter(lacks);
    let new = people.map(|(name, role)| Deed::Person(name.clone(), *role));
    // Whoever was taken out of the file stays out. The first admin is never in it.
    let belongs = |name: &&ActorName| wanted.hosts.people.contains_key(*name) || name.as_str() == "admin";
    let expired = seen.group.expired.iter().filter(belongs).cloned().map(Deed::Renew);
    let people: Vec<HostAction> = new.chain(expired).map(|deed| home.act(deed)).collect();
    if !people.is_empty() {
        return people;
    }
    // Last, so that a balancer that refuses the lines leaves a cluster whose file can be changed.
    let holds = |host: &Host| -> Vec<HostAction> {
        let lacking = host.hold_targets.iter().filter(|target| !seen.of(host).hold_targets.contains(*target));
        lacking.map(|target| host.act(Deed::Hold(target.clone()))).collect()
    };
    hosts.iter().flat_map(holds).collect()
}

/// What a host lacks before it needs anybody else.
fn alone(wanted: &Wanted, host: &Host, seen: &HostSeen) -> Vec<HostAction> {
    let mut deeds = Vec::new();
    if seen.program.is_none() || !seen.service {
        deeds.push(Deed::Install);
    }
    let missing = wanted
        .secrets
        .iter()
        .filter(|(name, sum)| seen.secrets.get(*name) != Some(sum) && !host.withheld.contains(name));
    deeds.extend(missing.map(|(name, _)| Deed::Secret(name.clone())));
    if assess(seen.settings.as_deref(), &wanted.hosts, host) == Verdict::Write {
        deeds.push(Deed::Settings(agent_file(&wanted.hosts, host)));
    }
    deeds.extend(
        host.units
            .iter()
            .filter(|unit| seen.units.get(*unit) == Some(&ApplicationUnit::Unguarded))
            .cloned()
            .map(Deed::Guard),
    );
    for upstream in host.upstreams.iter().filter(|upstream| !seen.upstreams.contains(&upstream.name)) {
        deeds.push(match seen.absent_upstreams.get(&upstream.name) {
            Some(Ok(files)) => Deed::NewUpstream(upstream.clone(), files.clone()),
            Some(Err(_)) | None => Deed::Upstream(upstream.clone()),
        });
    }
    if let (Some(database), Some(Ok(there))) = (&wanted.hosts.database, &seen.database) {
        let missing: Vec<String> =
            database.rules.iter().filter(|rule| !there.rules.contains(*rule)).cloned().collect();
        if !missing.is_empty() {
            deeds.push(Deed::Rules(database.clone(), missing));
        }
        if !there.login {
            deeds.push(Deed::Login(database.clone()));
        }
    }
    if seen.enrolled && !(seen.enabled && seen.running) {
        deeds.push(Deed::Start);
    }
    deeds.into_iter().map(|deed| host.act(deed)).collect()
}

/// Something that setup must not get over by itself.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Unfit {
    pub on: MemberName,
    pub found: String,
    pub then: String,
}

/// Everything in the way, so that it is told before the first act.
pub fn unfit(wanted: &Wanted, seen: &SetupFacts) -> Vec<Unfit> {
    let mut all = Vec::new();
    let home = seen.home(&wanted.hosts);
    for host in &wanted.hosts.hosts {
        let here = seen.of(host);
        let mut tell = |found: String, then: &str| {
            all.push(Unfit { on: host.name.clone(), found, then: then.to_owned() });
        };
        if let Verdict::Foreign(found) = assess(here.settings.as_deref(), &wanted.hosts, host) {
            tell(found, "correct hosts.toml, or that file");
        }
        for unit in host.units.iter().filter(|unit| here.units.get(*unit) == Some(&ApplicationUnit::Missing))
        {
            tell(format!("there is no unit {unit}"), "install the application first, or correct `unit`");
        }
        for (name, found) in &here.absent_upstreams {
            if let Err(why) = found {
                let then = "correct the balancer in the cluster file, or write that upstream yourself";
                tell(format!("nginx has no upstream {name}, and it cannot be created: {why}"), then);
            }
        }
        // An existing cluster must be able to take a host back while its database is down.
        if let Some(Err(why)) =
            here.database.as_ref().filter(|_| seen.hosts.values().all(|host| !host.enrolled))
        {
            let then = "correct [database] in hosts.toml, or delete it and create the login and access rules yourself";
            tell(format!("its database server cannot be asked ({why})"), then);
        }
        if here.enrolled && home.is_some() && !seen.group.members.contains(host.name.as_str()) {
            let text = format!(
                "it is already set up as a node, but cluster {} does not know it",
                wanted.hosts.cluster
            );
            tell(
                text,
                "to let it join: systemctl disable --now lockkeeper, and move /var/lib/lockkeeper away",
            );
        }
    }
    let Some(home) = home else { return all };
    let mut tell = |found: String, then: &str| {
        all.push(Unfit { on: home.name.clone(), found, then: then.to_owned() });
    };
    if seen.group.cluster != wanted.hosts.cluster.as_str() {
        let found =
            format!("it belongs to the cluster {}, not to {}", seen.group.cluster, wanted.hosts.cluster);
        tell(found, "correct `cluster` in hosts.toml, or name other hosts");
    }
    for (name, role) in &wanted.hosts.people {
        match seen.group.people.get(name.as_str()) {
            Some(Person::Revoked) => {
                tell(
                    format!("the group has revoked {name}"),
                    "a revoked name cannot be reused: choose another one",
                );
            }
            Some(Person::Has(other)) if other != role => tell(
                format!("{name} has a certificate as {other}, hosts.toml says {role}"),
                "correct hosts.toml, or change the role with lockkeeper operator create",
            ),
            Some(Person::Has(_)) | None => {}
        }
    }
    all
}

/// What differs from the files and is a person's to decide.
pub fn notes(wanted: &Wanted, seen: &SetupFacts) -> Vec<String> {
    let mut all = Vec::new();
    if let (Some(ours), Some(theirs)) = (&wanted.cluster_file, &seen.group.cluster_file)
        && ours != theirs
    {
        let name = wanted.hosts.cluster_file.as_deref().unwrap_or("cluster.toml");
        all.push(format!(
            "the applied cluster file differs from {name}: compare with `lockkeeper cluster show`, then `lockkeeper cluster apply`"
        ));
    }
    for host in &wanted.hosts.hosts {
        let left = host.withheld.iter().filter(|name| seen.of(host).secrets.contains_key(*name));
        all.extend(left.map(|name| {
            format!("{} does not need /etc/lockkeeper/secrets/{name}: delete it there", host.name)
        }));
        if let Some(Err(why)) = seen.of(host).database {
            all.push(format!("the database login and access rules on {} were not checked: {why}", host.name));
        }
        if seen.of(host).units.values().any(|unit| *unit == ApplicationUnit::OldGuard) {
            all.push(format!(
                "the boot guard on {} runs as root with the application's environment (LK7453): update Lockkeeper there, then repeat setup",
                host.name
            ));
        }
    }
    let builds: BTreeSet<&str> = seen.hosts.values().filter_map(|host| host.program.as_deref()).collect();
    if builds.len() > 1 {
        let builds = builds.into_iter().collect::<Vec<_>>().join(", ");
        all.push(format!("the hosts have different builds ({builds}): update the agents one at a time"));
    }
    all
}

impl SetupFacts {
    /// The world once these acts were done well.
    pub fn after(&mut self, wanted: &Wanted, acts: &[HostAction]) {
        for HostAction { on, deed } in acts {
            let host = self.hosts.entry(on.clone()).or_default();
            match deed {
                Deed::Install => {
                    host.program.get_or_insert_with(String::new);
                    host.service = true;
                }
                Deed::Secret(name) => {
                    host.secrets
                        .extend(wanted.secrets.get_key_value(name).map(|(n, d)| (n.clone(), d.clone())));
                }
                Deed::Settings(text) => {
                    host.settings = Some(text.clone());
                    host.outdated = host.running;
                }
                Deed::Guard(unit) => drop(host.units.insert(unit.clone(), ApplicationUnit::Guarded)),
                Deed::Upstream(upstream) | Deed::NewUpstream(upstream, _) => {
                    host.absent_upstreams.remove(&upstream.name);
                    host.upstreams.insert(upstream.name.clone());
                }
                Deed::Hold(target) => drop(host.hold_targets.insert(target.clone())),
                Deed::Rules(_, lines) => {
                    host.database
                        .iter_mut()
                        .flatten()
                        .for_each(|there| there.rules.extend(lines.iter().cloned()));
                }
                Deed::Login(_) => host.database.iter_mut().flatten().for_each(|there| there.login = true),
                Deed::Start => (host.enabled, host.running) = (true, true),
                Deed::Restart => host.outdated = false,
                Deed::Found(cluster) => {
                    (host.enrolled, host.founding) = (true, true);
                    self.group.cluster = cluster.to_string();
                    self.group.members.insert(on.to_string());
                }
                Deed::Renew(name) => drop(self.group.expired.remove(name)),
                Deed::Fetch => host.founding = false,
                Deed::ClusterFile => self.group.cluster_file.clone_from(&wanted.cluster_file),
                Deed::Join => {
                    host.enrolled = true;
                    self.group.members.insert(on.to_string());
                }
                Deed::Person(name, role) => {
                    host.unfetched.remove(name.as_str());
                    self.group.people.insert(name.to_string(), Person::Has(*role));
                }
            }
        }
    }

    /// What is right already, by host, in words.
    pub fn standing(&self, wanted: &Wanted) -> Vec<(MemberName, Vec<String>)> {
        let one = |host: &Host| {
            let seen = self.of(host);
            let secrets =
                wanted.secrets.iter().filter(|(name, sum)| seen.secrets.get(*name) == Some(sum)).count();
            let fits = assess(seen.settings.as_deref(), &wanted.hosts, host) == Verdict::Fits;
            let so = [
                seen.program.as_ref().map(|build| format!("lockkeeper {build}")),
                (secrets > 0).then(|| format!("{secrets} of {} secrets", wanted.secrets.len())),
                fits.then(|| "agent.toml".to_owned()),
                seen.units
                    .values()
                    .any(|unit| *unit == ApplicationUnit::Guarded)
                    .then(|| "boot guard".to_owned()),
                seen.database.iter().flatten().any(|there| there.login).then(|| "database login".to_owned()),
                (!seen.hold_targets.is_empty()).then(|| "can hold requests".to_owned()),
                seen.enrolled.then(|| "joined".to_owned()),
                seen.running.then(|| "agent runs".to_owned()),
            ];
            (host.name.clone(), so.into_iter().flatten().collect())
        };
        wanted.hosts.hosts.iter().map(one).collect()
    }

    /// The host that speaks for the group: the first one whose agent runs as a node.
    pub fn home<'h>(&self, hosts: &'h Hosts) -> Option<&'h Host> {
        hosts.hosts.iter().find(|host| {
            let seen = self.of(host);
            seen.enrolled && seen.running
        })
    }

    fn of(&self, host: &Host) -> HostSeen {
        self.hosts.get(&host.name).cloned().unwrap_or_default()
    }
}

impl Host {
    fn act(&self, deed: Deed) -> HostAction {
        HostAction { on: self.name.clone(), deed }
    }
}
