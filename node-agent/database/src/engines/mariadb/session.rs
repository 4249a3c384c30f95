//! Connections to MariaDB and MySQL.

use super::{Flavor, Maria, flavor::check_version};
use crate::{
    Answer, DatabaseCode, Refusal,
    advisory::session::{self, Failed, Protocol, Row},
    lockout::sessions::PROGRAM,
    shared::{
        instance::{Instance, Login},
        purpose::{CONNECT_LIMIT, LONG_LIMIT, Purpose},
    },
};
use async_trait::async_trait;
use mysql_async::{Conn, DriverError, Error, OptsBuilder, ServerError, Value, prelude::Queryable};
use secrecy::ExposeSecret;
use std::time::Duration;

/// How much longer than the server's own limit an answer may take to arrive.
const ANSWER_SLACK: Duration = Duration::from_secs(5);

pub type MariadbSession = session::AdvisorySession<Maria>;

#[async_trait]
impl Protocol for Maria {
    type Connection = Conn;

    async fn open(
        instance: &Instance,
        database: Option<&str>,
        login: &Login,
        purpose: Purpose,
    ) -> Answer<Option<MariadbSession>> {
        let opened = tokio::time::timeout(CONNECT_LIMIT, connect(instance, database, login, purpose));
        let error = match opened.await {
            Err(_elapsed) => {
                return Err(DatabaseCode::Unreachable
                    .refuse(format!("{instance} did not answer within {} s", CONNECT_LIMIT.as_secs())));
            }
            Ok(Ok(session)) => return session.map(Some),
            Ok(Err(error)) => error,
        };
        match error {
            Error::Server(error) if error.code == 1049 => Ok(None),
            // Too many connections, of all or of this login; going down; too many errors from this host.
            Error::Server(error) if matches!(error.code, 1040 | 1047 | 1053 | 1129 | 1203 | 1226) => {
                Err(DatabaseCode::Unreachable.refuse(format!("{instance} is not ready: {}", told(&error))))
            }
            // A setting that every supported version has.
            Error::Server(error) if error.code == 1193 => Err(DatabaseCode::Unsupported.refuse(format!(
                "{instance} lacks a setting ({}); Lockkeeper needs MariaDB 10.6 or newer, or MySQL 8",
                told(&error)
            ))),
            Error::Server(error) => Err(DatabaseCode::Admin.refuse(format!(
                "{instance} refused {}: {}",
                login.user,
                told(&error)
            ))),
            // To hide which accounts exist, MySQL asks an unknown one for a plugin chosen at random.
            Error::Driver(DriverError::UnknownAuthPlugin { name }) => Err(DatabaseCode::Admin.refuse(format!(
                "{instance} refused {}: the account does not exist, or uses the unsupported plugin {name}",
                login.user
            ))),
            other => Err(DatabaseCode::Unreachable.refuse(format!("{instance} cannot be reached: {other}"))),
        }
    }

    async fn ask(connection: &mut Conn, sql: &str) -> Result<Vec<Row>, Failed> {
        match connection.query::<mysql_async::Row, _>(sql).await {
            Ok(rows) => Ok(rows.into_iter().map(texts).collect()),
            Err(Error::Server(error)) => Err(Failed::Server(error.code.into(), refused(&error))),
            Err(other) => Err(Failed::Gone(lost(other))),
        }
    }
}

/// Logs in and applies the settings for the server's flavor. The inner error refuses its version.
async fn connect(
    instance: &Instance,
    database: Option<&str>,
    login: &Login,
    purpose: Purpose,
) -> Result<Answer<MariadbSession>, Error> {
    let mut conn = log_in(instance, database, login).await?;
    let version: String = conn.query_first("select version()").await?.unwrap_or_default();
    if let Err(refusal) = check_version(instance, &version) {
        return Ok(Err(refusal));
    }
    for setting in settings(Flavor::of_version(&version), purpose) {
        conn.query_drop(setting).await?;
    }
    Ok(Ok(MariadbSession::new(conn, purpose.limit() + ANSWER_SLACK).with_version(version)))
}

/// Logs in once, so that MySQL caches the password. Until then a client needs TLS or the server's RSA key, which most drivers do not
/// fetch by default. If this fails, the client's own login reports why.
pub(super) async fn cache_password(instance: &Instance, login: &Login) {
    let once = async { log_in(instance, None, login).await?.disconnect().await };
    if !matches!(tokio::time::timeout(CONNECT_LIMIT, once).await, Ok(Ok(()))) {
        tracing::debug!(login = login.user, "the server has not cached the password");
    }
}

/// One of the operator's queries is asked with the server's usual `sql_mode`.
fn settings(flavor: Flavor, purpose: Purpose) -> Vec<String> {
    // MySQL would report when a table was written from a cache that is up to a day old.
    let limit = flavor.pick(
        format!("max_statement_time = {}", purpose.limit().as_secs()),
        format!("max_execution_time = {}, information_schema_stats_expiry = 0", purpose.limit().as_millis()),
    );
    // The server's own idle limit may be shorter than a dump, while which the session waits.
    let mut settings = vec![format!(
        "set session autocommit = 1, sql_safe_updates = 0, time_zone = '+00:00', lock_wait_timeout = 10, innodb_lock_wait_timeout = 10, \
         wait_timeout = {}, {limit}",
        LONG_LIMIT.as_secs()
    )];
    if purpose != Purpose::Value {
        // Giving a privilege back must not make an account that was dropped.
        settings.push(format!(
            "set session sql_mode = 'STRICT_ALL_TABLES,NO_ENGINE_SUBSTITUTION{}'",
            flavor.pick(",NO_AUTO_CREATE_USER", "")
        ));
    }
    if matches!(purpose, Purpose::Inspect | Purpose::Value | Purpose::ReadAll) {
        settings.push("set session transaction read only".to_owned());
    }
    settings
}

async fn log_in(instance: &Instance, database: Option<&str>, login: &Login) -> Result<Conn, Error> {
    let options = OptsBuilder::default()
        .user(Some(&login.user))
        .pass(Some(login.password.expose_secret()))
        .db_name(database)
        .connect_attribute("program_name", PROGRAM);
    super::tunnel::log_in(instance, options).await
}

/// The refusal for a statement that has failed on a bare connection.
pub(super) fn lost(error: Error) -> Refusal {
    match error {
        Error::Server(error) => refused(&error),
        other => DatabaseCode::Unreachable.refuse(format!("the connection ended: {other}")),
    }
}

pub(super) fn texts(row: mysql_async::Row) -> Row {
    let text = |value| match value {
        Value::NULL => None,
        Value::Bytes(bytes) => Some(String::from_utf8_lossy(&bytes).into_owned()),
        // Statements without parameters are answered in text alone.
        other => Some(other.as_sql(true).trim_matches('\'').to_owned()),
    };
    row.unwrap().into_iter().map(text).collect()
}

fn refused(error: &ServerError) -> Refusal {
    match error.code {
        // Access denied, to a database, table, column, routine, or for want of a global privilege.
        1044 | 1045 | 1142 | 1143 | 1227 | 1370 | 1410 | 1698 => {
            DatabaseCode::Admin.refuse(format!("the administrator's login may not do this: {}", told(error)))
        }
        1047 => DatabaseCode::Unreachable.refuse(format!("the server is not ready: {}", told(error))),
        1205 | 1213 => {
            DatabaseCode::FencingTable.refuse(format!("another session holds a lock: {}", told(error)))
        }
        1053 | 1317 | 1927 | 4031 => {
            DatabaseCode::Unreachable.refuse(format!("the server ended the session: {}", told(error)))
        }
        _ => DatabaseCode::Statement.refuse(told(error)),
    }
}

fn told(error: &ServerError) -> String {
    format!("{} (error {})", error.message, error.code)
}
