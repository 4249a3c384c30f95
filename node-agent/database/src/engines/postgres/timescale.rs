//! TimescaleDB has a procedure of its own for a restore, and a scheduler in each database, whose jobs compress and delete rows.
//!
//! The scheduler runs only in the live database, and not during the lockout.

use super::{session::PostgresSession, sql};
use crate::{Answer, backup::dump_of_copy::Make, lockout::sessions::SAMPLE_GAP};

/// Names its version in what a database is made with. A dump can be restored only into that one.
const VERSION: &str = "timescaledb";

/// In a database with this setting no scheduler starts.
const RESTORING: &str = "timescaledb.restoring";

/// Whether the row `a` of `pg_stat_activity` is the scheduler or a job. A client cannot choose its `backend_type`.
pub(super) const IS_WORKER: &str = "a.backend_type ~ '^TimescaleDB Background Worker|[a-z] \\[[0-9]+\\]$'";

/// The extension's function `$1`. The schemas differ by version, and the application may have a function of that name.
const FUNCTION: &str = "
    select format('%I.%I()', n.nspname, p.proname) from pg_extension x
    join pg_depend d on d.refclassid = 'pg_extension'::regclass and d.refobjid = x.oid and d.classid = 'pg_proc'::regclass
    join pg_proc p on p.oid = d.objid join pg_namespace n on n.oid = p.pronamespace join pg_roles r on r.oid = p.proowner
    where x.extname = 'timescaledb' and d.deptype = 'e' and p.proname = $1 and p.pronargs = 0 and r.rolsuper
    order by n.nspname limit 1";

/// The statement that calls it; none in a database without the extension.
async fn call(session: &PostgresSession, function: &str) -> Answer<Option<String>> {
    Ok(session.column(FUNCTION, &[&function]).await?.pop().map(|function| format!("select {function}")))
}

/// For what the session's database is made with.
pub(super) async fn noted(session: &PostgresSession) -> Answer<Option<(String, String)>> {
    let version =
        session.column("select extversion from pg_extension where extname = 'timescaledb'", &[]).await?;
    Ok(version.into_iter().next().map(|version| (VERSION.to_owned(), version)))
}

/// Whether a database that is made with this has the extension.
pub(super) fn is_in(make: &Make) -> bool {
    make.contains_key("extension timescaledb")
}

/// Keeps the scheduler out of a database, also after a restart of the server, or lets it in again.
pub(super) async fn keep_scheduler_out(
    server: &PostgresSession,
    make: &Make,
    database: &str,
    out: bool,
) -> Answer<()> {
    if !is_in(make) {
        return Ok(());
    }
    let change = if out { format!("set {RESTORING} = on") } else { format!("reset {RESTORING}") };
    server.run(&format!("alter database {} {change}", sql::name(database))).await
}

/// Before a dump is loaded into the session's empty database. The session has not loaded any version of the extension yet, and is of
/// no use afterwards.
pub(super) async fn before_restore(session: &PostgresSession, make: &Make) -> Answer<()> {
    let version = make.get(VERSION).map(|version| format!("version {}", sql::literal(version)));
    if let Some((owner, schema)) = super::extensions::owner_and_schema(make, "timescaledb") {
        let create = format!("create extension timescaledb schema {schema} {}", version.unwrap_or_default());
        // In a schema that the dump creates, the dump creates the extension too.
        if session.try_run(&format!("begin; set local role {owner}; {create}; commit")).await?.is_err() {
            return session.run("rollback").await;
        }
    }
    session.run(&call(session, "timescaledb_pre_restore").await?.unwrap_or_default()).await
}

/// After it is loaded. The scheduler that this starts waits for the end of the transaction, in which it is stopped again.
pub(super) async fn after_restore(session: &PostgresSession) -> Answer<()> {
    let calls =
        [call(session, "timescaledb_post_restore").await?, call(session, "stop_background_workers").await?];
    session.run(&Vec::from_iter(calls.into_iter().flatten()).join("; ")).await
}

/// Stops the scheduler of the session's database, and waits until its jobs are gone and their writes are counted.
pub(super) async fn stop_jobs(session: &PostgresSession) -> Answer<()> {
    const LOOKS: u32 = 50;
    let Some(stop) = call(session, "stop_background_workers").await? else { return Ok(()) };
    session.run(&stop).await?;
    let left = format!(
        "select count(*)::text from pg_stat_activity a where a.datname = current_database() and {IS_WORKER}"
    );
    for _look in 0..LOOKS {
        if session.value(&left, &[]).await? == "0" {
            break;
        }
        tokio::time::sleep(SAMPLE_GAP).await;
    }
    Ok(())
}

/// Starts it again.
pub(super) async fn start_jobs(session: &PostgresSession) -> Answer<()> {
    match call(session, "restart_background_workers").await? {
        Some(start) => session.run(&start).await,
        None => Ok(()),
    }
}
