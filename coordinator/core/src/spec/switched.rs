//! What the agent itself switches off on a SQL Server for the length of a rollout.

use super::{AdminLogin, DatabaseTls};
use crate::{ids::DatabaseName, time::Millis};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// What the cluster file says of it for one database.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Switched {
    /// Whether the jobs of SQL Server Agent that work in it are disabled.
    pub jobs: bool,
    /// Its publications, which are dropped and created again.
    pub replication: Option<Publisher>,
    /// Whether another database names it as a subscriber.
    pub subscribes: bool,
    /// The servers of its availability group, which it leaves and joins again; empty: it must be in none.
    pub replicas: Vec<String>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Publisher {
    /// The directory with `off.sql` and `on.sql`, on every executor.
    pub scripts: String,
    /// Where its rows go.
    pub subscribers: BTreeMap<DatabaseName, Subscriber>,
    /// How long switching it off or on may take.
    pub timeout: Millis,
}

/// How another database of the cluster file is reached.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Subscriber {
    pub instances: Vec<String>,
    pub name: String,
    pub admin: Option<AdminLogin>,
    pub tls: Option<DatabaseTls>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ServerSetting {
    AgentJobs,
    Publications,
    AvailabilityGroup,
}

impl ServerSetting {
    /// In the order in which they are switched off: jobs write, and replication needs the group to deliver.
    pub const ALL: [Self; 3] = [Self::AgentJobs, Self::Publications, Self::AvailabilityGroup];
    /// Its value in normal operation.
    pub const ON: &'static str = "on";
    /// Its value during a rollout.
    pub const OFF: &'static str = "off";

    pub const fn as_str(self) -> &'static str {
        match self {
            Self::AgentJobs => "agent-jobs",
            Self::Publications => "publications",
            Self::AvailabilityGroup => "availability-group",
        }
    }
}

impl Switched {
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    pub fn has(&self, setting: ServerSetting) -> bool {
        match setting {
            ServerSetting::AgentJobs => self.jobs,
            ServerSetting::Publications => self.replication.is_some(),
            ServerSetting::AvailabilityGroup => !self.replicas.is_empty(),
        }
    }
}
