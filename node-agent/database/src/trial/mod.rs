//! What a trial needs of an engine: a copy of the live database, made while users work, and a login for it.

pub(crate) mod disks;
#[cfg(unix)]
pub(crate) mod relay;
#[cfg_attr(windows, expect(dead_code, reason = "no engine makes a copy there"))]
pub(crate) mod rollback;
pub(crate) mod throttle;

use crate::{Answer, Refusal, carry::Source};
use async_trait::async_trait;
use disks::Disks;
use lockkeeper_core::plan::trial::{KeptWrites, Outline, TrialPart};
use rollback::MigrationRecord;
use secrecy::SecretString;
use std::collections::BTreeMap;
#[cfg(unix)]
pub use tokio::net::UnixListener as Arrivals;

/// An engine on which an upgrade can be tried while users work.
#[async_trait]
pub trait Copier: Send + Sync {
    /// Copies the live database as an upgrade would: backed up, restored beside, compared. `begins` is told each part.
    /// `rate` is in megabytes a second.
    async fn copy(&self, rate: Option<u32>, begins: &(dyn Fn(TrialPart) + Send + Sync)) -> Answer<Copied>;

    /// Where a copy would take room. Whoever makes one watches these meanwhile.
    async fn disks(&self) -> Answer<Disks>;

    /// Comes back with their number when more than `most` sessions of others are at work on the server, and not for a moment only.
    async fn loaded(&self, most: u32) -> Answer<u32>;

    /// By table of the live database, a text that changes when the table is written. The server's statistics may be late or leave
    /// tables out, so equal texts prove nothing.
    async fn write_marks(&self) -> Answer<BTreeMap<String, String>> {
        Ok(BTreeMap::new())
    }

    /// Removes what trials of this database left, also one that was broken off a moment ago.
    async fn clean(&self) -> Answer<()>;
}

pub enum Copied {
    /// The tool can begin.
    Ready(Box<dyn TrialCopy>),
    /// The copy is restored and sound, but no tool can work on it.
    Checked {
        /// Size of the live database.
        bytes: u64,
    },
    /// Another host tries an upgrade of the same database.
    Elsewhere,
    /// Another trial has its copy on this trial server.
    Occupied(String),
    /// Why work on a copy could be noticed in production.
    NotApart(String),
}

/// Sessions that come to a copy. There are none on Windows, where no tool can be kept from production.
#[cfg(windows)]
#[derive(Debug)]
pub enum Arrivals {}

#[cfg(windows)]
impl Arrivals {
    pub fn bind(_at: std::path::PathBuf) -> std::io::Result<Self> {
        Err(std::io::ErrorKind::Unsupported.into())
    }
}

/// A copy of a live database. What removes it is [`Copier::clean`].
#[async_trait]
pub trait TrialCopy: std::any::Any + Send + Sync {
    /// From now on its login and relay also reach `other`, the copy of another database of the same server.
    async fn include(&mut self, other: &dyn TrialCopy) -> Answer<()>;

    /// Size of the live database.
    fn bytes(&self) -> u64;

    /// How the upgrade's backup can be made, if the cluster file leaves that open.
    fn backup(&self) -> Option<lockkeeper_core::plan::trial::BackupChoice> {
        None
    }

    /// What is filled into the upgrade tool's templates, as [`crate::DatabaseAdapter::migration_values`] tells it.
    fn values(&self) -> BTreeMap<String, SecretString>;

    /// Where the database's servers listen, as host and port.
    fn servers(&self) -> Vec<(String, u16)>;

    /// The Unix sockets of a server on this host.
    fn sockets(&self) -> Vec<String>;

    /// Takes sessions that ask for the live database to the copy, for as long as it is waited for.
    async fn relay(&self, listener: Arrivals);

    /// From now on the relay offers TLS if the live server does, with a certificate for `hosts`. Returns the certificate of its
    /// authority, as PEM; none if it is known that there will be no TLS. Later calls return the same.
    fn offer_tls(&self, hosts: &[String]) -> Answer<Option<String>>;

    /// From now on the relay also takes the application's own logins there. Earlier refusals are forgotten.
    fn admit_application(&self);

    /// What the copy lacks of the live database, for people.
    fn differences(&self) -> Vec<String>;

    /// Its tables now.
    async fn outline(&self) -> Answer<Outline>;

    /// For each table a text that changes when it is written. Sessions that have ended are counted.
    async fn write_marks(&self) -> Answer<BTreeMap<String, String>>;

    /// A text that changes with every write or definition that [`Self::outline`] may miss.
    async fn other_marks(&self) -> Answer<String>;

    /// Why a session of the tool was not taken there, if one was not.
    fn refused(&self) -> Option<String>;

    /// The server's last error about a statement or the data, which the live database would give too.
    fn last_error(&self) -> Option<String>;

    /// Says so if the copy lay on a trial server that has gone away since.
    async fn lost(&self) -> Option<Refusal> {
        None
    }

    /// The one value a query of the operator answers in the copy.
    async fn value(&self, sql: &str) -> Answer<String>;

    /// Its tables, as a rollback reads them.
    async fn tables(&self) -> Answer<Source>;

    /// Restores the trial's dump again, as a copy that takes the place of this one. With a `record`, that gets the later writes.
    async fn rolled_back(&self, record: Option<&MigrationRecord>)
    -> Answer<(Box<dyn TrialCopy>, KeptWrites)>;

    /// Frees the dump's disk space, if no rollback is to be rehearsed.
    fn forget_dump(&self) -> Answer<()>;
}

/// The copy as one of the engine `T`.
#[cfg(unix)]
pub(super) fn of_same_engine<T: TrialCopy>(copy: &dyn TrialCopy) -> Answer<&T> {
    let copy: &dyn std::any::Any = copy;
    copy.downcast_ref()
        .ok_or_else(|| crate::DatabaseCode::Statement.refuse("the databases have different engines"))
}

/// So often in a row a server has to be found loaded, and the time between two looks.
const LOADED: (u32, std::time::Duration) = (3, std::time::Duration::from_secs(1));

/// [`Copier::loaded`] by a question for the number of sessions at work.
pub(super) async fn loaded<F: Future<Output = Answer<String>>>(
    most: u32,
    ask: impl Fn() -> F,
) -> Answer<u32> {
    let (looks, between) = LOADED;
    let mut in_a_row = 0;
    loop {
        let active = ask().await?.parse().unwrap_or(0);
        in_a_row = if active > most { in_a_row + 1 } else { 0 };
        if in_a_row == looks {
            return Ok(active);
        }
        tokio::time::sleep(between).await;
    }
}

/// So many random bytes, in hexadecimal.
pub(super) fn random(bytes: usize) -> String {
    (0..bytes).map(|_| format!("{:02x}", rand::random::<u8>())).collect()
}

/// From rows of table, kind, name and definition.
#[cfg(unix)]
pub(super) fn outline(parts: Vec<[String; 4]>) -> Outline {
    let mut tables = Outline::new();
    for [table, kind, name, definition] in parts {
        tables.entry(table).or_default().parts.insert((kind, name), definition);
    }
    tables
}

/// Adds the `count` of rows that `part` holds, which is `table` itself or one of its partitions.
#[cfg(unix)]
pub(super) fn add_rows(tables: &mut Outline, table: &str, part: &str, count: u64) {
    *tables.entry(table.to_owned()).or_default().count.get_or_insert(0) += count;
    if part != table {
        let partition = tables.entry(part.to_owned()).or_default();
        (partition.count, partition.partition_of) = (Some(count), Some(table.to_owned()));
    }
}
