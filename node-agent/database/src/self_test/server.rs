//! What a self-test needs of an engine beside its adapter: to create scratch objects, to log in as a client, and to remove it all.

use super::{Extras, Recorder, ScratchNames, left_behind};
use crate::{
    Answer, DatabaseCode,
    lockout::sessions::{SAMPLE_GAP, Sessions},
    shared::instance::Login,
    trial::random,
};
use async_trait::async_trait;
use lockkeeper_agent::host::Failure;
use std::fmt;

/// An adapter whose server can be tested.
#[async_trait]
pub(crate) trait Reachable: Sync {
    /// Logs in as the administrator, on the instance that takes writes.
    async fn server<'a>(&'a self) -> Answer<Box<dyn Server + 'a>>;

    /// The checks that only this engine has. They follow the upgrade.
    async fn try_extras(&self, _extras: Extras, _names: &ScratchNames, _recorder: &mut Recorder<'_>) {}
}

/// That instance. Each call has a session of its own, so the clean-up does not depend on how an earlier one ended.
#[async_trait]
pub(crate) trait Server: Send + Sync {
    /// As the server reports it.
    fn version(&self) -> &str;

    /// Tries to take the lock that a run holds until it ends.
    async fn take_turn(&self) -> Answer<bool>;

    /// The privileges that the manual asks for and the administrator lacks.
    async fn missing_privileges(&self) -> Answer<Vec<String>>;

    /// Creates both databases and their logins, and [`ScratchNames::fencing_marker`] if the server has no fencing table.
    async fn create(&self, scratch: &Scratch<'_>) -> Answer<()>;

    /// A client's session; none if the server has no such database for this login.
    async fn log_in(&self, login: &Login, database: &str) -> Answer<Option<Box<dyn Client>>>;

    /// Where a session of this login comes from, if the administrator sees one.
    async fn address_of(&self, login: &str) -> Answer<Option<String>>;

    /// What self-tests have on the server, in any order.
    async fn leftovers(&self) -> Answer<Vec<Leftover>>;

    /// Removes one of those.
    async fn remove(&self, leftover: &Leftover) -> Answer<()>;
}

/// A session of the application, of its neighbour or of a migration tool.
#[async_trait]
pub(crate) trait Client: Send + Sync {
    async fn execute(&self, sql: &str) -> Answer<()>;

    /// Fails if the session was ended.
    async fn ping(&self) -> Answer<()> {
        self.execute("select 1").await
    }
}

/// Ends the sessions of another `login` as a lockout does, and sees that its `client` is cut off. For `check`.
pub(crate) async fn end_sessions_of(
    admin: &impl Sessions,
    login: &str,
    client: &dyn Client,
) -> Answer<String> {
    const ROUNDS: u32 = 50;
    let sessions = admin.of_login(login).await?;
    if sessions.is_empty() {
        return Err(
            DatabaseCode::Admin.refuse("the administrator's login does not see the sessions of others")
        );
    }
    for seen in &sessions {
        admin.end(seen).await?;
    }
    for _round in 0..ROUNDS {
        if client.ping().await.is_err() {
            return Ok("a session of another login was ended".to_owned());
        }
        tokio::time::sleep(SAMPLE_GAP).await;
    }
    Err(DatabaseCode::SessionsRemain.refuse("a session of another login still works after it was ended"))
}

/// A run's names and logins. Their passwords are never stored.
pub(crate) struct Scratch<'n> {
    pub names: &'n ScratchNames,
    pub application: Login,
    pub neighbour: Login,
}

impl<'n> Scratch<'n> {
    pub(super) fn new(names: &'n ScratchNames) -> Self {
        Self { names, application: new_login(names.application()), neighbour: new_login(names.neighbour()) }
    }
}

pub(crate) fn new_login(name: String) -> Login {
    Login::new(name, random(24).into())
}

/// Something of a self-test on a server. They are removed in the opposite order: snapshots before their databases, and logins last.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Leftover {
    Login(String),
    /// The database of the fencing table, if a self-test caused it and nothing else has used it.
    FencingDatabase,
    /// Rows of scratch databases in the fencing table.
    FencingRows,
    /// The files and the history of the backups that the server itself took of this database.
    Backups(String),
    /// A job of SQL Server Agent. Those of replication usually go with their database.
    Job(String),
    Database(String),
}

impl fmt::Display for Leftover {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Login(name) => write!(f, "login {name}"),
            Self::FencingDatabase => f.write_str("the empty fencing table"),
            Self::FencingRows => f.write_str("rows of the fencing table"),
            Self::Backups(name) => write!(f, "the backup of {name}"),
            // The whole name may begin with the server's.
            Self::Job(name) => {
                write!(
                    f,
                    "the job named after {}",
                    name.split('-').find(|part| ScratchNames::is_scratch(part)).unwrap_or_default()
                )
            }
            Self::Database(name) => write!(f, "database {name}"),
        }
    }
}

/// Whether the fencing table lists scratch databases, and whether others.
pub(crate) struct FencingUse {
    pub scratch: bool,
    pub others: bool,
}

impl FencingUse {
    /// Of the names in that list.
    pub(crate) fn of(databases: &[String]) -> Self {
        Self {
            scratch: databases.iter().any(|name| ScratchNames::is_scratch(name)),
            others: databases.iter().any(|name| !ScratchNames::is_scratch(name)),
        }
    }
}

/// Picks the leftovers from a server's `databases` and `logins`. `fencing` is none if it has no database for the fencing table.
pub(crate) fn leftovers(
    databases: Vec<String>,
    logins: Vec<String>,
    fencing: Option<FencingUse>,
) -> Vec<Leftover> {
    let caused = logins.iter().any(|login| ScratchNames::is_fencing_marker(login));
    let fencing = match fencing {
        Some(FencingUse { others: false, .. }) if caused => Some(Leftover::FencingDatabase),
        Some(FencingUse { scratch: true, .. }) => Some(Leftover::FencingRows),
        Some(_) | None => None,
    };
    let ours = |names: Vec<String>| names.into_iter().filter(|name| ScratchNames::is_scratch(name));
    ours(databases).map(Leftover::Database).chain(ours(logins).map(Leftover::Login)).chain(fencing).collect()
}

/// Removes `found`, and reads back that nothing is left. What cannot be removed does not keep the rest.
pub(super) async fn remove_all(server: &dyn Server, mut found: Vec<Leftover>) -> Result<(), Failure> {
    found.sort();
    let mut problems = Vec::new();
    for leftover in found.iter().rev() {
        // The next run needs it to know whose the fencing table is.
        let is_marker = matches!(leftover, Leftover::Login(login) if ScratchNames::is_fencing_marker(login));
        if is_marker && !problems.is_empty() {
            continue;
        }
        if let Err(refusal) = server.remove(leftover).await {
            problems.push(format!("{leftover} remains: {}", refusal.text));
        }
    }
    if problems.is_empty() {
        problems.extend(server.leftovers().await?.iter().map(|leftover| format!("{leftover} remains")));
    }
    if problems.is_empty() { Ok(()) } else { Err(left_behind(problems.join("; "))) }
}
