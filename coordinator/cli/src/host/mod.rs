//! Work on another host. `discover` and `setup` start this program there as `lockkeeper host`, as root. They send it a [`HostRequest`]
//! on each line, and it answers each with a line: JSON of a `Result` whose error is a [`HostRefusal`].
//!
//! Both ends are the same release, so none of this is a format that has to last.

#[cfg(unix)]
mod agent;
#[cfg(unix)]
mod change;
#[cfg(unix)]
mod containers;
#[cfg(unix)]
mod database;
mod error;
#[cfg(unix)]
mod look;
#[cfg(unix)]
mod record;
#[cfg(unix)]
mod serve;
mod ssh;
#[cfg(unix)]
#[cfg(test)]
mod tests;
#[cfg(unix)]
mod traces;
#[cfg(unix)]
mod undo;

pub use error::{HostError, together};
#[cfg(unix)]
pub use serve::serve;
pub use ssh::Remotes;

use lockkeeper_core::leftovers::{FencingServer, Places};
use lockkeeper_discover::{PackageKind, Questions};
use lockkeeper_setup::{
    Database, Family, HoldTarget, Host, HostSeen, Upstream,
    removal::{RecordEntry, Traces},
};
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};
use std::collections::{BTreeMap, BTreeSet};

/// What a host is asked. Not `Debug`: it may hold a secret.
#[derive(Serialize, Deserialize)]
pub enum HostRequest {
    /// Answers a `Survey`.
    Observe(Observation),
    /// Answers [`HostFacts`], with the database server if that runs there.
    Look(Box<(Host, Option<Database>)>),
    /// Answers what the host's agent prints as JSON.
    View(View),
    /// Answers a token with which this host may join.
    Token(String),
    /// Answers name and text of each file.
    Fetch(Waiting),
    /// Answers nothing.
    Change(HostChange),
    /// Answers `cluster show --json` if there is any, also once the agents are stopped.
    Applied,
    /// Answers [`HostInventory`].
    Traces {
        places: Places,
        /// The commands of the nginx that the cluster file names.
        nginx: BTreeSet<Vec<String>>,
        /// Also what may forbid a removal, which takes longer.
        ask_agent: bool,
    },
    /// Answers `ServerTraces`, after removing them if `clean`.
    Server { server: Box<FencingServer>, clean: bool },
    /// Answers nothing.
    Undo(HostUndo),
}

/// What `discover` asks.
#[derive(Serialize, Deserialize)]
pub enum Observation {
    /// The host, and the application if it runs there.
    Site {
        unit: String,
        configs: Vec<String>,
    },
    Names(BTreeSet<String>),
    /// Those of the database server with this port, and the name that leads to its container if it has one.
    Sessions(Family, u16, String),
    Database(Box<Questions>),
    Responses(Vec<lockkeeper_discover::HealthRequest>),
}

#[derive(Clone, Copy, Serialize, Deserialize)]
pub enum View {
    Status,
    Operators,
    ClusterFile,
    /// Once the group has heard this many agents.
    Diagnosis(usize),
}

/// Keys that wait on a host for whoever sets it up.
#[derive(Clone, Serialize, Deserialize)]
pub enum Waiting {
    /// The root key and the first admin's context.
    Founding,
    Person(String),
}

/// What `setup` changes.
#[derive(Serialize, Deserialize)]
pub enum HostChange {
    /// Installs the program that answers, with a unit.
    Program,
    /// Installs this package, which is in base64.
    Package(PackageKind, String),
    Secret {
        name: String,
        text: String,
    },
    Settings(String),
    Guard(String),
    Upstream {
        upstream: Upstream,
        create: bool,
    },
    Hold(HoldTarget),
    /// Adds these lines to the `pg_hba.conf` of the server with this port.
    Rules(u16, Vec<String>),
    /// Runs these statements, unless the login exists.
    Login(Database, String),
    Start,
    Restart,
    Found {
        cluster: String,
        member: String,
    },
    ClusterFile {
        text: String,
        profile: Option<String>,
    },
    /// With this token.
    Join(String),
    Person {
        name: String,
        role: String,
    },
    Renew(String),
    /// Destroys what has been fetched.
    Fetched(Waiting),
}

/// What `setup --remove` changes.
#[derive(Serialize, Deserialize)]
pub enum HostUndo {
    /// Adds to the record, and keeps the applied cluster file.
    Note(Vec<RecordEntry>, Option<String>),
    StopAgent,
    /// Its name, and the command of its nginx.
    Upstream(String, Vec<String>),
    Entry(RecordEntry),
    /// Lockkeeper's own directory of releases.
    Store(String),
    /// Its notes in the site's directory of releases.
    ReleaseNotes(String),
    Data,
    Record,
}

#[derive(Serialize, Deserialize)]
pub enum HostRefusal {
    /// Another `setup` works on the host.
    Busy,
    Failed(String),
}

/// A host, and what an installation has to know of it.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct HostFacts {
    pub seen: HostSeen,
    /// Its processor.
    pub machine: String,
    /// The kinds of package that it takes.
    pub takes: Vec<PackageKind>,
    pub systemd: bool,
}

/// What Lockkeeper has on a host.
#[derive(Serialize, Deserialize)]
pub struct HostInventory {
    pub traces: Traces,
    /// By upstream, the command of its nginx.
    pub nginx: BTreeMap<String, Vec<String>>,
}

/// As `sha256sum` prints it.
pub fn checksum(bytes: &[u8]) -> String {
    hex::encode(Sha256::digest(bytes))
}
