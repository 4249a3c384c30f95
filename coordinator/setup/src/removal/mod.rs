//! Undoing setup while the site serves: what goes, in which order, and what stays.
//!
//! The plan follows from what the hosts have now. Whoever asks does its first round, looks again and asks again, so a run
//! that broke off continues where it stopped.

mod obstacles;
mod record;

pub use obstacles::{AgentSeen, obstacles};
pub use record::RecordEntry;

use super::{Hosts, agent_file::MARK};
use lockkeeper_core::ids::MemberName;
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
};

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Traces {
    pub record: BTreeSet<RecordEntry>,
    /// What is there now, whoever put it there. Logins, access rules and the lines of holds are known only from the record.
    pub present: BTreeSet<RecordEntry>,
    /// The text of `agent.toml`.
    pub settings: Option<String>,
    /// Whether the agent runs, or starts at a boot.
    pub agent_enabled: bool,
    /// Whether the agent's own files are in its data directory.
    pub data: bool,
    /// Directories with staged or replaced releases, or with notes about releases.
    pub releases: Vec<String>,
    /// Paths that are never removed, each with the reason.
    pub kept: Vec<(Why, String)>,
    pub agent: AgentSeen,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ServerSeen {
    /// See [`lockkeeper_core::leftovers::FencingServer::name`].
    pub name: String,
    /// The host that reached it.
    pub asked_on: Option<MemberName>,
    pub error: Option<String>,
    /// The statements that remove the fencing table, temporary logins and scratch databases.
    pub statements: Vec<String>,
    /// What stays, for people.
    pub kept: Vec<String>,
    /// Whether the fencing table also serves another cluster.
    pub shared: bool,
    /// Databases of this cluster whose lockout has not ended.
    pub locked: Vec<String>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RemovalSite {
    pub hosts: BTreeMap<MemberName, Traces>,
    /// Of each database server; empty unless [`Self::needs_database`].
    pub servers: Vec<ServerSeen>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Why {
    Backup,
    /// It may be the only copy of the site's files.
    SiteFiles,
    Database,
    /// Setup did not create it, as far as is known.
    NotFromSetup,
    /// It is on the machine that ran setup.
    Local,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct KeptItem {
    pub kind: Why,
    /// Its host; empty if it is on none of the cluster's.
    pub host: String,
    /// A path or a description.
    pub what: String,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RemovalAction {
    /// Add to the record what a later run could no longer find out.
    Note(Vec<RecordEntry>),
    Remove(RecordEntry),
    /// Stop the agent, now and for later boots.
    StopAgent,
    /// Run these statements on the server of this name.
    CleanServer(String, Vec<String>),
    /// Remove the releases or notes in this directory.
    Releases(String),
    Data,
    /// Remove the record, and Lockkeeper's directories if they are empty.
    Record,
}

impl fmt::Display for RemovalAction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            RemovalAction::Note(_) => f.write_str("record the progress of the removal"),
            RemovalAction::Remove(RecordEntry::Upstream(name)) => {
                write!(f, "undo the changes to nginx for the upstream {name}")
            }
            RemovalAction::Remove(entry) => write!(f, "remove {}", entry.describe()),
            RemovalAction::StopAgent => f.write_str("stop and disable the agent"),
            RemovalAction::CleanServer(name, statements) => {
                write!(f, "run on {name}: {}", statements.join(" "))
            }
            RemovalAction::Releases(path) => write!(f, "remove what upgrades left in {path}"),
            RemovalAction::Data => f.write_str("remove the agent's identity, keys, history and audit log"),
            RemovalAction::Record => f.write_str("remove /etc/lockkeeper/setup-changes"),
        }
    }
}

/// What is done at once: each host's part in its order. The next round begins when all hosts are through.
pub type Round = Vec<(MemberName, RemovalAction)>;

impl Traces {
    fn settings_are_setups(&self) -> bool {
        self.settings.as_ref().is_some_and(|text| text.starts_with(MARK))
    }

    fn has_any(&self) -> bool {
        !self.record.is_empty()
            || self.agent_enabled
            || self.data
            || self.settings_are_setups()
            || self.present.iter().any(|entry| matches!(entry, RecordEntry::Guard(_)))
    }

    /// Whether setup created this. Releases up to 0.3.0 kept no record, but marked their `agent.toml`.
    fn is_setups(&self, entry: &RecordEntry, hosts: &Hosts) -> bool {
        let unrecorded = self.has_any() && !self.record.contains(&RecordEntry::Complete);
        let by_old_setup = unrecorded && self.settings_are_setups();
        let has_package = self.present.iter().any(|entry| matches!(entry, RecordEntry::Package(_)));
        match entry {
            // Whoever deleted the mark wants to keep the file.
            RecordEntry::Settings => self.settings_are_setups(),
            _ if self.record.contains(entry) => true,
            RecordEntry::Upstream(_) => unrecorded,
            RecordEntry::Secret(name) => by_old_setup && hosts.secrets.contains_key(name),
            RecordEntry::Unit | RecordEntry::Program | RecordEntry::Group => by_old_setup && !has_package,
            // Without an agent a guard could only refuse starts.
            RecordEntry::Guard(_) => true,
            _ => false,
        }
    }

    fn removable<'t>(&'t self, hosts: &'t Hosts) -> impl Iterator<Item = &'t RecordEntry> {
        self.present.iter().filter(move |entry| self.is_setups(entry, hosts))
    }
}

impl RemovalSite {
    fn recorded(&self, entry: &RecordEntry) -> bool {
        self.hosts.values().any(|traces| traces.record.contains(entry))
    }

    /// Whether the database servers have to be asked: agents may have been there, and their login has not been removed.
    pub fn needs_database(&self) -> bool {
        self.hosts.values().any(|traces| traces.data) && !self.recorded(&RecordEntry::DatabaseDone)
    }

    /// What has been or will be recorded of the database servers.
    fn database_notes(&self, keep_database: bool) -> BTreeSet<RecordEntry> {
        let records = self.hosts.values().flat_map(|traces| &traces.record);
        let earlier =
            records.filter(|entry| matches!(entry, RecordEntry::Kept(_) | RecordEntry::LoginStays)).cloned();
        let kept = self.servers.iter().flat_map(|server| {
            server.kept.iter().map(|what| RecordEntry::Kept(format!("{}: {what}", server.name)))
        });
        let stays = keep_database || self.servers.iter().any(|server| server.shared);
        earlier.chain(kept).chain(stays.then_some(RecordEntry::LoginStays)).collect()
    }

    /// Everything that is still to do.
    pub fn rounds(&self, hosts: &Hosts, keep_database: bool) -> Vec<Round> {
        let each = |undos: &dyn Fn(&Traces) -> Vec<RemovalAction>| -> Round {
            let all = hosts.hosts.iter().filter_map(|host| Some((&host.name, self.hosts.get(&host.name)?)));
            let all = all.filter(|(_, traces)| traces.has_any());
            all.flat_map(|(name, traces)| undos(traces).into_iter().map(|undo| (name.clone(), undo)))
                .collect()
        };
        let remove = |traces: &Traces, which: fn(&RecordEntry) -> bool| -> Vec<RemovalAction> {
            traces.removable(hosts).filter(|entry| which(entry)).cloned().map(RemovalAction::Remove).collect()
        };
        // The mark comes last, so that a record which has it has all.
        let note = |traces: &Traces, mut entries: Vec<RecordEntry>, mark: RecordEntry| {
            let is_new = !traces.record.contains(&mark);
            entries.push(mark);
            Vec::from_iter(is_new.then_some(RemovalAction::Note(entries)))
        };
        let notes = self.database_notes(keep_database);
        let clean = self.servers.iter().filter(|server| !server.statements.is_empty()).filter_map(|server| {
            Some((
                server.asked_on.clone()?,
                RemovalAction::CleanServer(server.name.clone(), server.statements.clone()),
            ))
        });
        let rounds = [
            each(&|traces| {
                note(traces, traces.removable(hosts).cloned().collect(), RecordEntry::RemovalBegun)
            }),
            // Before any agent stops: a guard without a quorum may refuse a restart of the application.
            each(&|traces| remove(traces, |entry| matches!(entry, RecordEntry::Guard(_)))),
            each(&|traces| {
                let stop = traces.agent_enabled.then_some(RemovalAction::StopAgent);
                let holds = traces.record.iter().filter(|entry| matches!(entry, RecordEntry::Hold(_)));
                let upstreams = remove(traces, |entry| matches!(entry, RecordEntry::Upstream(_)));
                stop.into_iter().chain(holds.cloned().map(RemovalAction::Remove)).chain(upstreams).collect()
            }),
            clean.collect(),
            each(&|traces| note(traces, notes.iter().cloned().collect(), RecordEntry::DatabaseDone)),
            each(&|traces| {
                let access = traces
                    .record
                    .iter()
                    .filter(|entry| entry.is_access() && !notes.contains(&RecordEntry::LoginStays));
                // The login first: it may turn out that it has to stay, and then it needs its rules.
                access.rev().cloned().map(RemovalAction::Remove).collect()
            }),
            each(&|traces| {
                let releases = traces.releases.iter().cloned().map(RemovalAction::Releases);
                let own = releases.chain(traces.data.then_some(RemovalAction::Data));
                own.chain(remove(traces, RecordEntry::is_installation))
                    .chain([RemovalAction::Record])
                    .collect()
            }),
        ];
        rounds.into_iter().filter(|round| !round.is_empty()).collect()
    }

    /// What stays on the hosts and the database servers.
    pub fn left(&self, hosts: &Hosts, keep_database: bool) -> BTreeSet<KeptItem> {
        let notes = self.database_notes(keep_database);
        let in_database = |host: &str, entry: &RecordEntry| KeptItem {
            kind: Why::Database,
            host: host.to_owned(),
            what: entry.describe(),
        };
        let mut all: BTreeSet<KeptItem> = notes
            .iter()
            .filter(|entry| matches!(entry, RecordEntry::Kept(_)))
            .map(|entry| in_database("", entry))
            .collect();
        for (name, traces) in &self.hosts {
            let here = |kind, what| KeptItem { kind, host: name.to_string(), what };
            all.extend(traces.kept.iter().map(|(kind, path)| here(*kind, path.clone())));
            let foreign = traces.present.iter().filter(|entry| !traces.is_setups(entry, hosts));
            all.extend(foreign.map(|entry| here(Why::NotFromSetup, entry.describe())));
            let access = traces
                .record
                .iter()
                .filter(|entry| entry.is_access() && notes.contains(&RecordEntry::LoginStays));
            all.extend(access.map(|entry| in_database(name.as_str(), entry)));
        }
        all
    }
}
