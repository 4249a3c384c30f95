//! Keeps the logins that the lockout admits from writing. PostgreSQL counts no writes by login, so they could not be noticed.
//!
//! An ordinary login loses CONNECT. A superuser cannot, so in this database its sessions begin read-only and under a role that can
//! only read. Each setting covers for the other: drivers send `BEGIN READ WRITE`, and jobs `SET ROLE`. A superuser's own values are
//! saved beside ours, so that [`release`] needs nothing but the server.

use super::{
    ConnectedServers, Postgres, fencing_table::FencedTransaction, session::PostgresSession, sql, taken::kept,
};
use crate::{
    Answer, DatabaseCode,
    acts::{Reached, SessionWatch, Watches},
    lockout::{captured::is_locked_out, sessions::Sessions},
    shared::purpose::STATEMENT_LIMIT,
};
use async_trait::async_trait;
use lockkeeper_agent::host::Work;
use lockkeeper_core::rollout::other_writes::OtherWrites;
use std::{collections::BTreeSet, time::Duration};
use tokio::time::{Instant, sleep};

/// The superusers that are read-only in the database `$1`, by default in the session's.
const READ_ONLY: &str = "
    select r.rolname::text from pg_db_role_setting s join pg_roles r on r.oid = s.setrole join pg_database d on d.oid = s.setdatabase
    where d.datname = coalesce($1::text, current_database()) and r.rolsuper and 'default_transaction_read_only=on' = any(s.setconfig)
      and s.setconfig && array['role=pg_read_all_data', 'role=pg_monitor']
      and exists (select from unnest(s.setconfig) line where starts_with(line, 'lockkeeper.saved_role='))";

/// The statements that restrict the logins `$2` in the database `$1`. Version 13 has no role that reads all tables.
const RESTRICT: &str = "
    select format('alter role %1$I in database %2$I set lockkeeper.saved_%3$s = %4$L; alter role %1$I in database %2$I set %3$s = %5$L',
        r.rolname, d.datname, ours.name,
        coalesce((select substr(line, length(ours.name) + 2) from unnest(s.setconfig) line where starts_with(line, ours.name || '=')), ''),
        ours.value)
    from pg_roles r join pg_database d on d.datname = $1
    left join pg_db_role_setting s on s.setrole = r.oid and s.setdatabase = d.oid,
    (values ('default_transaction_read_only', 'on'), ('role', coalesce(to_regrole('pg_read_all_data')::text, 'pg_monitor'))) ours (name, value)
    where r.rolname = any($2) and r.rolsuper and current_setting('is_superuser') = 'on'
    union all select format('revoke connect on database %I from %I cascade', $1, rolname) from pg_roles
    where rolname = any($2) and not rolsuper";

/// The statements that give superusers their own settings back in `{database}`.
const RELEASE: &str = "select format('alter role %1$I in database %2$I reset lockkeeper.saved_%3$s; \
    alter role %1$I in database %2$I set %3$s = %4$s', pg_get_userbyid(s.setrole), d.datname, saved[1], \
    coalesce(quote_literal(nullif(saved[2], '')), 'default')) \
    from pg_db_role_setting s join pg_database d on d.oid = s.setdatabase, unnest(s.setconfig) line, \
    regexp_match(line, '^lockkeeper[.]saved_(role|default_transaction_read_only)=(.*)') saved \
    where d.datname = {database} and s.setrole <> 0 and saved is not null";

/// Those of the logins `$2` that cannot be restricted in the database `$1`: superusers, unless we are one, and whoever has a
/// background process there, which is not ended. Schedulers only start jobs, and those log in anew.
const UNCOVERED: &str = "
    select r.rolname::text from pg_roles r where r.rolname = any($2) and (r.rolsuper and current_setting('is_superuser') <> 'on'
        or exists (select from pg_stat_activity a where a.datname = $1 and a.usesysid = r.oid and a.backend_type not in (
            'client backend', 'parallel worker', 'autovacuum worker', 'walsender', 'pg_cron launcher', 'pg_cron_scheduler',
            'TimescaleDB Background Worker Scheduler')))";

/// Those of the logins `$2` that can connect to the database `$1`.
const CONNECTING: &str = "select rolname::text from pg_roles where rolname = any($2) and has_database_privilege(oid, $1::text, 'CONNECT')";

/// The sessions of the logins `$2` in the database `$1`.
const SESSIONS: &str =
    "from pg_stat_activity where datname = $1 and usename = any($2) and backend_type = 'client backend'";

/// One statement that gives superusers their own settings back, also for a person who unlocks the database by hand.
pub(crate) fn release(database: &str) -> String {
    let statements = RELEASE.replace("{database}", &sql::literal(database));
    let body = format!(
        "declare statement text; begin for statement in {statements} loop execute statement; end loop; end"
    );
    format!("do {}", sql::literal(&body))
}

/// The superusers that are read-only in a database, by default in the session's.
pub(super) async fn read_only(session: &PostgresSession, database: Option<&str>) -> Answer<Vec<String>> {
    session.column(READ_ONLY, &[&database]).await
}

impl Postgres {
    async fn about_logins(
        &self,
        session: &PostgresSession,
        query: &str,
        logins: &BTreeSet<String>,
    ) -> Answer<Vec<String>> {
        session.column(query, &[&self.spec.name, &Vec::from_iter(logins)]).await
    }

    /// Those of `logins` whose next session could write.
    async fn unrestricted(
        &self,
        session: &PostgresSession,
        logins: &BTreeSet<String>,
    ) -> Answer<BTreeSet<String>> {
        let read_only = read_only(session, Some(&self.spec.name)).await?;
        let connecting = self.about_logins(session, CONNECTING, logins).await?;
        Ok(connecting.into_iter().filter(|login| !read_only.contains(login)).collect())
    }
}

#[async_trait]
impl Watches for Postgres {
    async fn uncovered(
        &self,
        found: &ConnectedServers,
        logins: BTreeSet<String>,
    ) -> Answer<BTreeSet<String>> {
        Ok(self.about_logins(found.session(), UNCOVERED, &logins).await?.into_iter().collect())
    }

    async fn begin_watch(
        &self,
        act: &FencedTransaction<'_>,
        logins: BTreeSet<String>,
    ) -> Answer<SessionWatch> {
        let session = act.session();
        // Values that an abandoned rollout has left must not be saved as the site's.
        session.run(&release(&self.spec.name)).await?;
        session.run_many(&self.about_logins(session, RESTRICT, &logins).await?).await?;
        let mut uncovered = self.unrestricted(session, &logins).await?;
        let covered = &logins - &uncovered;
        uncovered.extend(self.about_logins(session, UNCOVERED, &logins).await?);
        Ok(SessionWatch { covered, uncovered, ..SessionWatch::default() })
    }

    async fn end_watch(&self, work: &Work, act: &FencedTransaction<'_>, watch: &SessionWatch) -> Answer<()> {
        let session = act.session();
        session.run(&release(&self.spec.name)).await?;
        if is_locked_out(work, &act.rows) {
            let grant = "select format('grant connect on database %I to %I', $1::text, rolname) from pg_roles
                where rolname = any($2) and not rolsuper";
            session.run_many(&self.about_logins(session, grant, &watch.covered).await?).await?;
        }
        Ok(())
    }

    /// A session also reports its last writes to the server's counters when it ends.
    async fn disconnect(&self, found: &ConnectedServers, watch: &SessionWatch) -> Answer<()> {
        if watch.covered.is_empty() {
            return Ok(());
        }
        let (session, began) = (found.session(), Instant::now());
        session.finish_logins(&self.spec.name).await?;
        let end = format!("select pid::text, pg_terminate_backend(pid)::text {SESSIONS}");
        let mut ending = self.about_logins(session, &end, &watch.covered).await?;
        while !ending.is_empty() {
            if began.elapsed() > STATEMENT_LIMIT {
                let text = format!("{}: server processes {} do not end", self.spec.name, ending.join(", "));
                return Err(DatabaseCode::SessionsRemain.refuse(text));
            }
            sleep(Duration::from_millis(10)).await;
            let now =
                self.about_logins(session, &format!("select pid::text {SESSIONS}"), &watch.covered).await?;
            ending.retain(|pid| now.contains(pid));
        }
        Ok(())
    }

    async fn written_by_covered(
        &self,
        work: &Work,
        found: &ConnectedServers,
        watch: &SessionWatch,
        _earlier: &str,
    ) -> Answer<OtherWrites> {
        // A migration acts as the database's owner, and can let others in until that is noticed.
        let granted = kept(work, &found.fencing_rows().await?)?.unwrap_or_default().since;
        let unrestricted = self.unrestricted(found.session(), &watch.covered).await?;
        let free = unrestricted.first().or(granted.first().map(|grant| &grant.to));
        Ok(free.map_or(OtherWrites::None, |login| {
            OtherWrites::Unknown(format!("{login} was given access during the lockout"))
        }))
    }

    async fn overriding(&self, found: &ConnectedServers, watch: &SessionWatch) -> Answer<Option<String>> {
        let writing = format!("select usename::text {SESSIONS} and backend_xid is not null");
        Ok(self.about_logins(found.session(), &writing, &watch.covered).await?.pop())
    }
}
