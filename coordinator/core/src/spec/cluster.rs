//! What a checked cluster file says. Nothing here is optional that the program relies on.

use super::Engine;
use super::trial::TrialSettings;
use super::{BalancerSpec, ClientAddress, Notify, Window};
use crate::{
    ids::{BalancerName, ClusterName, DatabaseName, MemberName, ProfileName},
    time::Millis,
};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// A whole cluster file, checked.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct ClusterSpec {
    pub cluster: ClusterName,
    pub profile: ProfileName,
    pub voters: Voters,
    pub members: BTreeMap<MemberName, MemberSpec>,
    /// Witnesses: agents with a vote and no application.
    pub witnesses: BTreeMap<MemberName, MemberSpec>,
    pub policy: Policy,
    /// When rollouts may work; absent: at any time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub window: Option<Window>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub notify: Vec<Notify>,
    #[serde(default, skip_serializing_if = "super::Accounts::is_empty")]
    pub accounts: super::Accounts,
    /// What trials have in their sandbox.
    #[serde(default, skip_serializing_if = "TrialSettings::is_empty")]
    pub trial: TrialSettings,
    /// How `plan --reboot` treats a host.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reboot: Option<super::RebootSettings>,
    pub balancers: BTreeMap<BalancerName, BalancerSpec>,
    pub databases: BTreeMap<DatabaseName, DatabaseSpec>,
    /// What the profile asks for, flattened to dotted keys, as typed values.
    pub parameters: BTreeMap<String, Parameter>,
    /// Parameters of the health check that have other values from a version on.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub parameters_from: BTreeMap<crate::version::Version, BTreeMap<String, Parameter>>,
}

impl ClusterSpec {
    /// Whether it is one host, whose databases have addresses that lead to no other.
    pub fn is_self_contained(&self) -> bool {
        let is_here = |instance: &String| {
            crate::document::is_loopback(crate::document::endpoint(instance).0)
                || crate::compose::is_service_address(instance)
        };
        self.agents().count() == 1
            && self.databases.values().flat_map(|database| &database.instances).all(is_here)
    }

    /// Whether two files are about the same members, witnesses, databases and servers, whatever they say of them.
    pub fn has_the_same_parts(&self, other: &ClusterSpec) -> bool {
        let servers = |spec: &ClusterSpec| -> BTreeMap<BalancerName, BTreeMap<MemberName, String>> {
            spec.balancers.iter().map(|(name, balancer)| (name.clone(), balancer.servers.clone())).collect()
        };
        self.members.keys().eq(other.members.keys())
            && self.witnesses.keys().eq(other.witnesses.keys())
            && self.databases.keys().eq(other.databases.keys())
            && servers(self) == servers(other)
    }
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct MemberSpec {
    /// `host:port` of its agent.
    pub address: String,
    /// Where the application listens, if not on the agent's host; used as `{member.host}`.
    pub host: String,
    /// Free labels.
    pub labels: BTreeMap<String, String>,
    /// Values of this member alone, `{member.KEY}` in templates.
    pub values: BTreeMap<String, String>,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Voters {
    /// The largest odd number <= min(5, members + witnesses).
    Auto,
    List(Vec<MemberName>),
}

/// What happens when the upgrader is lost. `Halt` leaves the decision to a person.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum OnUpgraderLoss {
    Halt,
    /// A further attempt, if the database is found unmodified and the migrating node is verified to be locked out.
    RegrantIfUntouched,
    /// Restore the verified backup, then a further migration attempt; needs an approver.
    RestoreAndRegrant,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum OnFailure {
    /// Wait for an operator.
    #[default]
    Halt,
    /// Return to the old release, if no acknowledged write can be lost.
    Rollback,
}

impl OnFailure {
    /// It is not stored, and is what a stored policy without the key means.
    pub const fn is_halt(&self) -> bool {
        matches!(self, OnFailure::Halt)
    }
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Policy {
    /// `rolling`: never fewer members in the balancer than this.
    pub capacity_floor: u32,
    /// Failures tolerated in a whole rollout, absolute.
    pub max_failures: u32,
    pub on_upgrader_loss: OnUpgraderLoss,
    /// A member not heard of for this long counts as lost.
    pub lost_after: Millis,
    /// Approver and operator must differ.
    pub four_eyes: bool,
    pub approvals: u32,
    /// Whether its upgrade must have been tried on a copy lately.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub trial: bool,
    /// For how long after a completed rollout a failing member raises a notice; absent: a day.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub watch: Option<Millis>,
    /// How long processes of the replaced release may go on after a switch, before they are ended; absent: they never are.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub end_old_processes: Option<Millis>,
    #[serde(default, skip_serializing_if = "OnFailure::is_halt")]
    pub on_failure: OnFailure,
    /// An outage that lasts longer counts as a failure.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub longest_outage: Option<Millis>,
    /// Whether each plan derives that limit from its trial.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub auto_outage: bool,
    /// Whether `upgrade` goes member by member if the trial's migration changes nothing.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub prefer_rolling: bool,
    /// Whether the member that ends an outage is admitted at its first passed health check, and settles while it serves.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub settle_in_service: bool,
    /// Agents remove the backups, failed databases and releases of all but so many upgrades; absent: they remove nothing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub keep_upgrades: Option<u32>,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct DatabaseSpec {
    pub engine: Engine,
    /// PostgreSQL: `host:port` of every instance that can become primary. MariaDB, SQL Server: of the one that takes
    /// writes. SQLite: one directory.
    pub instances: Vec<String>,
    /// The database. SQLite: the file's stem.
    pub name: String,
    /// Who Lockkeeper logs in as; absent for SQLite.
    pub admin: Option<AdminLogin>,
    /// Requires TLS and verifies the server; absent: TLS is used, unverified, if the server offers it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tls: Option<DatabaseTls>,
    /// How everybody but the migrating node is kept out.
    #[serde(rename = "door")]
    pub lockout: LockoutMethod,
    /// PostgreSQL: the role that owns the objects; the temporary login acts as it. Empty: the database's owner. MariaDB: a
    /// role that the temporary login gets beside all privileges on the database. SQL Server: the role in the database that
    /// it gets; empty: `db_owner`.
    pub owner: String,
    /// Principals that may keep their session during the lockout.
    pub infrastructure: Vec<Infrastructure>,
    /// How the application comes in, and what the upgrade's login gets of that.
    #[serde(flatten)]
    pub access: Access,
    /// Where backup sets are kept, on the executor's host.
    pub backups: String,
    #[serde(rename = "way_back", default, skip_serializing_if = "BackupMethod::is_dump")]
    pub backup_method: BackupMethod,
    /// PostgreSQL: tables that are dumped and restored at once; absent: a dump is one file, made by one session.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub jobs: Option<u32>,
    /// PostgreSQL: where a trial makes its copy; absent: on the live server.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub trial_server: Option<TrialServer>,
    /// Unclassified differences between the database and its restored copy that do not fail a backup; see `core::inventory`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub accept_differences: Vec<String>,
    /// Who may act on it, in this order; empty: every voter.
    pub executors: Vec<MemberName>,
    /// Who accepts that nothing was tested on a real server of this engine, and why; empty for engines that were.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub unproven: String,
}

impl DatabaseSpec {
    /// That its engine was never tried on a real server, and who accepts that; none for engines that were.
    pub fn doubt(&self) -> Option<String> {
        let can = self.engine.capabilities();
        (!can.tested).then(|| {
            format!("{} support is not tested on a real server; accepted: {:?}", can.title, self.unproven)
        })
    }
}

/// Sessions that the login of an upgrade may have at once, unless the cluster file says another number: as many as a server
/// of PostgreSQL has as it is delivered, so that no pool of a migration tool meets it.
pub const UPGRADE_CONNECTIONS: u32 = 100;

/// How the application comes into its database. All of it may be left out, and then no byte of it is written.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Access {
    /// Only in a plan: the database whose migration attempt migrates this one too, with the same temporary login.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub migrated_with: Option<crate::ids::DatabaseName>,
    /// PostgreSQL: the application's login, whose settings the temporary one gets. Empty: the owner, or whoever acts as it.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub application: String,
    /// Sessions that the temporary login may have at once; see [`Access::connections`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub upgrade_connections: Option<u32>,
    /// PostgreSQL: addresses of poolers, which keep sessions of the application after it was stopped.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub poolers: BTreeSet<ClientAddress>,
    /// The command that makes them drop their clients, before the database is unlocked: a pooler holds statements back meanwhile.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub pooler_reset: Vec<String>,
    /// The image in which a host with Docker runs the engine's client programs; empty: they are the host's own.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub client_image: String,
    /// SQL Server: for each member the account of Windows that is enabled for its migration attempt, in place of a
    /// temporary login. No two members have the same, so that a node that was locked out cannot come back under another's.
    #[serde(rename = "holders", default, skip_serializing_if = "BTreeMap::is_empty")]
    pub migration_accounts: BTreeMap<MemberName, String>,
    /// Who accepts that the migration runs as sysadmin or as [`Access::superuser`], and why; empty: it does not.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub accept_sysadmin: String,
    /// SQL Server: the application's login, if the migration tool needs it enabled beside its own.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub service_login: String,
    /// SQL Server: what is switched off for a rollout.
    #[serde(default, skip_serializing_if = "super::Switched::is_empty")]
    pub switched: super::Switched,
}

impl Access {
    /// The application's login, if it is accepted as a superuser: it is locked out of the whole server, and the migration acts as it.
    pub fn superuser(&self) -> Option<&str> {
        (!self.application.is_empty() && !self.accept_sysadmin.is_empty()).then_some(&self.application)
    }

    /// Sessions that the temporary login may have at once. They are what must be ended when its migration attempt is closed.
    pub fn connections(&self) -> u32 {
        self.upgrade_connections.unwrap_or(UPGRADE_CONNECTIONS)
    }
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum BackupMethod {
    /// A dump on the executor's host, verified by a restore.
    #[default]
    Dump,
    /// PostgreSQL: a copy that the server makes of the closed database's files, beside it.
    Copy,
    /// PostgreSQL: a restore point that the site's own backup tool keeps, by this program and its first arguments.
    Program(Vec<String>),
    /// SQL Server: a database snapshot, to which the database is reverted.
    Snapshot,
    /// Each plan takes `Copy`, `Tablespaces` or `Dump`, by what a trial has found. Until then it stands for a dump.
    Auto,
    /// MariaDB: a copy beside the database, whose large tables are copied as files and whose other tables come from a dump. Only
    /// `Auto` leads to it.
    Tablespaces {
        /// The executor on the server's host. Any other dumps the whole database.
        on: MemberName,
        /// From which size of its file a table is large.
        from_bytes: u64,
    },
}

impl BackupMethod {
    /// Whether a set is whole in its directory, and is taken as a trial takes it.
    pub fn is_dump(&self) -> bool {
        *self == BackupMethod::Dump
    }

    /// Whether a set is lost with the server's disk.
    pub const fn is_on_server(&self) -> bool {
        matches!(self, BackupMethod::Copy | BackupMethod::Tablespaces { .. })
    }
}

/// How every login but that of the migration is kept out.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum LockoutMethod {
    /// A temporary login per migration attempt, every other login disabled, sessions killed.
    Login,
    /// SQLite: each migration attempt gets a file of its own, the earlier one is renamed.
    PathPerEpoch,
}

/// Encrypted connections to a database's server, whose certificate must be of this authority and for the name or
/// address that the instance is written with. The authority is always verified: whoever is between would get the password.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DatabaseTls {
    /// Absolute path of the authority's certificates (PEM) on every agent that works the database.
    pub ca: String,
    /// Whether the certificate may be for any name, or none: for an authority that certifies only this server.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub any_name: bool,
}

/// A server outside of production that holds the copies of trials.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct TrialServer {
    /// `host:port`.
    pub instance: String,
    /// A superuser there.
    pub admin: AdminLogin,
    /// How connections to it are encrypted; absent: as those to the live server, whose rows they carry.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tls: Option<DatabaseTls>,
    /// `host:port` of a standby of the live server that is read in its place.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub standby: Option<String>,
}

/// An administrator's login; the password is a reference, never a value.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AdminLogin {
    pub user: String,
    /// Where the password is found on the executing node.
    pub password: SecretRef,
}

/// A reference to a secret: `file:PATH`, `env:NAME`, `systemd-credential:NAME` or `cmd:PROGRAM ARGS`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SecretRef(pub String);

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Infrastructure {
    pub login: String,
    /// Client address, empty for any.
    pub host: String,
    /// Application name, empty for any.
    pub program: String,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Parameter {
    Text(String),
    List(Vec<String>),
    Number(i64),
    Flag(bool),
}
