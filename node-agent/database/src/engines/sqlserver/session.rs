//! Connections to SQL Server.

use super::{
    MsSql,
    wire::{self, Wire},
};
use crate::{
    Answer, DatabaseCode, Refusal,
    advisory::session::{self, Failed, Protocol, Row},
    lockout::sessions::PROGRAM,
    shared::{
        instance::{Instance, Login},
        purpose::{CONNECT_LIMIT, Purpose, VALUE_LIMIT},
    },
};
use async_trait::async_trait;
use secrecy::ExposeSecret;
use std::time::Duration;
use tiberius::{
    AuthMethod, Client, ColumnData, Config,
    error::{Error, TokenError},
};

pub type SqlServerSession = session::AdvisorySession<MsSql>;

#[async_trait]
impl Protocol for MsSql {
    type Connection = Client<Wire>;

    /// `None` also when the login may not see the database. Names without another are looked for in `master`.
    async fn open(
        instance: &Instance,
        database: Option<&str>,
        login: &Login,
        purpose: Purpose,
    ) -> Answer<Option<SqlServerSession>> {
        let database = database.unwrap_or("master");
        let opened = tokio::time::timeout(CONNECT_LIMIT, connect(instance, database, login)).await;
        let client = match opened {
            Err(_elapsed) => {
                return Err(DatabaseCode::Unreachable
                    .refuse(format!("{instance} did not answer within {} s", CONNECT_LIMIT.as_secs())));
            }
            Ok(client) => client?,
        };
        let error = match client {
            Ok(client) => {
                let session = SqlServerSession::new(client, limit(purpose));
                session.run(settings(purpose)).await?;
                return Ok(Some(session));
            }
            Err(error) => error,
        };
        match error {
            Error::Server(error) if error.code() == 4060 => Ok(None),
            // Going down, paused, being upgraded, out of connections.
            Error::Server(error) if matches!(error.code(), 6005 | 17142 | 17809 | 18401 | 18451) => {
                Err(DatabaseCode::Unreachable.refuse(format!("{instance} is not ready: {}", told(&error))))
            }
            Error::Server(error) => Err(DatabaseCode::Admin.refuse(format!(
                "{instance} refused {}: {}{}",
                login.user,
                told(&error),
                // The same is said of a wrong password, of a login that is not there, and where only Windows' accounts may log in.
                if matches!(error.code(), 18452 | 18456) && !login.user.contains('\\') {
                    "; if the password is right, the server may allow only Windows accounts: name one as DOMAIN\\USER, or switch it to mixed mode"
                } else if error.code() == 18452 {
                    "; if the server requires Extended Protection, use a SQL Server login: Lockkeeper's NTLM has no channel binding"
                } else {
                    ""
                }
            ))),
            other => Err(DatabaseCode::Unreachable.refuse(format!("{instance} cannot be reached: {other}"))),
        }
    }

    /// Those of the first statement of a batch that answers any.
    async fn ask(connection: &mut Client<Wire>, sql: &str) -> Result<Vec<Row>, Failed> {
        whole(connection, sql).await.map_err(|error| match error {
            Error::Server(error) => Failed::Server(error.code(), refused(&error)),
            Error::Encoding(why) => Failed::Gone(DatabaseCode::QueryShape.refuse(format!(
                "a column of the answer has a code page that cannot be read ({why}): convert it to nvarchar in the query"
            ))),
            other => Failed::Gone(DatabaseCode::Unreachable.refuse(format!("the connection ended: {other}"))),
        })
    }
}

/// Catalogs are read by larger queries than elsewhere.
fn limit(purpose: Purpose) -> Duration {
    if purpose == Purpose::Inspect { VALUE_LIMIT } else { purpose.limit() }
}

/// There are no sessions that cannot write. One that reads never commits, so what it wrote would end with it.
const fn settings(purpose: Purpose) -> &'static str {
    match purpose {
        Purpose::FencingTable | Purpose::Restore => {
            "set nocount on; set lock_timeout 10000; set xact_abort on"
        }
        Purpose::Inspect | Purpose::Value | Purpose::ReadAll => {
            "set nocount on; set lock_timeout 10000; set xact_abort on; set implicit_transactions on"
        }
    }
}

/// Every answer of a batch is read to its end: the server gives up a restore whose messages nobody takes.
async fn whole(client: &mut Client<Wire>, sql: &str) -> Result<Vec<Row>, Error> {
    let results = client.simple_query(sql).await?.into_results().await?;
    let rows = results.into_iter().next().unwrap_or_default();
    Ok(rows.into_iter().map(|row| row.into_iter().map(text).collect()).collect())
}

async fn connect(instance: &Instance, database: &str, login: &Login) -> Answer<Result<Client<Wire>, Error>> {
    let authority = instance.tls.as_ref().ok_or_else(|| {
        DatabaseCode::Unsupported
            .refuse(format!("{instance} has no `tls` in the cluster file, and a password could be read"))
    })?;
    let authentication = authentication(login)?;
    let wire = wire::open(instance, authority.ca.as_ref()).await?;
    let mut config = Config::new();
    config.host(&instance.host);
    config.port(instance.port);
    config.database(database);
    config.application_name(PROGRAM);
    config.authentication(authentication);
    // Every statement has a limit of ours; theirs would end a backup after half a minute.
    config.command_timeout(None);
    Ok(Client::connect(config, wire).await)
}

/// No login of the server itself has a backslash in its name. An account of Windows proves its password by NTLMv2.
fn authentication(login: &Login) -> Answer<AuthMethod> {
    let (user, password) = (&login.user, login.password.expose_secret());
    if !user.contains('\\') {
        return Ok(AuthMethod::sql_server(user, password));
    }
    #[cfg(windows)]
    return Ok(AuthMethod::windows(user, password));
    #[cfg(unix)]
    Err(DatabaseCode::Unsupported.refuse(format!(
        "{user} is a Windows account, which only an agent on Windows can use: name such agents as \
         `executors`, or create a SQL Server login"
    )))
}

fn text(value: ColumnData<'static>) -> Option<String> {
    match value {
        ColumnData::String(text) => text.map(std::borrow::Cow::into_owned),
        ColumnData::U8(number) => number.map(|n| n.to_string()),
        ColumnData::I16(number) => number.map(|n| n.to_string()),
        ColumnData::I32(number) => number.map(|n| n.to_string()),
        ColumnData::I64(number) => number.map(|n| n.to_string()),
        ColumnData::Bit(bit) => bit.map(|bit| u8::from(bit).to_string()),
        ColumnData::Guid(id) => id.map(|id| id.to_string()),
        ColumnData::Numeric(number) => number.map(|n| match n.scale() {
            0 => n.value().to_string(),
            _ => n.to_string(),
        }),
        // Statements of ours ask for none of them; whoever does, sees that a conversion is missing.
        other => Some(format!("{other:?}")),
    }
}

fn refused(error: &TokenError) -> Refusal {
    match error.code() {
        // Denied on an object, a database, the server; for want of a right to see its state, to end sessions, to change
        // logins, to enter a database.
        229 | 230 | 262 | 297 | 300 | 916 | 6102 | 15151 | 15247 => {
            DatabaseCode::Admin.refuse(format!("the administrator's login may not do this: {}", told(error)))
        }
        // The server cannot write a backup there, or has no room for a restored copy.
        3201 | 3202 | 3257 => DatabaseCode::BackupPlace.refuse(told(error)),
        1205 | 1222 => {
            DatabaseCode::FencingTable.refuse(format!("another session holds a lock: {}", told(error)))
        }
        596 | 6005 => {
            DatabaseCode::Unreachable.refuse(format!("the server ended the session: {}", told(error)))
        }
        _ => DatabaseCode::Statement.refuse(told(error)),
    }
}

fn told(error: &TokenError) -> String {
    format!("{} (error {})", error.message(), error.code())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_told_as_people_write_them() {
        assert_eq!(text(ColumnData::I32(Some(23))).unwrap(), "23");
        assert_eq!(text(ColumnData::Bit(Some(true))).unwrap(), "1");
        let number = tiberius::numeric::Numeric::new_with_scale(230, 0);
        assert_eq!(text(ColumnData::Numeric(Some(number))).unwrap(), "230");
        assert_eq!(text(ColumnData::String(None)), None);
    }
}
