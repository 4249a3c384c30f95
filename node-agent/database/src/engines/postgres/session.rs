//! Connections to PostgreSQL: every one has a name, a purpose, a limit on connecting and a limit on every statement.

use super::errors::{failed, is_refused_by_rules, not_logged_in, pooler, silent, told, too_old};
pub use crate::shared::{
    instance::{Instance, Login},
    purpose::Purpose,
};
use crate::{
    Answer, DatabaseCode, Refusal,
    carry::Sink,
    lockout::sessions::PROGRAM,
    shared::{
        authority::{self, AnyCertificate},
        purpose::{CONNECT_LIMIT, KEEP_ALIVE},
    },
};
use futures::{FutureExt as _, StreamExt as _, future::BoxFuture};
use secrecy::ExposeSecret;
use std::{
    pin::pin,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicUsize, Ordering},
    },
    time::Duration,
};
use tokio::task::JoinHandle;
use tokio_postgres::{
    Client, Config,
    config::SslMode,
    error::SqlState,
    types::{FromSql, ToSql, Type},
};
use tokio_postgres_rustls::MakeRustlsConnect;

/// How long a transaction on the fencing table may be idle. A frozen executor holds the lock until the server ends its
/// session after this time. Then the next executor can act, and the frozen one wakes up to find nothing done.
const IDLE_ACT_LIMIT: Duration = Duration::from_secs(8);
/// How much longer than the server's own limit an answer may take to arrive.
const ANSWER_SLACK: Duration = Duration::from_secs(5);
/// The oldest PostgreSQL that has all that is asked of it.
pub(super) const OLDEST: u32 = 13;
/// Limits of the server on whole sessions and transactions, and since which version there are such. A backup lasts as long
/// as it lasts; every statement has a limit of its own.
const SERVERS_LIMITS: [(u32, &str); 2] = [(14, "idle_session_timeout"), (17, "transaction_timeout")];

/// What a server says of itself at a log-in, as far as it matters: its version, and the encoding of the database.
const TOLD: [&str; 2] = ["server_version", "server_encoding"];
/// The encoding of a database that keeps whatever bytes it is given. Asked for letters, it refuses to tell others.
const NO_ENCODING: &str = "SQL_ASCII";

impl Purpose {
    fn options(self) -> String {
        let limit = self.limit().as_millis();
        // Texts of values must be equal on both sides of a comparison, whatever the server's settings are.
        let common = format!(
            "-c statement_timeout={limit} -c lock_timeout=10s -c datestyle=ISO -c intervalstyle=postgres \
             -c timezone=UTC -c bytea_output=hex -c extra_float_digits=3"
        );
        match self {
            Purpose::FencingTable => format!(
                "{common} -c search_path=pg_catalog -c synchronous_commit=on -c idle_in_transaction_session_timeout={}",
                IDLE_ACT_LIMIT.as_millis()
            ),
            Purpose::Restore => format!("{common} -c search_path=pg_catalog"),
            Purpose::Inspect => {
                format!("{common} -c search_path=pg_catalog -c default_transaction_read_only=on")
            }
            // Where a policy hides rows, reading fails instead of leaving them out of a comparison.
            Purpose::ReadAll => format!(
                "{common} -c search_path=pg_catalog -c default_transaction_read_only=on -c row_security=off"
            ),
            // The database's owner can set this search path: only `show` it, and pin it before any other statement.
            Purpose::Value => format!("{common} -c default_transaction_read_only=on"),
        }
    }
}

/// What a login adds to the options of each of its sessions.
pub(super) fn login_options(login: &Login) -> &'static str {
    if login.without_event_triggers { " -c event_triggers=off" } else { "" }
}

/// A logged-in connection; it ends when nobody holds it any more.
#[derive(Debug)]
struct Connection {
    client: Client,
    driver: JoinHandle<()>,
    limit: Duration,
    is_encrypted: bool,
    /// Whether a [`Spare`] may hand it out.
    idle: AtomicBool,
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.driver.abort();
    }
}

/// One use of a connection. Dropping it ends the connection, unless that is idle and has a [`Spare`]; what was not committed is
/// undone by the server.
///
/// The methods that call the driver box their futures. Otherwise the compiler proves the driver's futures `Send` again for each
/// trait method that awaits one, which is slow.
#[derive(Debug)]
pub struct PostgresSession {
    connection: Arc<Connection>,
    /// Statements that may still run, or have left a transaction broken.
    unsettled: AtomicUsize,
    /// Whether a transaction was begun and not ended.
    begun: AtomicBool,
    pub version: u32,
    pub instance: Instance,
}

impl Drop for PostgresSession {
    fn drop(&mut self) {
        if *self.begun.get_mut() || *self.unsettled.get_mut() > 0 {
            self.connection.driver.abort();
        } else {
            self.connection.idle.store(true, Ordering::Release);
        }
    }
}

/// Keeps a session's connection for whoever comes after it.
#[derive(Debug)]
pub struct Spare {
    connection: Arc<Connection>,
    version: u32,
    instance: Instance,
}

impl Spare {
    /// The session, unless somebody has it, or left it in the middle of something.
    pub fn take(&self) -> Option<PostgresSession> {
        let idle = self.connection.idle.swap(false, Ordering::Acquire);
        idle.then(|| PostgresSession::on(self.connection.clone(), self.version, &self.instance))
    }
}

/// A row, all of whose columns are text.
pub type PostgresRow = Vec<Option<String>>;

/// A text of the server's. Without an encoding some of its bytes may be no letters.
struct Text(String);

impl<'r> FromSql<'r> for Text {
    fn from_sql(_kind: &Type, raw: &'r [u8]) -> Result<Self, Box<dyn std::error::Error + Sync + Send>> {
        let mut text = String::with_capacity(raw.len());
        for chunk in raw.utf8_chunks() {
            text.push_str(chunk.valid());
            text.extend(chunk.invalid().iter().map(|byte| format!("\\x{byte:02x}")));
        }
        Ok(Self(text))
    }

    fn accepts(kind: &Type) -> bool {
        <String as FromSql>::accepts(kind)
    }
}

impl PostgresSession {
    fn on(connection: Arc<Connection>, version: u32, instance: &Instance) -> Self {
        let (unsettled, begun) = (AtomicUsize::new(0), AtomicBool::new(false));
        Self { connection, unsettled, begun, version, instance: instance.clone() }
    }

    /// For a session whose users change no setting, take no lock that outlasts a transaction, and begin those by [`PostgresSession::begin`].
    pub fn spare(&self) -> Spare {
        Spare { connection: self.connection.clone(), version: self.version, instance: self.instance.clone() }
    }

    /// Logs in; `None` when the server has no such database.
    pub fn open<'a>(
        instance: &'a Instance,
        database: &'a str,
        login: &'a Login,
        purpose: Purpose,
    ) -> BoxFuture<'a, Answer<Option<Self>>> {
        Box::pin(async move {
            let mut config = Config::new();
            config
                .host(instance.address().await?)
                .port(instance.port)
                .user(&login.user)
                .password(login.password.expose_secret())
                .dbname(database)
                .application_name(PROGRAM)
                .connect_timeout(CONNECT_LIMIT)
                .keepalives_idle(KEEP_ALIVE)
                .keepalives_interval(KEEP_ALIVE / 6)
                .options(purpose.options() + login_options(login));
            let opened = tokio::time::timeout(CONNECT_LIMIT, connect(config, instance, purpose)).await;
            match opened {
                Err(_elapsed) => Err(DatabaseCode::Unreachable
                    .refuse(format!("{instance} did not answer within {} s", CONNECT_LIMIT.as_secs()))),
                Ok(Ok((connection, version))) => Ok(Some(Self::on(Arc::new(connection), version, instance))),
                Ok(Err(Opening::Refused(refusal))) => Err(refusal),
                Ok(Err(Opening::Failed(error))) if error.code() == Some(&SqlState::INVALID_CATALOG_NAME) => {
                    Ok(None)
                }
                Ok(Err(Opening::Failed(error))) => Err(not_logged_in(instance, database, login, &error)),
            }
        })
    }

    pub fn is_encrypted(&self) -> bool {
        self.connection.is_encrypted
    }

    /// Whether the server replays another one. Refuses a pooler that lets us in and leaves out what we asked for: then no
    /// limit holds, and no setting.
    pub async fn is_standby(&self, instance: &Instance) -> Answer<bool> {
        let limit =
            self.value("select setting from pg_settings where name = 'statement_timeout'", &[]).await?;
        if limit != self.connection.limit.as_millis().to_string() {
            return Err(pooler(instance, "it ignores the startup options of a session"));
        }
        self.is_in_recovery().await
    }

    /// The same of a session that is known to be no pooler's.
    pub async fn is_in_recovery(&self) -> Answer<bool> {
        Ok(self.value("select pg_is_in_recovery()::text", &[]).await? == "true")
    }

    /// Rows of a statement whose columns are all text.
    pub fn rows<'a>(
        &'a self,
        sql: &'a str,
        values: &'a [&(dyn ToSql + Sync)],
    ) -> BoxFuture<'a, Answer<Vec<PostgresRow>>> {
        Box::pin(async move {
            let rows = self.waited(self.connection.client.query(sql, values)).await?;
            let rows = rows.map_err(|error| failed(&error))?;
            rows.iter()
                .map(|row| {
                    (0..row.len())
                        .map(|column| match row.try_get::<_, Option<Text>>(column) {
                            Ok(text) => Ok(text.map(|Text(text)| text)),
                            Err(error) => Err(failed(&error)),
                        })
                        .collect()
                })
                .collect()
        })
    }

    /// Streams the rows of a statement whose only column is an array of texts without nulls.
    pub fn each_array<'a>(
        &'a self,
        sql: &'a str,
        values: [&'a str; 2],
        sink: Sink<'a>,
    ) -> BoxFuture<'a, Answer<()>> {
        Box::pin(
            self.waited(async move {
                let mut rows = pin!(
                    self.connection.client.query_raw(sql, values).await.map_err(|error| failed(&error))?
                );
                while let Some(row) = rows.next().await {
                    let texts: Vec<Text> =
                        row.and_then(|row| row.try_get(0)).map_err(|error| failed(&error))?;
                    sink(texts.into_iter().map(|Text(text)| text).collect())?;
                }
                Ok(())
            })
            .map(Result::flatten),
        )
    }

    /// The first column of every row; a null is an empty text.
    pub async fn column(&self, sql: &str, values: &[&(dyn ToSql + Sync)]) -> Answer<Vec<String>> {
        let rows = self.rows(sql, values).await?;
        Ok(rows.into_iter().map(|row| row.into_iter().next().flatten().unwrap_or_default()).collect())
    }

    /// The only value of a statement; a null is an empty text.
    pub async fn value(&self, sql: &str, values: &[&(dyn ToSql + Sync)]) -> Answer<String> {
        match self.column(sql, values).await?.as_mut_slice() {
            [only] => Ok(std::mem::take(only)),
            rows => {
                Err(DatabaseCode::QueryShape.refuse(format!("{} rows where one was expected", rows.len())))
            }
        }
    }

    /// The same outside of a transaction; none if the server does not offer what is asked, or not with its present settings.
    pub fn value_if_offered<'a>(&'a self, sql: &'a str) -> BoxFuture<'a, Answer<Option<String>>> {
        Box::pin(async move {
            const NOT_OFFERED: [SqlState; 2] =
                [SqlState::FEATURE_NOT_SUPPORTED, SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE];
            match self.waited(self.connection.client.query_one(sql, &[])).await? {
                Err(error) if error.code().is_some_and(|code| NOT_OFFERED.contains(code)) => Ok(None),
                row => row.and_then(|row| row.try_get(0)).map(Some).map_err(|error| failed(&error)),
            }
        })
    }

    /// Runs statements that answer nothing.
    pub async fn run(&self, sql: &str) -> Answer<()> {
        self.batch(sql).await?.map_err(|error| failed(&error))
    }

    /// The same for any number of them. Few share a transaction, as each keeps its locks until that ends.
    pub async fn run_many(&self, statements: &[String]) -> Answer<()> {
        const AT_ONCE: usize = 100;
        for some in statements.chunks(AT_ONCE) {
            self.run(&some.join("; ")).await?;
        }
        Ok(())
    }

    pub async fn begin(&self) -> Answer<()> {
        self.begun.store(true, Ordering::Relaxed);
        self.run("begin").await
    }

    pub async fn commit(&self) -> Answer<()> {
        self.run("commit").await?;
        self.begun.store(false, Ordering::Relaxed);
        Ok(())
    }

    /// Undoes what was begun, if anything was.
    pub async fn rollback(&self) -> Answer<()> {
        if self.begun.swap(false, Ordering::Relaxed) { self.run("rollback").await } else { Ok(()) }
    }

    /// Runs statements and keeps the SQL state of a failure.
    pub async fn try_run(&self, sql: &str) -> Answer<Result<(), SqlState>> {
        match self.batch(sql).await? {
            Ok(()) => Ok(Ok(())),
            Err(error) => error.code().cloned().map(Err).ok_or_else(|| failed(&error)),
        }
    }

    /// In a copy, event triggers of the application would note what is done to it, or forbid it. Whoever may not switch them off
    /// goes on with them; answers whether they are.
    pub async fn without_event_triggers(&self) -> Answer<bool> {
        Ok(self.try_run("set session_replication_role = replica").await?.is_ok())
    }

    fn batch<'a>(&'a self, sql: &'a str) -> BoxFuture<'a, Answer<Result<(), tokio_postgres::Error>>> {
        Box::pin(async move {
            let ran = self.waited(self.connection.client.batch_execute(sql)).await?;
            // Its own `begin` may have run, and its `commit` not.
            self.unsettled.fetch_add(usize::from(ran.is_err()), Ordering::Relaxed);
            Ok(ran)
        })
    }

    async fn waited<T>(&self, asked: impl Future<Output = T>) -> Answer<T> {
        self.unsettled.fetch_add(1, Ordering::Relaxed);
        let answer = tokio::time::timeout(self.connection.limit + ANSWER_SLACK, asked).await;
        let answer = answer.map_err(|_elapsed| silent())?;
        self.unsettled.fetch_sub(1, Ordering::Relaxed);
        Ok(answer)
    }
}

enum Opening {
    Refused(Refusal),
    Failed(tokio_postgres::Error),
}

/// Returns the connection and the server's major version.
async fn connect(
    mut config: Config,
    instance: &Instance,
    purpose: Purpose,
) -> Result<(Connection, u32), Opening> {
    let certificate = Arc::new(AnyCertificate::default());
    // Unlike libpq, the driver does not go on without TLS after a failed handshake.
    let (tls, mode) = match &instance.tls {
        Some(tls) => (authority::verifying(tls).map_err(Opening::Refused)?, SslMode::Require),
        None => (authority::unverified(certificate.clone()), SslMode::Prefer),
    };
    let tls = MakeRustlsConnect::new(tls);
    let (opened, is_encrypted) = match config.ssl_mode(mode).connect(tls.clone()).await {
        // A `hostnossl` line may be the only one for this login.
        Err(refused) if certificate.was_presented() && is_refused_by_rules(&refused) => {
            let opened = config.ssl_mode(SslMode::Disable).connect(tls).await;
            (opened.map_err(|error| if is_refused_by_rules(&error) { refused } else { error }), false)
        }
        opened => (opened, instance.tls.is_some() || certificate.was_presented()),
    };
    let (client, connection) = opened.map_err(Opening::Failed)?;
    let [told, encoding] = TOLD.map(|name| connection.parameter(name).map(str::to_owned));
    let driver = drive(connection);
    let told = told.unwrap_or_default();
    let version = major(&told);
    if version < OLDEST {
        driver.abort();
        return Err(Opening::Refused(too_old(instance, &format!("PostgreSQL {told}"))));
    }
    let mut first: Vec<String> = servers_limits(version).map(|name| format!("set {name} = 0")).collect();
    if encoding.as_deref() == Some(NO_ENCODING) {
        first.push(format!("set client_encoding = '{NO_ENCODING}'"));
    }
    if !first.is_empty() {
        client.batch_execute(&first.join(";")).await.map_err(Opening::Failed)?;
    }
    Ok((Connection { client, driver, limit: purpose.limit(), is_encrypted, idle: false.into() }, version))
}

/// The limits that a server of this version sets on whole sessions and transactions.
pub(super) fn servers_limits(version: u32) -> impl Iterator<Item = &'static str> {
    SERVERS_LIMITS.into_iter().filter(move |(since, _)| version >= *since).map(|(_, name)| name)
}

/// The major version in what a server says of itself, such as `15.13 (Debian 15.13-0+deb12u1)` or `18beta1`.
pub(super) fn major(told: &str) -> u32 {
    let digits = told.find(|c: char| !c.is_ascii_digit()).unwrap_or(told.len());
    told[..digits].parse().unwrap_or(0)
}

fn drive<F>(connection: F) -> JoinHandle<()>
where
    F: Future<Output = Result<(), tokio_postgres::Error>> + Send + 'static,
{
    tokio::spawn(async move {
        // Whoever waits for an answer on this connection gets the error; here it is only worth a note.
        if let Err(error) = connection.await {
            tracing::debug!(error = %told(&error), "a database connection ended");
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_major_version_is_read_from_whatever_a_server_says() {
        let said = [
            "15.13 (Debian 15.13-0+deb12u1)",
            "18beta1",
            "17.2",
            "10.23",
            "9.6.24",
            "13",
            "",
            "EnterpriseDB",
        ];
        assert_eq!(said.map(major), [15, 18, 17, 10, 9, 13, 0, 0]);
    }

    #[test]
    fn only_limits_that_a_version_knows_are_named() {
        let of = |version| servers_limits(version).collect::<Vec<_>>();
        assert!(of(13).is_empty());
        assert_eq!(of(16), ["idle_session_timeout"]);
        assert_eq!(of(17), ["idle_session_timeout", "transaction_timeout"]);
    }
}
