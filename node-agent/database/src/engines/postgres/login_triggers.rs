//! From PostgreSQL 17 on a database can run a trigger at each login. One that notes logins in a table would make a write of every
//! check, so Lockkeeper's own sessions switch event triggers off where the login may.

use super::{
    session::{Login, PostgresSession},
    sql,
};
use crate::{Answer, DatabaseCode, Refusal};

/// The version that has such triggers, and the setting.
pub(super) const SINCE: u32 = 17;

/// The login for the application's database and its copies; `server` is its session in another database.
pub(super) async fn avoided_by(login: Login, server: &PostgresSession) -> Answer<Login> {
    let may = "select has_parameter_privilege('event_triggers', 'set')::text";
    let without_event_triggers = server.version >= SINCE && server.value(may, &[]).await? == "true";
    Ok(Login { without_event_triggers, ..login })
}

/// The statement that does the same for a login that is made only to be tried, if `admin` may.
pub(super) fn avoided_for(role: &str, admin: &Login) -> Option<String> {
    admin.without_event_triggers.then(|| format!("alter role {} set event_triggers = off", sql::name(role)))
}

/// The refusal of a login at which the server tried to write.
pub(super) fn writes(database: &str, login: &Login, told: &str) -> Refusal {
    DatabaseCode::Admin.refuse(format!(
        "a login trigger of {database} writes when {0} logs in to read: {told}. Lockkeeper switches such \
         triggers off for its own sessions if it may; run: grant set on parameter event_triggers to {0}",
        sql::name(&login.user)
    ))
}
