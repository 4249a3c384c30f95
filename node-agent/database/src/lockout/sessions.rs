//! The sessions in a server's database: classified one by one, and ended where that is allowed. Each engine has its own
//! way to list and end them.

use crate::shared::{
    managed::PROVIDERS_SESSION,
    refusal::{Answer, DatabaseCode, Refusal},
};
use async_trait::async_trait;
use lockkeeper_core::{cluster::Infrastructure, rollout::ClientAddress};
use std::{collections::BTreeSet, fmt, time::Duration};

/// The program name of all our sessions; with the administrator's login it tells them from unknown clients.
pub const PROGRAM: &str = "lockkeeper";

/// The kind of a session that is listed under the definer of the trigger or routine that it runs. While a migration is admitted it
/// counts as the migration's: the other logins that can enter are watched by their writes.
pub const AS_DEFINER: &str = "trigger or routine";

/// The kind of a session in which the server runs scheduled jobs, which the lockout stops.
pub const SERVERS_JOB: &str = "job of the server";

/// How many readings in a row must agree that nobody is there. A login that passed its check before the lockout shows
/// up within milliseconds, since the check is the server's last step; a second of readings is ample.
pub const SAMPLES: u32 = 5;
pub const SAMPLE_GAP: Duration = Duration::from_millis(200);
/// How often sessions are ended and looked at again before the act gives up: a backend notices within one reading
/// unless it is inside an uninterruptible call.
const KILL_ROUNDS: u32 = 100;

#[async_trait]
pub trait Sessions: Sync {
    /// Every session that could work in `database`, but the one that asks.
    async fn inside(&self, database: &str) -> Answer<Vec<DatabaseSession>>;

    /// Every session of a login, in whatever database.
    async fn of_login(&self, login: &str) -> Answer<Vec<DatabaseSession>>;

    /// Tells the server to end a session; that it is gone already is as good.
    async fn end(&self, seen: &DatabaseSession) -> Answer<()>;

    /// The transactions that are prepared in `database`, for people.
    async fn prepared(&self, database: &str) -> Answer<Vec<String>>;

    /// Waits until every login that was under way is refused or listed. Returns how many readings must agree after that, which is
    /// one where the server shows such logins.
    async fn finish_logins(&self, _database: &str) -> Answer<u32> {
        Ok(SAMPLES)
    }

    /// Refuses when there is one.
    async fn none_prepared(&self, database: &str) -> Answer<()> {
        refuse_prepared(database, &self.prepared(database).await?)
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DatabaseSession {
    /// The server process.
    pub pid: String,
    /// Login; empty when the server does not tell.
    pub login: String,
    /// Client address, `local` for a unix socket.
    pub address: String,
    /// Client port, where it is known.
    pub port: Option<u16>,
    /// What it calls itself.
    pub program: String,
    /// What kind of server process it is.
    pub kind: String,
    /// Since when, UTC; empty where the server does not keep it.
    pub since: String,
    /// What it does.
    pub state: String,
}

impl DatabaseSession {
    /// Whether it comes from one of these addresses.
    pub fn is_from(&self, addresses: &BTreeSet<ClientAddress>) -> bool {
        addresses.iter().any(|address| address.as_str() == self.address)
    }

    /// Whether it comes from one of these addresses and has nothing under way: what a pooler keeps for its next client.
    pub fn is_idle_from(&self, addresses: &BTreeSet<ClientAddress>) -> bool {
        self.is_idle() && self.is_from(addresses)
    }

    /// Whether it runs no statement, in the words of PostgreSQL or MariaDB.
    pub fn is_idle(&self) -> bool {
        self.state == "idle" || self.state.starts_with("in Sleep for ")
    }
}

impl fmt::Display for DatabaseSession {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "address {}, program {:?}, login {}, ", self.address, self.program, self.login)?;
        if !self.since.is_empty() {
            write!(f, "since {}, ", self.since)?;
        }
        write!(f, "{} {}", self.kind, self.state)
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SessionClass {
    Ours,
    Migration,
    /// Declared, and either unable to write or declared with host and program; or the provider's.
    Infrastructure(&'static str),
    /// Not declared, and unable to write.
    Reader,
    /// Not declared, and able to write or not known.
    UnknownClient,
}

#[derive(Debug)]
pub struct SessionClassifier<'a> {
    pub admin: &'a str,
    /// The login of the open grant.
    pub migration_login: Option<&'a str>,
    /// A login that counts as the migration's, but only in this database.
    pub service: Option<&'a str>,
    /// What the cluster file declares.
    pub infrastructure: &'a [Infrastructure],
    /// Roles that can write here.
    pub writers: &'a BTreeSet<String>,
    /// In a self-test: how its logins begin. The sessions of all others are ignored, as ours are.
    pub confined_to: Option<&'a str>,
}

impl SessionClassifier<'_> {
    /// What is declared of this login at this host, whatever the program.
    fn declared(&self, seen: &DatabaseSession) -> impl Iterator<Item = &Infrastructure> {
        let here = |entry: &&Infrastructure| entry.host.is_empty() || entry.host == seen.address;
        self.infrastructure.iter().filter(|entry| entry.login == seen.login).filter(here)
    }

    /// Whether a session would be ours or a declared one if it called itself something. MariaDB keeps what a session calls
    /// itself in another table than the session: one that comes or goes between the two reads has no name. PostgreSQL lists a
    /// session a moment before it writes the name down. MariaDB also lists a login while it refuses it.
    fn is_untold(&self, seen: &DatabaseSession) -> bool {
        let named = || self.declared(seen).any(|entry| !entry.program.is_empty());
        let passes = ["in Connect for ", "in Killed for "].iter().any(|state| seen.state.starts_with(state));
        (passes && seen.program != PROGRAM)
            || (seen.program.is_empty() && (seen.login == self.admin || named()))
    }

    /// Whether a session under another login is the migration's.
    fn acts_for_migration(&self, seen: &DatabaseSession) -> bool {
        self.service == Some(&seen.login) || (self.migration_login.is_some() && seen.kind == AS_DEFINER)
    }

    pub fn standing(&self, seen: &DatabaseSession) -> SessionClass {
        let is_beyond = self.confined_to.is_some_and(|prefix| !seen.login.starts_with(prefix));
        if is_beyond || (seen.login == self.admin && seen.program == PROGRAM) {
            return SessionClass::Ours;
        }
        if self.migration_login == Some(&seen.login) || self.acts_for_migration(seen) {
            return SessionClass::Migration;
        }
        if seen.kind == PROVIDERS_SESSION {
            return SessionClass::Infrastructure("cannot be locked out");
        }
        if seen.kind == SERVERS_JOB {
            return SessionClass::Infrastructure("stopped by the lockout");
        }
        let can_write = seen.login.is_empty() || self.writers.contains(&seen.login);
        let mut exact = false;
        let mut declared = false;
        for entry in self.declared(seen) {
            let program = entry.program.is_empty() || entry.program == seen.program;
            declared |= program;
            exact |= program && !entry.host.is_empty() && !entry.program.is_empty();
        }
        match (declared, can_write) {
            (true, false) => SessionClass::Infrastructure("verified read-only"),
            (true, true) if exact => {
                SessionClass::Infrastructure("declared with host and program, can write")
            }
            (false, false) => SessionClass::Reader,
            (true | false, true) => SessionClass::UnknownClient,
        }
    }
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ClassifiedSessions {
    /// Who must not be there.
    pub unknown_clients: Vec<DatabaseSession>,
    /// Undeclared, cannot write; ended by the lockout.
    pub readers: Vec<DatabaseSession>,
    pub migration_sessions: Vec<DatabaseSession>,
    /// Tolerated, each with its reason.
    pub tolerated: Vec<String>,
}

/// The sessions of `database`. Whose name is missing is asked for it once more.
pub async fn named(
    session: &impl Sessions,
    database: &str,
    classifier: &SessionClassifier<'_>,
) -> Answer<Vec<DatabaseSession>> {
    let mut present = session.inside(database).await?;
    if present.iter().any(|seen| classifier.is_untold(seen)) {
        tokio::time::sleep(SAMPLE_GAP).await;
        let later = session.inside(database).await?;
        let again = |seen: DatabaseSession| {
            if classifier.is_untold(&seen) {
                later.iter().find(|now| now.pid == seen.pid).cloned()
            } else {
                Some(seen)
            }
        };
        present = present.into_iter().filter_map(again).collect();
    }
    Ok(present)
}

/// Reads and sorts the sessions of `database` once.
pub async fn read(
    session: &impl Sessions,
    database: &str,
    classifier: &SessionClassifier<'_>,
) -> Answer<ClassifiedSessions> {
    let mut reading = ClassifiedSessions::default();
    for seen in named(session, database, classifier).await? {
        match classifier.standing(&seen) {
            SessionClass::Ours => {}
            SessionClass::Migration => reading.migration_sessions.push(seen),
            SessionClass::Infrastructure(why) => reading.tolerated.push(format!("{seen} ({why})")),
            SessionClass::Reader => reading.readers.push(seen),
            SessionClass::UnknownClient => reading.unknown_clients.push(seen),
        }
    }
    Ok(reading)
}

pub fn forgotten(database: &str, unknown_clients: &[DatabaseSession]) -> Refusal {
    let named: Vec<String> = unknown_clients.iter().map(ToString::to_string).collect();
    DatabaseCode::ForgottenNode
        .refuse(format!("{database} has an unknown client: {}; nothing was ended", named.join("; ")))
}

/// The same finding has another code during the lockout: it should have been impossible.
pub fn after_lockout(refusal: Refusal) -> Refusal {
    if refusal.code == DatabaseCode::ForgottenNode {
        return DatabaseCode::ClientAfterLockout.refuse(refusal.text);
    }
    refusal
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Whom<'a> {
    /// Everybody but us, the tolerated and the migration.
    AllButMigration,
    /// The migration alone, in every database of the server.
    Migration,
    /// Unknown clients from these addresses.
    From(&'a BTreeSet<ClientAddress>),
    /// The same, but only those that do nothing.
    IdleFrom(&'a BTreeSet<ClientAddress>),
}

/// Ends sessions and reads again until `samples` readings in a row show none. Answers who was ended.
pub async fn end(
    session: &impl Sessions,
    database: &str,
    classifier: &SessionClassifier<'_>,
    whom: Whom<'_>,
    samples: u32,
) -> Answer<Vec<DatabaseSession>> {
    let mut ended: Vec<DatabaseSession> = Vec::new();
    let mut quiet = 0;
    for _round in 0..KILL_ROUNDS {
        let present = match (whom, classifier.migration_login) {
            (Whom::AllButMigration, _) => {
                let reading = read(session, database, classifier).await?;
                [reading.unknown_clients, reading.readers].concat()
            }
            (Whom::Migration, Some(login)) => {
                let mut present = session.of_login(login).await?;
                let inside = session.inside(database).await?.into_iter();
                present.extend(inside.filter(|seen| {
                    seen.login != login
                        && classifier.acts_for_migration(seen)
                        && classifier.standing(seen) == SessionClass::Migration
                }));
                present
            }
            (Whom::Migration, None) => Vec::new(),
            (Whom::From(addresses), _) => {
                let reading = read(session, database, classifier).await?;
                reading.unknown_clients.into_iter().filter(|seen| seen.is_from(addresses)).collect()
            }
            (Whom::IdleFrom(addresses), _) => {
                let reading = read(session, database, classifier).await?;
                reading.unknown_clients.into_iter().filter(|seen| seen.is_idle_from(addresses)).collect()
            }
        };
        if present.is_empty() {
            quiet += 1;
            if quiet >= samples {
                return Ok(ended);
            }
        } else {
            quiet = 0;
            for seen in present {
                session.end(&seen).await?;
                if !ended.iter().any(|earlier| earlier.pid == seen.pid && earlier.since == seen.since) {
                    ended.push(seen);
                }
            }
        }
        tokio::time::sleep(SAMPLE_GAP).await;
    }
    Err(DatabaseCode::SessionsRemain.refuse(format!(
        "{database}: sessions were ended for {} s and remain or reconnect; last: {}",
        (SAMPLE_GAP * KILL_ROUNDS).as_secs(),
        ended.last().map(ToString::to_string).unwrap_or_default()
    )))
}

/// Ends sessions that appeared after the lockout, and refuses with their names: a person must find out why.
pub async fn nobody_appeared(
    session: &impl Sessions,
    database: &str,
    classifier: &SessionClassifier<'_>,
) -> Answer<()> {
    if visitors(session, database, classifier).await?.is_empty() {
        return Ok(());
    }
    Err(appeared(database, &end(session, database, classifier, Whom::AllButMigration, 1).await?))
}

/// Who is connected despite the lockout.
pub async fn visitors(
    session: &impl Sessions,
    database: &str,
    classifier: &SessionClassifier<'_>,
) -> Answer<Vec<DatabaseSession>> {
    let reading = read(session, database, classifier).await?;
    Ok([reading.unknown_clients, reading.readers].concat())
}

/// Ends the sessions found by one reading, and refuses with their names. For a session that holds the fencing table's
/// lock, where a second reading may show the same; whoever stays is seen by the next watch.
pub async fn turn_out(
    session: &impl Sessions,
    database: &str,
    classifier: &SessionClassifier<'_>,
) -> Answer<()> {
    let visitors = visitors(session, database, classifier).await?;
    for seen in &visitors {
        session.end(seen).await?;
    }
    if visitors.is_empty() { Ok(()) } else { Err(appeared(database, &visitors)) }
}

fn appeared(database: &str, ended: &[DatabaseSession]) -> Refusal {
    let named: Vec<String> = ended.iter().map(ToString::to_string).collect();
    DatabaseCode::ClientAfterLockout
        .refuse(format!("{database} had sessions despite the lockout; they were ended: {}", named.join("; ")))
}

/// Reads `samples` times; no reading may show unknown clients or prepared transactions. Returns the last reading.
pub async fn prove_quiet(
    session: &impl Sessions,
    database: &str,
    classifier: &SessionClassifier<'_>,
    samples: u32,
) -> Answer<ClassifiedSessions> {
    let mut last = ClassifiedSessions::default();
    for sample in 0..samples {
        if sample > 0 {
            tokio::time::sleep(SAMPLE_GAP).await;
        }
        last = read(session, database, classifier).await?;
        if !last.unknown_clients.is_empty() {
            return Err(forgotten(database, &last.unknown_clients));
        }
        session.none_prepared(database).await?;
    }
    Ok(last)
}

/// Who else was there, for the evidence.
pub fn told(reading: &ClassifiedSessions) -> String {
    let mut text = String::new();
    if !reading.tolerated.is_empty() {
        text.push_str("; declared: ");
        text.push_str(&reading.tolerated.join("; "));
    }
    if !reading.readers.is_empty() {
        let named: Vec<String> = reading.readers.iter().map(ToString::to_string).collect();
        text.push_str("; cannot write, ended by the lockout: ");
        text.push_str(&named.join("; "));
    }
    text
}

fn refuse_prepared(database: &str, prepared: &[String]) -> Answer<()> {
    if prepared.is_empty() {
        return Ok(());
    }
    Err(DatabaseCode::PreparedTransaction.refuse(format!("{database} has {}", prepared.join("; "))))
}

/// As [`Sessions::none_prepared`] while users work: what is committed within two seconds does not count.
pub async fn none_left_prepared(session: &impl Sessions, database: &str) -> Answer<()> {
    let mut left = session.prepared(database).await?;
    if !left.is_empty() {
        tokio::time::sleep(Duration::from_secs(2)).await;
        let later = session.prepared(database).await?;
        left.retain(|transaction| later.contains(transaction));
    }
    refuse_prepared(database, &left)
}

#[cfg(test)]
mod tests;
