//! The order of operations on a database that is locked by its logins, shared by all engines. What differs between them is
//! behind traits, each beside the operations that need it.

mod adapter;
mod admit;
mod backup;
mod carry;
mod carry_preview;
mod carry_record;
mod close;
mod lock_out;
pub(crate) mod lock_wait;
mod loss;
mod open;
mod quiet;
mod record;
pub(crate) mod repair;
mod replication;
mod server_copy;
mod stay;
mod swap;
mod temporary_login;
mod trial_dump;
mod watch;
mod writes;

pub use adapter::{Checks, Shows};
pub use admit::{Admits, MigrationLogin};
pub use backup::{Copies, Made, Proven, no_copy};
pub use carry::{Carrier, Later};
pub use close::Closes;
pub use lock_out::LocksOut;
pub use open::{Opens, RevokedAccess};
pub use repair::Repair;
pub use swap::{Restoring, Swaps};
pub use watch::{SessionWatch, Watches};
pub use writes::{RowChange, SCAN_LIMIT, SCAN_MAX, Writes};

use crate::{
    Answer, DatabaseCode, Means, Refusal,
    backup::backups,
    lockout::{
        fencing_table::{FencingRows, GrantRow, LockoutRow},
        grant_secrets::{GrantSecrets, Verifier},
        login::login_name,
        principals::{Connector, Sorted},
        sessions::{SessionClassifier, Sessions},
    },
    shared::{
        instance::{Instance, Login},
        means::administrator,
        purpose::Purpose,
    },
};
use async_trait::async_trait;
use lockkeeper_agent::host::Work;
use lockkeeper_core::{
    cluster::DatabaseSpec,
    ids::{ClusterId, DatabaseName, Token},
    observe::Replication,
    plan::action::DatabaseAction,
    rollout::{Mark, replication::History},
};
use std::{collections::BTreeSet, path::PathBuf};

/// The adapter of one database of the engine `E`.
pub struct LoginAdapter<E> {
    pub(super) name: DatabaseName,
    pub(super) spec: DatabaseSpec,
    pub(super) means: Means,
    pub(super) secrets: GrantSecrets,
    pub(super) engine: E,
    /// What the log knows of its servers; none outside of a rollout, and while an agent of 0.2.0 or older is in the group.
    pub(super) history: Option<History>,
    /// In a self-test: how its logins begin. No other login is locked out or has its sessions ended, whatever it could do.
    pub(super) confined_to: Option<String>,
}

/// What an engine calls things, and how it is asked for what every server knows.
pub trait Dialect: Send + Sync + 'static {
    /// What is kept out of a database.
    const LOGIN: &'static str;
    /// Who and what is not there when nobody can write.
    const NOBODY: &'static str;
    /// What a copy is called.
    const COPY: &'static str;
    /// What goes on when somebody writes.
    const MOVES: &'static str = "database";
    /// What stands before a counter of writes.
    const COUNTER: &'static str = "";
    /// What the bytes of a set are of, if they are not the copy itself.
    const BYTES_OF: &'static str = "";
    /// What the session of whoever takes a copy is for; programs have sessions of their own.
    const TAKES: Purpose = Purpose::FencingTable;
    const NOW: &'static str;
    /// Where the server's log stands, if it tells.
    const POSITION: &'static str;
    const VERSION: &'static str;
    const VERIFIER: Verifier;
    /// The commands that `doctor` prints for a lockout; none where it does not look for one.
    const REPAIR: Option<Repair> = None;

    /// [`Dialect::VERIFIER`], where it depends on the database.
    fn verifier_for(_spec: &DatabaseSpec) -> Verifier {
        Self::VERIFIER
    }

    /// Asks for the seconds since the server was started. Only an engine with [`Dialect::REPAIR`] is asked.
    fn uptime(_spec: &DatabaseSpec) -> &'static str {
        "select ''"
    }

    /// Refuses a text that is no verifier.
    fn check(verifier: &str) -> Answer<&str>;

    /// How many sessions the migration may have at once, where the engine can limit them.
    fn migration_sessions(spec: &DatabaseSpec) -> Option<u32> {
        Some(spec.access.connections())
    }
}

/// A database as it was found, with a session on the server that takes writes.
#[async_trait]
pub trait Reached: Send + Sync {
    /// Sees everybody's sessions.
    type Session: Sessions;

    fn session(&self) -> &Self::Session;

    fn login(&self) -> &Login;

    fn instance(&self) -> &Instance;

    /// How the database is told from every other.
    fn identity(&self) -> String;

    /// The server, with what its fencing table depends on, for people.
    fn place(&self) -> String;

    /// Which line of primaries the server belongs to, where there can be several.
    fn timeline(&self) -> u64 {
        0
    }

    /// Whether the server answers [`Dialect::POSITION`].
    fn has_positions(&self) -> bool {
        true
    }

    /// The rows of the fencing table, read without a lock.
    async fn fencing_rows(&self) -> Answer<FencingRows>;

    /// The detail of the newest audit row of this `act`, database and rollout.
    async fn last_audited(&self, work: &Work, act: &str) -> Answer<Option<String>>;

    /// The only value that a statement of ours answers.
    async fn ask(&self, sql: &str) -> Answer<String>;
}

/// An exclusive operation on logins and the fencing table. If it is dropped unfinished, it records nothing in the table.
#[async_trait]
pub trait Acting: Send + Sync {
    /// The rows of the fencing table when the operation began.
    fn rows(&self) -> &FencingRows;

    async fn put_grant(&self, row: &GrantRow, login: &str) -> Answer<()>;

    async fn put_lockout(&self, row: &LockoutRow) -> Answer<()>;

    /// Writes the group's last effect and ends the act.
    async fn mark(self, group: &ClusterId, member: &str, mark: Mark) -> Answer<()>;

    /// Writes what was done, by whom, and ends the act.
    async fn finish(self, work: &Work, act: &str, detail: &str) -> Answer<()>;
}

/// How a database is found, and who could be there.
#[async_trait]
pub trait Reach: Send + Sync {
    type Found: Reached;
    type Act<'f>: Acting;

    /// Logs in, and refuses an unusable database. Also returns why instances that could become the primary do not answer.
    /// That is enough to lock somebody out; unlocking and verifying need all instances.
    async fn find_answering(&self, purpose: Purpose) -> Answer<(Self::Found, Vec<Refusal>)>;

    /// The same, whatever became of the database: while a restore renames it there may be none of its name.
    async fn find_renamed(&self, purpose: Purpose) -> Answer<(Self::Found, Vec<Refusal>)> {
        self.find_answering(purpose).await
    }

    /// Refuses while an instance does not answer.
    async fn find_for(&self, purpose: Purpose) -> Answer<Self::Found> {
        all(self.find_answering(purpose).await?)
    }

    /// The same for whoever acts, or proves an act.
    async fn find(&self) -> Answer<Self::Found> {
        self.find_for(Purpose::FencingTable).await
    }

    /// The same for whoever is about to start the application: instances that do not answer do not matter.
    async fn find_to_start(&self) -> Answer<Self::Found> {
        self.find_for(Purpose::Inspect).await
    }

    /// The same on whichever timeline the primary is.
    async fn find_current(&self) -> Answer<Self::Found> {
        Ok(self.find_answering(Purpose::Inspect).await?.0)
    }

    /// Primary and standbys, without the fencing table; none where the engine does not tell.
    async fn replication(&self, _found: &Self::Found) -> Answer<Option<Replication>> {
        Ok(None)
    }

    /// Creates the fencing table's database if it is missing: every operation needs it.
    async fn with_fencing_table(found: Self::Found) -> Answer<Self::Found> {
        Ok(found)
    }

    async fn begin<'f>(&self, found: &'f Self::Found) -> Answer<Self::Act<'f>>;

    /// Logins that can write in the database.
    async fn writers(&self, found: &Self::Found) -> Answer<BTreeSet<String>>;

    /// Everybody but ours who could enter now, sorted.
    async fn sorted(&self, found: &Self::Found, migration_login: Option<&str>) -> Answer<Sorted>;

    /// What one of the operator's queries reads.
    async fn value(&self, found: &Self::Found, sql: &str) -> Answer<String>;
}

type Found<A> = <A as Reach>::Found;

/// Refuses while an instance does not answer.
fn all<F>((found, silent): (F, Vec<Refusal>)) -> Answer<F> {
    silent.into_iter().next().map_or(Ok(found), Err)
}

/// A migration attempt belongs to one timeline; after a failover a person must assess the new primary.
fn same_timeline(rows: &FencingRows, work: &Work, found: &impl Reached) -> Answer<()> {
    let now = found.timeline();
    match rows.grant(&work.cluster, work.token) {
        Some(row) if row.timeline != now => Err(DatabaseCode::PrimaryChanged.refuse(format!(
            "migration attempt {} was opened on timeline {}, the primary is now on {now}",
            work.token, row.timeline
        ))),
        Some(_) | None => Ok(()),
    }
}

impl<E: Default> LoginAdapter<E> {
    pub fn new(name: DatabaseName, spec: DatabaseSpec, means: Means) -> Self {
        let secrets = GrantSecrets::new(&means.data);
        Self { name, spec, means, secrets, engine: E::default(), history: None, confined_to: None }
    }
}

impl<E> LoginAdapter<E> {
    pub(super) async fn login(&self) -> Answer<Login> {
        administrator(&self.name, &self.spec, &self.means).await
    }

    /// Ends the session that is kept in the application's database, if one is.
    pub(super) fn leave(&self) {
        if let Some(recent) = &self.means.recent {
            recent.leave(&self.spec.name);
        }
    }

    pub(super) fn session_classifier<'a>(
        &'a self,
        login: &'a Login,
        writers: &'a BTreeSet<String>,
        migration_login: Option<&'a str>,
    ) -> SessionClassifier<'a> {
        let service = migration_login.and(self.service_login());
        let (infrastructure, confined_to) = (&self.spec.infrastructure, self.confined_to.as_deref());
        SessionClassifier {
            admin: &login.user,
            migration_login,
            service,
            infrastructure,
            writers,
            confined_to,
        }
    }

    /// Those of `connectors` that this adapter may lock out. An accepted superuser of the application counts as any other login.
    pub(super) fn within_reach(&self, mut connectors: Vec<Connector>) -> Vec<Connector> {
        let prefix = self.confined_to.as_deref().unwrap_or_default();
        connectors.retain(|connector| connector.login.starts_with(prefix));
        for connector in &mut connectors {
            connector.superuser &= self.spec.access.superuser() != Some(&connector.login);
        }
        connectors
    }

    /// The application's login, if the cluster file lets it in with each migration attempt.
    pub(super) fn service_login(&self) -> Option<&str> {
        Some(self.spec.access.service_login.as_str()).filter(|login| !login.is_empty())
    }

    /// The account that the cluster file declares for a member's grants, if any.
    pub(super) fn account_of(&self, member: &str) -> Option<&str> {
        let mut accounts = self.spec.access.migration_accounts.iter();
        accounts.find(|(name, _)| name.as_str() == member).map(|(_, account)| account.as_str())
    }

    /// As whom `member` gets in under this grant.
    pub(super) fn login_of(&self, token: Token, member: &str) -> Answer<String> {
        self.account_of(member).map_or_else(
            || login_name(self.spec.access.migrated_with.as_ref().unwrap_or(&self.name), token),
            |account| Ok(account.to_owned()),
        )
    }

    /// The same for this step's attempt. The fencing table names its member from the moment that it could connect.
    pub(super) fn login_in(&self, rows: &FencingRows, work: &Work) -> Answer<String> {
        self.login_of(work.token, rows.grant(&work.cluster, work.token).map_or("", |row| &row.member))
    }

    /// The database's own backup directory on this host.
    pub(super) fn backups(&self) -> Answer<PathBuf> {
        backups(&self.name, &self.spec)
    }

    pub(super) fn set_directory(&self, action: &DatabaseAction) -> Answer<PathBuf> {
        Ok(self.backups()?.join(&action.set))
    }
}
