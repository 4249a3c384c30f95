//! Room for the sessions of parallel jobs. It is counted, because an attempt would take the last sessions from the application, and
//! would prove nothing: a job without work may be gone before the next one logs in.

use crate::{Answer, DatabaseCode, engines::postgres::session::PostgresSession, trial::disks::numbers};

/// How many more sessions the login can open in this database: the least that the limits of the server, the login and the database
/// leave. A superuser has only the first.
const FREE: &str = "
    select greatest(0, least(
        current_setting('max_connections')::int - (select sum(numbackends) from pg_stat_database)
            - case when r.rolsuper then 0 else current_setting('superuser_reserved_connections')::int
                + coalesce(current_setting('reserved_connections', true)::int, 0) end,
        case when not r.rolsuper and r.rolconnlimit >= 0
            then r.rolconnlimit - (select count(*) from pg_stat_activity where usesysid = r.oid) end,
        case when not r.rolsuper and d.datconnlimit >= 0 then d.datconnlimit - pg_stat_get_db_numbackends(d.oid) end))::text
    from pg_roles r, pg_database d where r.rolname = session_user and d.datname = current_database()";

/// Sessions beside the jobs: the one that leads them, and the one that holds their snapshot.
const BESIDE_JOBS: u64 = 2;

/// Refuses if the server of the `live` database has no room now for a dump by several `jobs`.
pub async fn enough(live: &PostgresSession, jobs: u32) -> Answer<()> {
    let [free] = numbers([live.value(FREE, &[]).await?])?;
    let needed = u64::from(jobs) + BESIDE_JOBS;
    if needed <= free {
        return Ok(());
    }
    Err(DatabaseCode::Unsupported.refuse(format!(
        "a dump by {jobs} jobs takes {needed} sessions, but {} has room for {free} more. Set jobs = {}, or raise max_connections \
         or the connection limit of the login or the database",
        live.instance,
        free.saturating_sub(BESIDE_JOBS).max(1)
    )))
}
