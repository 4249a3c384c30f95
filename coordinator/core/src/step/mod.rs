//! Steps: one action on one target by one agent, with its place in the order.
//!
//! What plans are made of and profiles speak of. Data only: knows neither of them.

pub mod account;
pub mod action;
pub mod assembly;
mod command;
pub mod fingerprint;
pub mod jobs;
mod kind;
pub mod limits;
mod precondition;
mod probe;
pub mod properties;
pub mod release;
mod setting;
mod value;

pub use crate::document::endpoint;
pub use action::{Action, ActionKind};
pub use precondition::{HostCondition, Precondition};
pub use probe::is_https;
pub use value::StepValue;

use crate::{
    ids::{BalancerName, DatabaseName, MemberName, StepId},
    time::Millis,
};
use serde::{Deserialize, Serialize};
use std::fmt;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Step {
    /// Its number; the plan's order for people.
    pub id: StepId,
    /// The profile's stage it came from; steps of one stage are shown as one line.
    pub stage: String,
    pub phase: Phase,
    pub action: Action,
    pub target: Target,
    pub who: Who,
    /// Steps that must be done first.
    pub after: Vec<StepId>,
    /// Besides these every step of its own way (forward, or back) up to this one: a barrier between stages.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub after_all: Option<StepId>,
    /// And one of these, whichever is first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub after_any: Vec<StepId>,
    /// Steps of one serial run: members go one after another, each through all its steps of the run.
    pub serial: Option<Serial>,
    /// The migration attempt this step belongs to; its steps carry its token and are tried again
    /// together.
    pub grant: Option<DatabaseName>,
    /// Its assignment is the point of no return.
    pub irreversible: bool,
    /// The temporary change that this step makes.
    #[serde(rename = "owes")]
    pub makes_change: Option<ChangeKey>,
    /// What this step reverts.
    pub settles: Option<ChangeKey>,
    /// In a rollback: runs while this change is unreverted, whatever the step itself reverts.
    #[serde(rename = "while_owed", default, skip_serializing_if = "Option::is_none")]
    pub while_changed: Option<ChangeKey>,
    /// It puts the member's service in the place of a first start that stayed, or takes that one's login away. It is taken only
    /// where one did stay.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub ends_stay: bool,
    /// Limits on the executing agent's boot clock.
    pub deadline: Deadline,
    pub estimate: Millis,
    /// Product facts it rests on (`A-36`).
    pub facts: Vec<String>,
    /// How it is undone, for people.
    pub undo: String,
    /// What it is about, for people, where its action does not tell: a check or a command of the profile.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub about: String,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Direction {
    Forward,
    /// Back, before the point of no return.
    Undo,
    /// Back after it, by the verified backup.
    Restore,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Phase {
    /// Users notice nothing.
    Before,
    /// From the first drain to the first admission.
    Outage,
    /// Users are served by the members that have passed their health checks.
    After,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Target {
    /// A member's own host.
    Member(MemberName),
    /// A member's server in a balancer, shared by all agents.
    Balancer(BalancerName, MemberName),
    /// A database, shared by all agents.
    Database(DatabaseName),
    /// The maintenance answer of a balancer, shared by all agents.
    Maintenance(BalancerName),
}

/// A target that several agents could reach, so that one executor is committed for it.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum SharedTarget {
    Balancer(BalancerName),
    Database(DatabaseName),
}

impl Step {
    /// The stage of the members that go out while others still serve. Its phase is the outage's, so the same checks precede it.
    pub const AHEAD: &str = "before the outage";

    /// The database that this step migrates by a first start that then stays in service.
    pub fn begins_stay(&self) -> Option<&DatabaseName> {
        match &self.action {
            Action::UpgradeDatabase(upgrade) if upgrade.stays() => Some(&upgrade.database),
            _ => None,
        }
    }

    /// Whether it is a migration whose member switches to the new release first.
    pub const fn installs_release(&self) -> bool {
        matches!(&self.action, Action::UpgradeDatabase(upgrade) if upgrade.installs.is_some())
    }

    /// Whether a command of the profile or a person changes the member's host, so that nobody knows what is there afterwards.
    pub fn may_install(&self) -> bool {
        let changes = match &self.action {
            Action::Run(run) => !run.only_looks(),
            action => action.kind().is_about_setting() || !self.by_hand().is_empty(),
        };
        changes && matches!(self.target, Target::Member(_))
    }

    /// Whether it is a migration that may leave the schema version as it is.
    pub const fn schema_may_stay(&self) -> bool {
        matches!(&self.action, Action::UpgradeDatabase(upgrade) if upgrade.schema.may_stay)
    }

    /// What a person does before it is verified, line by line.
    pub fn by_hand(&self) -> &[String] {
        if let Action::Prove(prove) = &self.action { &prove.by_hand } else { &[] }
    }

    /// What a person does while its command waits for that, line by line.
    pub fn dialog(&self) -> &[String] {
        match &self.action {
            Action::UpgradeDatabase(upgrade) => &upgrade.by_hand,
            Action::ChangeSetting(setting) | Action::RestoreSetting(setting) => &setting.by_hand,
            _ => &[],
        }
    }

    /// What it waits for, for people: `5, 6`, `all up to 12`, or nothing.
    pub fn after_text(&self) -> String {
        let all = self.after_all.map(|id| format!("all up to {id}"));
        let any = self.after_any.iter().map(ToString::to_string).collect::<Vec<_>>().join(" or ");
        let each = self.after.iter().map(ToString::to_string);
        all.into_iter().chain(each).chain((!any.is_empty()).then_some(any)).collect::<Vec<_>>().join(", ")
    }
}

impl Target {
    /// The shared thing behind this target, if it is one.
    pub fn shared(&self) -> Option<SharedTarget> {
        match self {
            Target::Member(_) => None,
            Target::Balancer(b, _) | Target::Maintenance(b) => Some(SharedTarget::Balancer(b.clone())),
            Target::Database(d) => Some(SharedTarget::Database(d.clone())),
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Who {
    Member(MemberName),
    /// The committed executor of the step's shared target.
    Executor,
    /// The committed executor, which must not be the database's migrating node unless the plan has no other agent for it.
    #[serde(rename = "executor-not-holder")]
    ExecutorNotMigrating,
    /// The node that migrates the database, elected when it is due.
    #[serde(rename = "holder")]
    MigratingNode(DatabaseName),
}

/// A serial run. Members pass through it one at a time: a member's last step of the run is done before another
/// member's first is assigned.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Serial {
    /// Name of the run, equal for all its steps.
    pub run: String,
    /// The member that passes.
    pub member: MemberName,
    /// The elected upgrader of this database goes first.
    pub first: Option<DatabaseName>,
    /// Only the first passes alone. Once one member is through, the others need not wait for each other.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub together: bool,
}

/// Names one setting that is changed and must be reverted, such as `front/n1`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ChangeKey(pub String);

impl fmt::Display for ChangeKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.0)
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Deadline {
    /// Past it people are told.
    pub soft: Millis,
    /// Past it the attempt failed.
    pub hard: Millis,
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Target::Member(m) => f.pad(m.as_str()),
            Target::Balancer(b, m) => f.pad(&format!("{b}/{m}")),
            Target::Database(d) => f.pad(d.as_str()),
            Target::Maintenance(b) => f.pad(&format!("{b}/maintenance")),
        }
    }
}

impl fmt::Display for SharedTarget {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            SharedTarget::Balancer(b) => f.pad(b.as_str()),
            SharedTarget::Database(d) => f.pad(d.as_str()),
        }
    }
}
