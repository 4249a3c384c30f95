//! A provider's MySQL or MariaDB server: no customer has SUPER there, and sessions may have to be ended by a procedure.

use super::session::MariadbSession;
use crate::Answer;
use lockkeeper_core::{
    cluster::Engine,
    provider::{Provider, recognise},
};

/// Accounts that mark a provider. No provider gives Lockkeeper SUPER, so they mean nothing where it has that.
const MARKS: &str = "
    select user from mysql.user where user in ('rdsadmin', 'azure_superuser', 'cloudsqlsuperuser')
      and not exists (select 1 from mysql.user me where concat(me.user, '@', me.host) = current_user() and me.super_priv = 'Y')";

/// What providers offer in the place of KILL, in the database `mysql`.
const KILLERS: [&str; 2] = ["rds_kill", "az_kill"];

/// The server's errors: no such session, it is another account's, no such procedure.
const GONE: u32 = 1094;
const NOT_OWN: u32 = 1095;
const NO_PROCEDURE: u32 = 1305;

/// Who runs the session's server, if a provider does. A login that may not read the accounts learns that elsewhere.
pub(super) async fn provider(session: &MariadbSession) -> Answer<Option<Provider>> {
    let rows = session.try_rows(MARKS).await?.unwrap_or_default();
    let names: Vec<String> = rows.into_iter().flatten().flatten().collect();
    Ok(recognise(Engine::Mysql, "", &names))
}

/// Whether the session may call a procedure that ends other accounts' sessions.
pub(super) async fn has_killer(session: &MariadbSession) -> Answer<bool> {
    let listed = format!(
        "select routine_name from information_schema.routines where routine_schema = 'mysql' and routine_name in ('{}')",
        KILLERS.join("', '")
    );
    Ok(!session.column(&listed).await?.is_empty())
}

/// Ends the session `id`; that it is gone already is as good. The inner error is the server's number.
pub(super) async fn kill(session: &MariadbSession, id: &str) -> Answer<Result<(), u32>> {
    let kill = session.flavor().pick("kill hard", "kill");
    let mut ended = session.try_rows(&format!("{kill} connection {id}")).await?.map(drop);
    for procedure in KILLERS {
        if ended == Err(NOT_OWN) && has_killer(session).await? {
            let called = session.try_rows(&format!("call mysql.{procedure}({id})")).await?.map(drop);
            ended = if called == Err(NO_PROCEDURE) { ended } else { called };
        }
    }
    Ok(if ended == Err(GONE) { Ok(()) } else { ended })
}
