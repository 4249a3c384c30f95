//! PostgreSQL's session list.

use super::{
    managed::is_providers,
    session::{PostgresRow, PostgresSession},
};
use crate::{
    Answer, DatabaseCode,
    lockout::sessions::{DatabaseSession, SAMPLES, SERVERS_JOB, Sessions},
    shared::{managed::PROVIDERS_SESSION, purpose::STATEMENT_LIMIT},
};
use async_trait::async_trait;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// Everything that runs statements in the database `$1`; the provider's are of the kind `$2`, and TimescaleDB's of `$3`.
/// Helpers of a listed session and the server's own cleaning
/// are no sessions.
const SESSIONS: &str = "
    select a.pid::text, coalesce(a.usename::text, ''), coalesce(host(a.client_addr), 'local'),
           coalesce(a.application_name, ''), case when {is_providers} then $2 when {is_job} then $3 else coalesce(a.backend_type, '') end,
           coalesce(to_char(a.backend_start at time zone 'UTC', 'YYYY-MM-DD\"T\"HH24:MI:SS\"Z\"'), ''),
           coalesce(a.state, ''), a.client_port::text
    from pg_stat_activity a
    where a.datname = $1 and a.pid <> pg_backend_pid()
      and coalesce(a.backend_type, '') not in ('autovacuum worker', 'parallel worker')
    order by a.backend_start, a.pid";

/// Sessions of the login `$1` in whatever database: the owner's rights on the database reach across.
const LOCK_OWNERS: &str = "
    select a.pid::text, coalesce(a.usename::text, ''), coalesce(host(a.client_addr), 'local'),
           coalesce(a.application_name, ''), coalesce(a.backend_type, ''),
           coalesce(to_char(a.backend_start at time zone 'UTC', 'YYYY-MM-DD\"T\"HH24:MI:SS\"Z\"'), ''),
           coalesce(a.state, ''), a.client_port::text
    from pg_stat_activity a where a.usename = $1 order by a.backend_start, a.pid";

/// Prepared transactions of the database `$1`: they hold changes that a later COMMIT PREPARED makes real.
const PREPARED: &str = "
    select p.gid || ' of ' || p.owner || ' since '
           || to_char(p.prepared at time zone 'UTC', 'YYYY-MM-DD\"T\"HH24:MI:SS\"Z\"')
    from pg_prepared_xacts p where p.database = $1 order by 1";

/// Processes that are logging in to the database `$1`. Each takes this lock before its privilege to connect is checked, and keeps
/// it until it is in the session list.
const LOGGING_IN: &str = "
    select l.pid::text from pg_locks l join pg_database d on d.oid = l.objid
    where l.locktype = 'object' and l.classid = 'pg_database'::regclass and d.datname = $1
      and l.mode = 'RowExclusiveLock' and l.granted and l.pid <> pg_backend_pid()";

#[async_trait]
impl Sessions for PostgresSession {
    async fn inside(&self, database: &str) -> Answer<Vec<DatabaseSession>> {
        let query = SESSIONS
            .replace("{is_providers}", &is_providers("a.usesysid"))
            .replace("{is_job}", super::timescale::IS_WORKER);
        self.rows(&query, &[&database, &PROVIDERS_SESSION, &SERVERS_JOB])
            .await?
            .into_iter()
            .map(seen)
            .collect()
    }

    async fn of_login(&self, login: &str) -> Answer<Vec<DatabaseSession>> {
        self.rows(LOCK_OWNERS, &[&login]).await?.into_iter().map(seen).collect()
    }

    async fn end(&self, seen: &DatabaseSession) -> Answer<()> {
        self.rows("select pg_terminate_backend($1::text::int)::text", &[&seen.pid]).await.map(drop)
    }

    async fn finish_logins(&self, database: &str) -> Answer<u32> {
        let (begin, mut pending) = (Instant::now(), self.column(LOGGING_IN, &[&database]).await?);
        while !pending.is_empty() {
            if begin.elapsed() > STATEMENT_LIMIT {
                let text =
                    format!("{database}: server processes {} do not finish logging in", pending.join(", "));
                return Err(DatabaseCode::SessionsRemain.refuse(text));
            }
            sleep(Duration::from_millis(10)).await;
            let now = self.column(LOGGING_IN, &[&database]).await?;
            pending.retain(|pid| now.contains(pid));
        }
        // Older servers also need the time to count the last writes.
        Ok(if self.version >= 15 { 1 } else { SAMPLES })
    }

    async fn prepared(&self, database: &str) -> Answer<Vec<String>> {
        self.column(PREPARED, &[&database]).await
    }
}

fn seen(row: PostgresRow) -> Answer<DatabaseSession> {
    let [pid, login, address, program, kind, since, state, port] = <[Option<String>; 8]>::try_from(row)
        .map_err(|_| DatabaseCode::QueryShape.refuse("the session list has an unexpected format"))?
        .map(Option::unwrap_or_default);
    Ok(DatabaseSession { pid, login, address, port: port.parse().ok(), program, kind, since, state })
}

/// The sessions that those of the login `$1` wait for, each with the statement that ends it.
pub(super) const BLOCKERS: &str = "
    select distinct format('session %s (login %s, program %L, address %s, %s)', b.pid, b.usename,
               coalesce(nullif(b.application_name, ''), b.backend_type), coalesce(host(b.client_addr), 'local'), b.state),
           format('select pg_terminate_backend(%s)', b.pid)
    from pg_stat_activity w, unnest(pg_blocking_pids(w.pid)) blocking (pid) join pg_stat_activity b using (pid)
    where w.usename = $1 and w.wait_event_type = 'Lock' and w.state_change < clock_timestamp() - interval '1 second'
      and b.usename is distinct from w.usename order by 1";
