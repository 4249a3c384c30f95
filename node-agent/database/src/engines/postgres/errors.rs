//! What the errors of PostgreSQL and its driver mean to an operator.

use super::{
    login_triggers,
    session::{Instance, Login, OLDEST},
};
use crate::{DatabaseCode, Refusal};
use tokio_postgres::error::SqlState;

/// Begins the refusal for want of a privilege.
pub(super) const DENIED: &str = "the administrator's login may not do this: ";

/// The server's function that reports a login which `pg_hba.conf` does not admit. Others report the same SQLSTATE after a wrong password.
pub(super) const RULES_CHECK: &str = "ClientAuthentication";

/// Whether `pg_hba.conf` refused a login, before any password was asked for.
pub(super) fn is_refused_by_rules(error: &tokio_postgres::Error) -> bool {
    error.as_db_error().is_some_and(|error| error.routine() == Some(RULES_CHECK))
}

/// Why a login failed.
pub(super) fn not_logged_in(
    instance: &Instance,
    database: &str,
    login: &Login,
    error: &tokio_postgres::Error,
) -> Refusal {
    let (user, told) = (&login.user, told(error));
    match error.code() {
        // A server never finds fault with the form of what we begin with; a pooler does, as it cannot pass it on.
        Some(code) if *code == SqlState::PROTOCOL_VIOLATION => {
            pooler(instance, &format!("it answers {told:?}"))
        }
        // It does not know a setting that every version from 9.6 on has.
        Some(code) if *code == SqlState::UNDEFINED_OBJECT => {
            too_old(instance, &format!("an old version ({told})"))
        }
        // Classes 53 and 57: too many connections, starting up, shutting down.
        Some(code) if matches!(code.code().get(..2), Some("53" | "57")) => {
            DatabaseCode::Unreachable.refuse(format!("{instance} is not ready: {told}"))
        }
        Some(code) if *code == SqlState::READ_ONLY_SQL_TRANSACTION => {
            login_triggers::writes(database, login, &told)
        }
        // The password is checked first, so the database has no part in it and may not exist.
        Some(code) if *code == SqlState::INVALID_PASSWORD => {
            DatabaseCode::Admin.refuse(format!("{instance} refused {user}: {told}"))
        }
        Some(_) => DatabaseCode::Admin.refuse(format!("{instance} refused {user} on {database}: {told}")),
        None => DatabaseCode::Unreachable.refuse(format!("{instance} cannot be reached: {told}")),
    }
}

/// The refusal of an instance that is no server.
pub(super) fn pooler(instance: &Instance, seen: &str) -> Refusal {
    DatabaseCode::Unsupported.refuse(format!(
        "{instance} is a connection pooler, such as PgBouncer, and not the server itself ({seen}): write the server's own address \
         into `instances`; the application may go on using the pooler"
    ))
}

pub(super) fn too_old(instance: &Instance, what: &str) -> Refusal {
    DatabaseCode::Unsupported.refuse(format!(
        "{instance} runs {what}; Lockkeeper needs PostgreSQL {OLDEST} or newer. Upgrade the server first"
    ))
}

pub(super) fn failed(error: &tokio_postgres::Error) -> Refusal {
    match error.code() {
        Some(code) if *code == SqlState::INSUFFICIENT_PRIVILEGE => {
            DatabaseCode::Admin.refuse(format!("{DENIED}{}", told(error)))
        }
        Some(code) if *code == SqlState::LOCK_NOT_AVAILABLE => DatabaseCode::FencingTable
            .refuse(format!("another operation or session holds the lock: {}", told(error))),
        // 57P01 to 57P05, 25P03: the server ended the session, or is going down.
        Some(code) if code.code().starts_with("57P") || code.code() == "25P03" => {
            DatabaseCode::Unreachable.refuse(format!("the server ended the session: {}", told(error)))
        }
        Some(_) => DatabaseCode::Statement.refuse(told(error)),
        None if error.is_closed() => {
            DatabaseCode::Unreachable.refuse("the connection ended before the answer came")
        }
        None => DatabaseCode::Statement.refuse(told(error)),
    }
}

pub(super) fn silent() -> Refusal {
    DatabaseCode::Unreachable.refuse("the server did not answer within the statement timeout")
}

/// The server's words, without the detail, which may hold row values.
pub(super) fn told(error: &tokio_postgres::Error) -> String {
    match error.as_db_error() {
        Some(db) => format!("{} (SQLSTATE {})", db.message(), db.code().code()),
        None => {
            let mut text = error.to_string();
            let mut source = std::error::Error::source(error);
            while let Some(cause) = source {
                text = format!("{text}: {cause}");
                source = cause.source();
            }
            text
        }
    }
}
