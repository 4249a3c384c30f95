//! Ends the sessions that standbys have in the failed database. A rename moves no session, so they would go on reading it.
//!
//! Every standby ends them when it replays the dropping of that database, whether or not Lockkeeper knows or reaches it. So the failed
//! database is replaced with a copy of itself. Where that cannot be done, the listed standbys are told directly.

use super::{
    ConnectedServers, Postgres,
    clone::why_no_copy,
    fencing_table::ServerSession,
    restore::drop_database,
    session::{PostgresSession, Purpose},
    slots, sql,
};
use crate::{Answer, DatabaseCode, lockout::sessions::SAMPLE_GAP};
use lockkeeper_agent::host::Work;
use std::time::Duration;

/// Ends the comment of a failed database until this is done, so that a later attempt finds it.
pub(super) const PENDING: &str = "; sessions on standbys are not ended yet";

/// Ends it if only the listed standbys could be told, or not even those.
pub(super) const NOT_ENDED: &str = "; sessions on standbys may be left";

/// How long a listed standby may take to replay the exchange of names. Until then a new session would enter the failed database.
const REPLAY_LIMIT: Duration = Duration::from_secs(20);

/// Whether anything is set up to carry the server's log away.
const SENDS_LOG: &str = "
    select (current_setting('archive_mode') <> 'off' or exists (select from pg_replication_slots where slot_type = 'physical')
            or exists (select from pg_stat_replication r join pg_stat_activity a using (pid) where a.datname is null))::text";

/// Whether another host may fetch it, which is all that shows of a standby that has no slot and is cut off.
const ADMITS_STANDBYS: &str = "
    select exists (select from pg_hba_file_rules where 'replication' = any (database) and auth_method <> 'reject'
                   and type <> 'local' and address not in ('127.0.0.1', '::1', 'localhost'))::text";

/// Standbys that are connected now.
const CONNECTED: &str = "
    select count(*)::text from pg_stat_replication r join pg_stat_activity a using (pid)
    where a.datname is null and r.replay_lsn is not null";

/// Name, number, owner and comment of the failed databases `$1` whose comment ends with `$2`.
const MARKED: &str = "
    select datname::text, oid::text, pg_get_userbyid(datdba)::text, shobj_description(oid, 'pg_database') from pg_database
    where datname::text = any ($1) and right(shobj_description(oid, 'pg_database'), length($2)) = $2";

/// False only if the server shows that it has none.
pub(super) async fn may_have_standbys(found: &ConnectedServers) -> Answer<bool> {
    let session = &found.primary.session;
    if !found.standbys.is_empty() || !found.silent.is_empty() || !found.place.has_positions() {
        return Ok(true);
    }
    for question in [SENDS_LOG, ADMITS_STANDBYS] {
        match session.value(question, &[]).await {
            Ok(answer) if answer == "false" => {}
            Err(refusal) if refusal.code == DatabaseCode::Unreachable => return Err(refusal),
            Ok(_) | Err(_) => return Ok(true),
        }
    }
    Ok(false)
}

impl Postgres {
    /// The failed databases whose comment has this ending.
    pub(super) async fn failed_with(
        &self,
        found: &ConnectedServers,
        ending: &str,
    ) -> Answer<Vec<[String; 4]>> {
        let rows =
            found.primary.session.rows(MARKED, &[&self.failed_databases(found).await?, &ending]).await?;
        Ok(rows
            .into_iter()
            .filter_map(|row| Vec::from_iter(row.into_iter().flatten()).try_into().ok())
            .collect())
    }

    /// For `check`: refuses if a standby is connected on which a restore could not end sessions.
    pub(super) async fn could_end_standby_sessions(&self, found: &ConnectedServers) -> Answer<()> {
        let connected: usize = found.primary.session.value(CONNECTED, &[]).await?.parse().unwrap_or(0);
        if connected <= found.standbys.len() + found.silent.len() {
            return Ok(());
        }
        self.can_replace(found, &self.spec.name).await.map_err(|refusal| {
            refusal.code.refuse(format!(
                "after a rollback, sessions on its standbys would go on reading the failed database. List all \
                 standbys under `instances`. Lockkeeper cannot end those sessions from the primary: {}",
                refusal.text
            ))
        })
    }

    async fn can_replace(&self, found: &ConnectedServers, database: &str) -> Answer<()> {
        let session = &found.primary.session;
        let tied = slots::left_behind(session, &self.spec.name, &[database.to_owned()]).await?;
        let tied = (!tied.is_empty()).then(|| format!("{database} has a replication slot or a subscription"));
        match tied.or(why_no_copy(session).await?) {
            Some(why) => Err(DatabaseCode::Unsupported.refuse(why)),
            None => self.has_right_to_copy(found, database).await,
        }
    }

    /// After a restore, also one of an earlier attempt.
    pub(super) async fn end_standby_sessions(&self, work: &Work, found: &ConnectedServers) -> Answer<()> {
        let server =
            ServerSession::open(&found.primary.instance, &found.login, Purpose::Restore).await?.session;
        self.sweep_scratch(&server, &work.cluster).await?;
        for [failed, oid, owner, comment] in self.failed_with(found, PENDING).await? {
            let comment = comment.trim_end_matches(PENDING);
            let refusal = match self.replace(work, found, &server, [&failed, &owner, comment]).await {
                Ok(()) => continue,
                Err(refusal) if refusal.code == DatabaseCode::Unreachable => return Err(refusal),
                Err(refusal) => refusal,
            };
            tracing::warn!(database = failed, %refusal, "only sessions on the listed standbys can be ended");
            server.rollback().await?;
            self.sweep_scratch(&server, &work.cluster).await?;
            let ending = if self.end_on_listed(found, &oid).await? { "" } else { NOT_ENDED };
            let comment = sql::literal(&format!("{comment}{ending}"));
            server.run(&format!("comment on database {} is {comment}", sql::name(&failed))).await?;
        }
        Ok(())
    }

    /// The original becomes a scratch database in the transaction that gives the copy its name.
    async fn replace(
        &self,
        work: &Work,
        found: &ConnectedServers,
        server: &PostgresSession,
        [failed, owner, comment]: [&str; 3],
    ) -> Answer<()> {
        self.can_replace(found, failed).await?;
        self.room_for(found, failed).await?;
        let (copy, original) =
            (self.database_for("restore", work.token), self.database_for("scratch", work.token));
        let mark = self.scratch_mark(&work.cluster);
        self.duplicate(found, failed, &copy, &mark).await?;
        let [kept, copy, going] = [failed, &copy, &original].map(sql::name);
        server.begin().await?;
        for statement in [
            format!("alter database {kept} rename to {going}"),
            format!("comment on database {going} is {}", sql::literal(&mark)),
            format!("alter database {copy} rename to {kept}"),
            format!("comment on database {kept} is {}", sql::literal(comment)),
            format!("alter database {kept} owner to {}", sql::name(owner)),
        ] {
            server.run(&statement).await?;
        }
        server.commit().await?;
        drop_database(server, &original).await
    }

    /// Returns whether that has reached every standby that is listed, is connected or has a slot.
    async fn end_on_listed(&self, found: &ConnectedServers, oid: &str) -> Answer<bool> {
        const RENAMED: &str = "select count(*)::text from pg_database where oid::text = $1 and datname <> $2";
        const END: &str =
            "select pg_terminate_backend(pid)::text from pg_stat_activity where datid::text = $1";
        const IDLE_SLOTS: &str =
            "select count(*)::text from pg_replication_slots where slot_type = 'physical' and not active";
        let end = async |standby: &ServerSession| {
            while standby.session.value(RENAMED, &[&oid, &self.spec.name]).await? == "0" {
                tokio::time::sleep(SAMPLE_GAP).await;
            }
            standby.session.rows(END, &[&oid]).await
        };
        let ended = found.standbys.iter().map(|standby| tokio::time::timeout(REPLAY_LIMIT, end(standby)));
        let reached = futures::future::join_all(ended).await.iter().all(|ended| matches!(ended, Ok(Ok(_))));
        let primary = &found.primary.session;
        let connected: usize = primary.value(CONNECTED, &[]).await?.parse().unwrap_or(usize::MAX);
        Ok(reached
            && found.silent.is_empty()
            && (1..=found.standbys.len()).contains(&connected)
            && primary.value(IDLE_SLOTS, &[]).await? == "0")
    }
}
