//! What a checked profile says: product knowledge as data.

mod stage;

use super::{ladder::Ladder, place::TemplatePosition, release::ReleaseLayout, template::Template};
use crate::{
    ids::{Digest, ProfileName, SettingName},
    spec::{Engine, Parameter},
    step::ActionKind,
};
use std::collections::BTreeMap;

pub use stage::*;

#[derive(Debug, Clone, PartialEq)]
pub struct Profile {
    pub name: ProfileName,
    /// One sentence about the product.
    pub about: String,
    /// BLAKE3 of its text.
    pub digest: Digest,
    /// What it asks the cluster file for, by dotted key.
    pub parameters: BTreeMap<String, ParameterDecl>,
    pub ladder: Ladder,
    /// The parameter in which a cluster file may name the ladder's versions; empty: they are the profile's.
    pub rungs: String,
    /// Versions that have one schema: texts of versions with spaces between them, one for each schema. Between them
    /// members may be upgraded one by one while others run.
    pub same_schema: Vec<Template>,
    /// Texts such as `23 7.1`: version 23 and later can be reached only from 7.1 and later.
    pub oldest: Vec<Template>,
    /// Directories that must be the same one on every member that serves users.
    pub shared: Vec<Template>,
    /// Which certificates its HTTPS health checks accept.
    pub https: Option<HttpsTemplate>,
    pub upgrader: Eligible,
    /// Whether its migration works only as a sysadmin of SQL Server.
    pub needs_sysadmin: bool,
    /// Databases that are upgraded before all others, in this order.
    pub databases: Vec<Template>,
    pub release: ReleaseLayout,
    /// How the application is worked; the first that applies.
    pub service: Vec<Alternative<ServiceTemplate>>,
    pub jobs: Option<JobsTemplate>,
    /// How the installed version is found; the first that applies.
    pub version: Vec<Alternative<VersionTemplate>>,
    pub schema: Option<SchemaTemplate>,
    /// How the upgrade tool is told its login; the first that applies, else it is told none.
    pub credential: Vec<Alternative<CredentialTemplate>>,
    /// What may be changed for as long as a rollout lasts.
    pub settings: Vec<SettingTemplate>,
    pub stages: Vec<Stage>,
    /// The rollback before the point of no return.
    pub undo: Vec<Stage>,
    /// What a restore does with the new release, before the backup takes the database's place.
    pub restore: Vec<Stage>,
    /// For each parameter what may stand in it, from all the places it is used at.
    pub(crate) uses: BTreeMap<String, TemplatePosition>,
}

impl Profile {
    /// The steps of the way forward that are of this kind.
    pub fn steps_of(&self, kind: ActionKind) -> impl Iterator<Item = &StepTemplate> {
        self.stages.iter().flat_map(|stage| &stage.steps).filter(move |step| step.kind == kind)
    }
}

#[derive(Debug, Clone, PartialEq)]
pub struct ParameterDecl {
    pub kind: ParameterKind,
    pub required: bool,
    pub default: Option<Parameter>,
    /// What it is instead at a database of this engine.
    pub defaults: Vec<(Engine, Parameter)>,
    pub about: String,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ParameterKind {
    Text,
    /// One of some words.
    Word(Vec<String>),
    Number,
    Flag,
    /// A duration such as `10s`.
    Duration,
    List,
    /// A table of texts, such as an environment. Its entries are the parameters `KEY.NAME`.
    Table,
}

impl ParameterKind {
    /// The word used in profiles.
    pub const fn word(&self) -> &'static str {
        match self {
            ParameterKind::Text => "text",
            ParameterKind::Word(_) => "word",
            ParameterKind::Number => "number",
            ParameterKind::Flag => "flag",
            ParameterKind::Duration => "duration",
            ParameterKind::List => "list",
            ParameterKind::Table => "table",
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Eligible {
    Any,
    /// Members whose label `role` is this.
    Pinned(String),
    /// For each database in the profile's order, members with this role; the last one also stands for all further databases.
    ByRole(Vec<String>),
}

#[derive(Debug, Clone, PartialEq)]
pub struct Alternative<T> {
    pub when: Condition,
    pub what: T,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Condition {
    Always,
    /// The parameter is set or has a default.
    Set(String),
    /// The parameter has this value, as text.
    Is(String, String),
    Not(Box<Condition>),
    All(Vec<Condition>),
}

/// See [`crate::step::action::Https`].
#[derive(Debug, Clone, PartialEq)]
pub struct HttpsTemplate {
    pub ca: Template,
    pub server_name: Template,
    pub verify: Template,
}

#[derive(Debug, Clone, PartialEq)]
#[allow(clippy::large_enum_variant, reason = "a profile has one or two of them")]
pub enum ServiceTemplate {
    /// As a process of its own.
    Process {
        command: CommandTemplate,
        log: Template,
        /// How long after SIGTERM until SIGKILL.
        stop_wait: Template,
    },
    Command {
        /// Starts and returns.
        start: CommandTemplate,
        /// Stops and returns.
        stop: CommandTemplate,
        status: CommandTemplate,
        log: Template,
    },
    Systemd {
        /// The units of a member; the first serves users.
        units: Vec<Template>,
        /// By role, the units of its members instead, with spaces between them.
        roles: TableTemplate,
        /// How long a stop or a start may take.
        wait: Template,
        log: Template,
    },
    /// By Docker Compose, in the release's project.
    Compose {
        /// By role, the services of its members instead of the release's, with spaces between them.
        roles: TableTemplate,
        /// How long a stop or a start may take.
        wait: Template,
    },
    Windows {
        /// The service manager's tool.
        sc: Vec<Template>,
        /// The web server's tool.
        appcmd: Vec<Template>,
        sites: Vec<Template>,
        pools: Vec<Template>,
        /// Services, by key names.
        services: Vec<Template>,
        /// How long each may take.
        wait: Template,
        log: Template,
    },
}

#[derive(Debug, Clone, PartialEq)]
pub struct CommandTemplate {
    /// Program and arguments; a template that is just a parameter of type list stands for all its texts.
    pub argv: Vec<Template>,
    /// Additional environment.
    pub env: TableTemplate,
    pub dir: Template,
    /// Run by `sh -c`.
    pub shell: bool,
    /// Limit, empty for the default.
    pub timeout: Option<Template>,
    pub success: Vec<i32>,
    /// Codes that mean success and that the machine has to be restarted.
    pub restart: Vec<i32>,
    /// Codes that mean that something else is being installed.
    pub busy: Vec<i32>,
    /// The systemd service whose settings it gets; empty: none.
    pub unit: Template,
    /// Its account, unless the cluster file names one for its kind of command; empty: the default of that kind.
    pub user: Template,
}

#[derive(Debug, Clone, PartialEq)]
pub enum TableTemplate {
    Entries(BTreeMap<String, Template>),
    /// All entries of a parameter of type table.
    Parameter(String),
}

#[derive(Debug, Clone, PartialEq)]
pub enum VersionTemplate {
    /// First line of a file.
    File(Template),
    /// The last path component a link points to.
    Link(Template),
    /// First line of a command's output.
    Command(Box<CommandTemplate>),
}

/// See [`crate::step::jobs::Jobs`]. A command without arguments is none.
#[derive(Debug, Clone, PartialEq)]
pub struct JobsTemplate {
    pub query: Template,
    pub command: Option<CommandTemplate>,
    pub wait: Template,
    /// The limit of a wait during which users may be out.
    pub wait_in_outage: Template,
    pub before_stop: Option<CommandTemplate>,
    pub after_start: Option<CommandTemplate>,
}

#[derive(Debug, Clone, PartialEq)]
pub struct SchemaTemplate {
    /// SQL that answers one value.
    pub query: Template,
    /// The value after the upgrade; empty: any that is not below the one before.
    pub after: Template,
    /// Whether a trial that passed supplies that value.
    pub from_trial: bool,
    /// Versions whose migration may leave the value as it is, written as [`Profile::same_schema`] is.
    pub same: Vec<Template>,
    /// Whether every migration may.
    pub may_stay: bool,
}

#[derive(Debug, Clone, PartialEq)]
pub enum CredentialTemplate {
    Environment(TableTemplate),
    /// In a file made from a template on the migrating node's disk.
    FileTemplate(Template),
    /// In the application's own configuration.
    Application {
        /// Another user than the unit's.
        user: Template,
        /// The files that hold the login.
        files: Vec<Template>,
        variables: TableTemplate,
    },
}

/// Something outside the application that a rollout changes and reverts: replication, a service's start type, a port.
#[derive(Debug, Clone, PartialEq)]
pub struct SettingTemplate {
    /// With its member or database, the key of the temporary change.
    pub name: SettingName,
    /// Whose it is: each member's, or a database's.
    pub on: On,
    /// Prints what it is now.
    pub read: CommandTemplate,
    /// Makes it `{setting.value}`.
    pub write: CommandTemplate,
    /// Of a database's: prints what `read` does, and fails while it could not be changed. It changes nothing itself.
    pub ready: Option<CommandTemplate>,
    /// What it is while the rollout lasts.
    pub value: Template,
    /// What it was before, for a member that got there by the upgrade itself; empty: it is only what was read.
    pub before: Template,
    /// Of a database's: what is written while it is changed is lost.
    pub loses_writes: bool,
}
