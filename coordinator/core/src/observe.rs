//! What is looked at before a plan is made, and what was seen: the questions to a host and its answers.
//!
//! Knows nothing about how a host looks.

mod drift;
mod exits;
mod files;
mod foreign;
mod health;
mod output;
mod overlooked;
mod replication;
mod responses;
mod rollback;
mod servers;
mod shared;
mod usage;

pub use crate::step::account::{AccountQuery, SeenAccount};
pub use drift::{Drift, DriftQuery, SiteChange};
pub use exits::{Exit, ExitBaseline, ExitHistory, ExitVerdict, ExitWatch};
pub use files::{FileFacts, PackQuery, PackedFiles, StagingQuery};
pub use foreign::{ForeignLock, ForeignLocks, Life, Tool, Writer};
pub use health::{ExpectedService, Health, HealthQuery, HealthState};
pub use output::{OutputPart, OutputQuery};
pub use overlooked::{ClientSocket, Overlooked};
pub use replication::{Fence, Replication, Standby};
pub use responses::{Responses, ResponsesQuery};
pub use rollback::{RollbackFacts, RollbackQuery, WrittenRows};
pub use servers::{LockoutFacts, ServerFacts};
pub use shared::DirectoryFacts;
pub use usage::{PagesQuery, Usage, UsageQuery, WriteActivity, WritesQuery};

use crate::step::{ActionKind, HostCondition};
use crate::{
    cluster::{BalancerSpec, DatabaseSpec},
    ids::{BalancerName, DatabaseName, MemberName, SettingName},
    plan::{
        action::{CommandSpec, Probe, ServiceAction},
        trial::{TrialAsk, Trials},
    },
    profile::VersionQuery,
    time::Millis,
};
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
};

/// What each agent said, or why nothing.
pub type Looks = BTreeMap<MemberName, Result<HostFacts, String>>;

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct FactsQuery {
    /// What to count at balancers. An agent asks only itself for that.
    #[serde(skip)]
    pub responses: BTreeMap<String, ResponsesQuery>,
    /// The same for pages and writes.
    #[serde(skip)]
    pub usage: UsageQuery,
    /// What may have changed since the set-up. With `machine` it is checked now; otherwise the last result is told.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub drift: Option<Box<DriftQuery>>,
    /// With `prove`: what the cluster file says of the site, to compare with what the host shows.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub site: Option<Box<SiteQuery>>,
    /// With `prove`: each member's host, to compare with the addresses of its servers.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub hosts: BTreeMap<MemberName, String>,
    /// With `prove`: directories that all members must share.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub shared: Vec<String>,
    /// Commands whose account is wanted.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub accounts: Vec<AccountQuery>,
    /// With `prove`: services with whose settings a migration may be started here.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub launches: Vec<String>,
    /// What steps will need of this host.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub requires: Vec<Requirement>,
    /// Whether a plan's release is still the one that was tried; with `prove` also what it would do to the site's files.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub staging: Option<Box<StagingQuery>>,
    /// Files that a migration has written on this host.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pack: Option<PackQuery>,
    /// What an attempt has printed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub output: Option<OutputQuery>,
    /// Whether a rollback would work, and what it would lose.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rollback: Option<RollbackQuery>,
    /// Whether this member's application serves.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub health: Option<HealthQuery>,
    /// With `health`: also whether its workers and timers keep failing. An agent asks only itself for that.
    #[serde(skip)]
    pub exits: Option<ExitWatch>,
    /// How this member's application version is found; empty: unknown.
    pub version: Option<VersionQuery>,
    /// Databases to look at, when this agent is asked to.
    pub databases: BTreeMap<DatabaseName, DatabaseQuery>,
    /// Release directory to hash, empty for none.
    pub release: String,
    /// Paths in it that are not compared.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub own: Vec<String>,
    /// Also tell what each of its files is, for trees that differ.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub files: bool,
    /// Also test, by harmless real operations, what a rollout would need of `databases` and of these balancers, and
    /// that this machine could be isolated. For `check`, which a person runs; periodic checks do not do this.
    #[serde(default)]
    pub prove: Option<BTreeMap<BalancerName, BalancerSpec>>,
    /// With `prove`: by database and setting, the command that tells whether a rollout could change it.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub settings: BTreeMap<DatabaseName, BTreeMap<SettingName, CommandSpec>>,
    /// With `prove`: databases that this member may be told to upgrade, which a new login must be able to enter from here.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub enter: BTreeMap<DatabaseName, DatabaseSpec>,
    /// With `prove`: databases of which another agent tries what belongs to the server. A restore costs everybody there, and one
    /// tells enough.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub elsewhere: BTreeSet<DatabaseName>,
    /// With `prove`: this member's application, which should serve.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub application: Option<ApplicationQuery>,
    /// Balancers to ask for their servers' states, when this agent is asked to.
    #[serde(default)]
    pub balancers: BTreeMap<BalancerName, BalancerSpec>,
    /// Also look for other tools' locks in `databases`.
    #[serde(default)]
    pub locks: bool,
    /// Databases of which to tell whether they keep the application out.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub lockouts: BTreeMap<DatabaseName, DatabaseSpec>,
    /// Also tell how this machine is.
    #[serde(default)]
    pub machine: bool,
    /// What to do about a trial of an upgrade.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub trial: Option<TrialAsk>,
    /// From which byte on the output of the last trial is wanted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub trial_output: Option<u64>,
    /// Addresses of sessions, of which this host is to tell its own.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub addresses: BTreeSet<String>,
}

/// What the cluster file says of a site, as far as one host can see it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SiteQuery {
    /// The application's units on this host; none on a witness.
    pub units: Vec<String>,
    /// `HOST:PORT` of each database server.
    pub databases: Vec<String>,
    /// The host of each member.
    pub members: Vec<String>,
    /// The backends and upstreams that an upgrade drains.
    pub pools: Vec<String>,
    /// With release directories: that of the installed release, and the link to it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub release: Option<(String, String)>,
    /// The application's Compose project. With it, nothing else is set.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub project: Option<crate::compose::Project>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Requirement {
    pub subject: String,
    pub step: ActionKind,
    pub condition: HostCondition,
}

/// An application that should serve, and what a rollout would want to see of it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct ApplicationQuery {
    /// How it is worked, which tells whether it runs.
    pub service: ServiceAction,
    /// What passes when it is ready.
    pub ready: Vec<Probe>,
    /// By setting, the command that reads what a rollout would change on its host.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub settings: BTreeMap<SettingName, CommandSpec>,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct DatabaseQuery {
    pub spec: DatabaseSpec,
    /// SQL that answers the schema's version.
    pub schema: String,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HostFacts {
    /// The answers to `accounts`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub accounts: Vec<SeenAccount>,
    /// What could be counted of `responses`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub responses: BTreeMap<String, Responses>,
    /// The answer to `usage`.
    #[serde(default, skip_serializing_if = "Usage::is_empty")]
    pub usage: Usage,
    /// The answer to `drift`, once there is one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub drift: Option<Drift>,
    /// The answer to `site`: a sentence for each balancer that the cluster file does not explain, and for what could not be observed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unexplained: Vec<String>,
    /// The rest of that answer.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub overlooked: Vec<Overlooked>,
    /// With `prove`: by database, the disks that a trial would fill and that this host cannot see; none if it sees all.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub unseen_disks: BTreeMap<DatabaseName, Option<String>>,
    /// With `prove`: the bytes that are free for a trial's copy, of each database whose disks are all this host's.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub free_space: BTreeMap<DatabaseName, u64>,
    /// Where the paths of `shared` lead, as far as that is known.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub shared: BTreeMap<String, DirectoryFacts>,
    /// What the attempt has printed, if that was asked and it ran a command here.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub output: Option<Result<OutputPart, String>>,
    /// The answer to `pack`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pack: Option<Result<PackedFiles, String>>,
    /// Whether the release was found to differ from [`StagingQuery::tried`].
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub changed_since_trial: bool,
    /// With `staging`: the agent cannot see which files a migration changes.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub cannot_trace: bool,
    /// The answer about a rollback, if that was asked.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rollback: Option<RollbackFacts>,
    /// Whether the application serves, if that was asked.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub health: Option<Health>,
    pub version: Option<Result<String, String>>,
    /// Identity and schema version by database.
    pub databases: BTreeMap<DatabaseName, Result<DatabaseFacts, String>>,
    /// Tree hash of the asked release directory.
    pub release: Option<Result<String, String>>,
    /// What each of its files is, if it was asked for and there are not too many to tell.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub files: BTreeMap<String, String>,
    /// What was tried, if it was asked for.
    #[serde(default)]
    pub proofs: Vec<Proof>,
    /// Servers' states by balancer and member: `ready`, or a word for being out.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub balancers: BTreeMap<BalancerName, Result<BTreeMap<MemberName, String>, String>>,
    /// Those of them that leave it open whether requests are held, and are prepared for it.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub can_hold: BTreeSet<BalancerName>,
    /// Locks of other tools by database, if they were asked for; agents of an older build leave them out.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub locks: BTreeMap<DatabaseName, Result<ForeignLocks, String>>,
    /// The answers to `lockouts`, of the databases that could be read.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub locked: BTreeMap<DatabaseName, bool>,
    /// With `locks`: the servers of each database. Agents older than 0.3.0 do not say.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub servers: BTreeMap<DatabaseName, Result<ServerFacts, String>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub machine: Option<MachineFacts>,
    /// Whether this machine is cut off by an isolation of its own.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub isolated: bool,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub isolation_proven: bool,
    /// Whether the firewall would take the rules that are to isolate a copy of this machine, if there are any and that was
    /// to be tested.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub isolation: Option<Result<String, String>>,
    /// With `prove` or `machine`: whether a copy of this machine would cut its own network. Agents of an older build do not say.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub isolates: Option<bool>,
    /// The last trial of each database on this host. Agents of an older build try nothing, and say nothing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub trials: Option<Trials>,
    /// Those of the asked addresses that this host has. Agents of an older build do not say.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub addresses: Option<BTreeSet<String>>,
    /// With `machine`: settings of its `agent.toml` that have no effect.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub settings: Vec<SettingProblem>,
    /// What was still looked at when the time was over. Its values are missing, and nothing else is known of them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub late: Vec<Late>,
}

/// A setting of `agent.toml` that the agent cannot use, and runs without.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SettingProblem {
    pub code: String,
    pub text: String,
    pub remedy: String,
}

impl HostFacts {
    /// What is known of a host that lives and did not answer within `waited`: nothing but that.
    pub fn all_late(waited: Millis) -> Self {
        let all = Late { subject: String::new(), what: "the requested items".to_owned(), waited };
        Self { late: vec![all], ..Self::default() }
    }
}

/// A check that has exceeded its time: slow, and neither absent nor wrong.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Late {
    /// The database or balancer; empty: the host itself.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub subject: String,
    /// What is looked at, such as `the schema`.
    pub what: String,
    pub waited: Millis,
}

impl Late {
    /// [`Self::what`] of a release's hash.
    pub const RELEASE: &'static str = "its staged release";

    /// Its subject as findings name it, if the host of `member` has told it.
    pub fn subject_on<'a>(&'a self, member: &'a MemberName) -> &'a str {
        if self.subject.is_empty() { member.as_str() } else { &self.subject }
    }
}

impl fmt::Display for Late {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let of = if self.subject.is_empty() { String::new() } else { format!(" of {}", self.subject) };
        write!(f, "{}{of}, for {} so far", self.what, self.waited)
    }
}

/// The first file that two trees do not have alike.
pub fn first_difference<'a>(
    one: &'a BTreeMap<String, String>,
    other: &'a BTreeMap<String, String>,
) -> Option<&'a str> {
    let differs = |file: &&String| one.get(*file) != other.get(*file);
    one.keys().chain(other.keys()).filter(differs).min().map(String::as_str)
}

/// How a machine is, for `doctor`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MachineFacts {
    /// Its wall clock, unix ms.
    pub wall_ms: u64,
    /// Why its identity is weak, that is what a copy of its disk would not show; none: it is strong.
    pub weak: Option<String>,
    /// Digest of its installation's id, which is the same on machines that were made from one disk; empty: it has none.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub machine_id: String,
    /// How systemd ends the agent's unit, if that ends what the agent started too: unit and `KillMode`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ends_steps: Option<String>,
    /// Room where the agent keeps its data, and where backup sets of its databases go.
    pub rooms: Vec<Result<Room, String>>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Room {
    pub directory: String,
    /// Bytes that may still be written.
    pub free: u64,
    /// Bytes it has.
    pub size: u64,
}

/// What [`Proof`] calls the members' application: all of them have the same.
pub const APPLICATION: &str = "application";

/// The act of a [`Proof`] that says how the backup could be made faster.
pub const BACKUP_ADVICE: &str = "choose a backup method";

/// The act of a [`Proof`] that names the databases which rollouts have kept on the server.
pub const KEPT_DATABASES: &str = "list kept databases";

/// The act of a [`Proof`] by which an agent shows that it can copy the files of a database's tables.
pub const COPY_TABLESPACES: &str = "copy a table's file";

/// The first agent that has shown that.
pub fn copier(looks: &Looks, database: &DatabaseName) -> Option<MemberName> {
    let shows = |proof: &Proof| {
        proof.subject == database.as_str() && proof.act == COPY_TABLESPACES && proof.seen.is_ok()
    };
    let able = looks.iter().find(|(_, facts)| facts.iter().flat_map(|facts| &facts.proofs).any(shows));
    able.map(|(member, _)| member.clone())
}

/// A harmless real act and what came of it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Proof {
    /// The database or balancer.
    pub subject: String,
    /// What was tried, such as `make and drop a login`.
    pub act: String,
    /// What was seen, or why it cannot be done.
    pub seen: Result<String, String>,
    /// Who answered, where all agents must reach the same one, such as the host of a balancer.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub by: String,
    /// Whether `seen` is a warning: it should be known beforehand, although a rollout could start.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub warns: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DatabaseFacts {
    /// PostgreSQL: `system identifier/database oid`; SQLite: application id and the directory's inode.
    pub identity: String,
    pub schema: String,
}
