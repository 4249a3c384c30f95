//! Effects as data: everything an agent may be told to do, fully resolved by the planner.
//!
//! Texts may still hold the run-time placeholders `{credential.user}`, `{credential.password}`, `{credential.file}`,
//! `{database.NAME.path}` and `{token}`; the host fills them in, and only in files and environments, never in a log.

use super::release::Release;
use crate::{
    ids::{BalancerName, DatabaseName, MemberName, RolloutId},
    time::Millis,
    version::Version,
};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

pub use super::command::{CommandSpec, OnAgentLoss};
pub use super::{
    jobs::Jobs,
    kind::ActionKind,
    probe::{Https, Probe},
    setting::{BuiltInSetting, Setting},
};

/// One typed action on one target.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "do", rename_all = "kebab-case")]
pub enum Action {
    /// Copy a release into its own new directory and compare every file's hash.
    StageRelease(StageRelease),
    /// Point the `current` link at another release directory; the old one is kept.
    SwitchRelease(SwitchRelease),
    /// Take a member out of a balancer: drain, wait for zero, maintenance.
    Drain(BalancerServer),
    /// Put a member back: out of maintenance into drain, wait until its checks pass, ready.
    Admit(BalancerServer),
    StopService(ServiceAction),
    StartService(ServiceAction),
    /// Verify by the session list that nobody can write.
    ProveNoWriters(DatabaseAction),
    Backup(DatabaseAction),
    /// Verify the backup by restoring it beside the database and comparing catalog and data.
    ProveBackup(DatabaseAction),
    /// Keep every principal out of the database.
    #[serde(rename = "shut-door")]
    LockOut(DatabaseAction),
    /// The migrating node creates its secret and answers only a verifier.
    #[serde(rename = "mint-credential")]
    CreateLogin(DatabaseAction),
    /// Admit the migrating node, and nobody else.
    #[serde(rename = "admit-holder")]
    AdmitMigration(DatabaseAction),
    /// Run the migration, once per attempt.
    UpgradeDatabase(UpgradeDatabase),
    /// Revoke the migrating node's access, and verify that.
    CloseGrant(DatabaseAction),
    /// Restore the access that `LockOut` revoked.
    #[serde(rename = "open-door")]
    Unlock(DatabaseAction),
    /// A health check: probes that must pass for a while.
    Prove(Prove),
    Run(RunCommand),
    /// Restore the verified backup beside the database, compare it with the backup, swap names; the
    /// failed database is kept.
    RestoreDatabase(DatabaseAction),
    /// Verify that the schema is already what the new version brings, so that nobody upgrades it
    /// again.
    #[serde(rename = "judge-schema")]
    CheckSchema(CheckSchema),
    /// Let the balancer's own server answer users while no member does.
    MaintenanceOn(MaintenanceServer),
    /// Put that server back to what it was.
    MaintenanceOff(MaintenanceServer),
    /// Copy files that all members share into a new directory, once, and compare every file's hash.
    CopyFiles(CopyFiles),
    /// Change a setting for as long as the rollout lasts; its old value is restored afterwards.
    ChangeSetting(Setting),
    /// Put a setting back to what it was.
    RestoreSetting(Setting),
    /// Let a changed setting stay as it is: it belonged to the old release alone.
    KeepSetting(Setting),
    /// Remove a directory that an earlier rollout made and nobody needs any more.
    CleanUp(CleanUp),
    /// Before the outage, wait for a moment in which a member runs no job. Changes nothing.
    WaitForJobs(ServiceAction),
}

impl Action {
    pub const fn reboots(&self) -> bool {
        matches!(self, Action::Run(RunCommand { reboot: Some(_), .. }))
    }

    /// Whether it only saves a later step work. Nobody notices it, and it may be broken off at any moment.
    pub const fn is_copy_ahead(&self) -> bool {
        matches!(self, Action::CopyFiles(CopyFiles { ahead: true, .. }))
    }

    /// The database and the backup that it is about, if the database's adapter carries it out by itself.
    pub const fn on_database(&self) -> Option<&DatabaseAction> {
        match self {
            Action::ProveNoWriters(step)
            | Action::Backup(step)
            | Action::ProveBackup(step)
            | Action::LockOut(step)
            | Action::CreateLogin(step)
            | Action::AdmitMigration(step)
            | Action::CloseGrant(step)
            | Action::Unlock(step)
            | Action::RestoreDatabase(step) => Some(step),
            _ => None,
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StageRelease {
    /// Directory the release is copied from, or the archive of an `assembly`; empty when the operator staged it and only the hashes
    /// are compared.
    pub source: String,
    /// The release directory to make or compare; never one that is in use.
    pub directory: String,
    pub version: Version,
    /// Tree hash that every member must have; empty: only equality among members is asked.
    pub tree: String,
    /// Paths in it that each member has for itself; they are not compared.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub own: Vec<String>,
    /// A release of another kind than directories; `tree` is then its digest.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub release: Option<Box<Release>>,
    /// How the directory is built from `source`, unless it is a copy of that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub assembly: Option<Box<super::assembly::Assembly>>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SwitchRelease {
    /// The link that names the release in use.
    pub link: String,
    /// The release directory it shall name.
    pub directory: String,
    pub version: Version,
    /// Paths in a release directory that are the site's, and move to the one in use.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub data: Vec<String>,
    /// A release of another kind than directories, which has no link.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub release: Option<Box<Release>>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BalancerServer {
    /// Which balancer; its socket is in the plan's targets.
    pub balancer: BalancerName,
    pub member: MemberName,
    pub server: String,
    /// How long a drain waits for zero sessions before it ends them.
    pub wait: Millis,
}

/// The server of a balancer that answers users while no member does.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MaintenanceServer {
    pub balancer: BalancerName,
    pub server: String,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServiceAction {
    /// Whose application; one service a member in this profile format.
    pub member: MemberName,
    pub service: ServiceSpec,
    /// Version it shall have when started.
    pub version: Version,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub jobs: Option<Box<Jobs>>,
}

/// How an application's process is started, stopped and looked at.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "kebab-case")]
pub enum ServiceSpec {
    /// The agent starts it in a session of its own and keeps pid and start time.
    Process {
        command: CommandSpec,
        /// Where its output goes (appended).
        log: String,
        /// How long after SIGTERM until SIGKILL.
        stop_wait: Millis,
    },
    /// Commands start, stop and look (status: exit 0 running, 3 stopped, anything else unknown).
    Command {
        /// Starts and returns.
        start: CommandSpec,
        /// Stops and returns.
        stop: CommandSpec,
        status: CommandSpec,
        /// A log of the application, for checks that read what it says from its start on; empty: none.
        #[serde(default, skip_serializing_if = "String::is_empty")]
        log: String,
    },
    /// Windows keeps it, and its own tools work it.
    Windows(WindowsService),
    Systemd {
        /// Their full names, in the order in which they start.
        units: Vec<String>,
        /// How long a stop or a start may take, and a timer's running job.
        wait: Millis,
        /// A log that it writes, read from each start on; empty: none.
        #[serde(default, skip_serializing_if = "String::is_empty")]
        log: String,
    },
    /// Services of a Docker Compose project.
    Compose {
        project: crate::compose::Project,
        /// How long a stop or a start may take.
        wait: Millis,
    },
}

/// What Windows keeps of an application: sites and pools of its web server, and services. At least one of them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct WindowsService {
    /// The service manager's tool, with what must stand before its own arguments.
    pub sc: Vec<String>,
    /// The web server's tool, in the same way.
    pub appcmd: Vec<String>,
    /// Sites: stopped first, started last.
    pub sites: Vec<String>,
    pub pools: Vec<String>,
    /// Services by their key names: stopped last, started first.
    pub services: Vec<String>,
    /// How long each of them may take to stop or to start.
    pub wait: Millis,
    /// A log of the application, as for commands.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub log: String,
}

/// An action on one database; the connection is in the plan's targets.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DatabaseAction {
    pub database: DatabaseName,
    /// Name of the backup set, unique per rollout.
    pub set: String,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct UpgradeDatabase {
    pub database: DatabaseName,
    pub command: CommandSpec,
    pub credential: CredentialDelivery,
    /// What the schema says before and after, by this query.
    pub schema: SchemaProbe,
    /// Whether the tool can go on with a half-done upgrade.
    pub resumes: bool,
    /// For a product that upgrades its database when a new release starts for the first time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub until: Option<Until>,
    /// What a person does while the command waits for it, line by line; empty: nobody needs to.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub by_hand: Vec<String>,
    /// The release that the migrating node installs first, because the tool is part of it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub installs: Option<Box<Release>>,
}

/// When a command that would go on serving has done its work: it is ended then.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Until {
    /// All must pass; none asks a database.
    pub probes: Vec<Probe>,
    /// They must pass without a break for this long.
    pub settle: Millis,
    pub interval: Millis,
    /// How long after SIGTERM until SIGKILL.
    pub stop_wait: Millis,
    /// File its output is appended to; empty: only the end of it is kept.
    pub log: String,
    /// Of an upgrade's first start: it is not ended, but stays in service until the other members serve.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub stays: bool,
}

impl UpgradeDatabase {
    pub fn stays(&self) -> bool {
        self.until.as_ref().is_some_and(|until| until.stays)
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "kebab-case")]
pub enum CredentialDelivery {
    /// Not at all: only with a lockout method that needs none.
    None,
    /// In the environment: name of variable -> text with `{credential.*}` placeholders.
    Environment { variables: BTreeMap<String, String> },
    /// In a file made from a template, mode 0600, removed when the migration attempt is closed; `{credential.file}`
    /// is its path.
    FileTemplate {
        /// The template on the migrating node's disk, with `{credential.user}` and `{credential.password}`.
        template: String,
    },
    /// In the application's own configuration: the tool runs like its unit, and sees the temporary login in place of the application's.
    Application {
        /// The unit whose user, directory and environment the tool gets; empty: none.
        unit: String,
        /// Another user than the unit's; empty: the same.
        user: String,
        /// Configuration files that hold the login.
        files: Vec<String>,
        /// Further variables, with `{credential.*}` placeholders.
        variables: BTreeMap<String, String>,
    },
}

/// Reads the schema's version. It says whether an upgrade is finished, not whether one was begun.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SchemaProbe {
    /// SQL that answers one value; empty: see [`super::fingerprint`].
    pub query: String,
    /// The value before the upgrade; empty if the plan could not read it (then nothing is ever `untouched`).
    pub before: String,
    /// The value after it; empty: any value other than `before` that is not a lower number, with exit status 0.
    pub after: String,
    /// Without `after`: a migration that ends well has also finished if the value is as before.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub may_stay: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CheckSchema {
    pub database: DatabaseName,
    /// Verified only by the value after the upgrade; a value before it is not known and not asked
    /// for.
    pub schema: SchemaProbe,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Prove {
    pub member: MemberName,
    pub probes: Vec<Probe>,
    /// They must pass without a break for this long.
    pub settle: Millis,
    pub interval: Millis,
    /// What a person does to make them pass, line by line; empty: nobody needs to.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub by_hand: Vec<String>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RunCommand {
    pub command: CommandSpec,
    /// Verifies that it was done; asked before (already done?) and after.
    pub done: Vec<Probe>,
    /// For a command that would go on serving.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub until: Option<Until>,
    /// The command reboots the host, and the step is done when it is back. These voters must keep a majority meanwhile.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reboot: Option<Vec<MemberName>>,
}

impl RunCommand {
    /// Whether the command is itself the check: it only reads.
    pub fn only_looks(&self) -> bool {
        matches!(self.done.as_slice(), [Probe::Command { command, .. }] if *command == self.command)
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CopyFiles {
    /// The database they belong to: what is in it and what is in them must be of one moment.
    pub database: DatabaseName,
    /// Name of the backup set that is taken of it in the same pause.
    pub set: String,
    pub from: String,
    /// The directory that is made; never one that is in use.
    pub to: String,
    /// Users still write: nothing is made at `to`, but what is copied now need not be copied in the outage.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub ahead: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CleanUp {
    pub directory: String,
    /// What its host must find there; anything else stays.
    pub holds: Leftover,
}

/// What an earlier rollout made, as the log has it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "kebab-case")]
pub enum Leftover {
    Release {
        version: Version,
    },
    /// Files that all members shared.
    Files {
        /// The backup set they were copied with.
        set: String,
    },
    Backup {
        set: String,
        database: DatabaseName,
        /// The rollout that took it.
        rollout: RolloutId,
    },
    /// What was written of a backup set that failed.
    UnfinishedBackup {
        set: String,
    },
    /// The database that a restore has put aside. [`CleanUp::directory`] only names it.
    Database {
        /// The backup set that took its place.
        set: String,
        database: DatabaseName,
        /// The rollout that restored.
        rollout: RolloutId,
        /// The token of that restore.
        token: crate::ids::Token,
        /// Whether it may hold writes of users, which no backup has.
        user_writes: bool,
    },
}
