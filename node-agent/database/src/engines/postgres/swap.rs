//! Replacing the live database with a restored backup: the names are swapped in one transaction with the fencing table.
//! The failed database is closed to everybody.

use super::{
    ConnectedServers, Postgres,
    clone::copy_of,
    connect,
    copy_check::is_counted,
    copy_renamed::present_name,
    equal::Held,
    fencing_table::ServerSession,
    lost_copy::RETAKEN,
    restore::{DUMP, Source, drop_database},
    restore_point::RestorePoint,
    sequences,
    session::{PostgresSession, Purpose},
    slots, sql,
    standby_sessions::{NOT_ENDED, PENDING, may_have_standbys},
};
use crate::{
    Answer, DatabaseCode, FailedDatabase,
    acts::{Acting, Later, Reach, Restoring, Swaps, Watches},
    backup::{
        manifest::{BackupVerification, Reprinted},
        set::BackupSet,
    },
    lockout::{
        fencing_table::LockoutRow,
        sessions::{SAMPLE_GAP, Sessions},
    },
    shared::blocking,
};
use async_trait::async_trait;
use lockkeeper_agent::host::Work;
use lockkeeper_core::{
    rollout::files::GOES_BACK,
    spec::failed_name::{POSTGRES_MARK as FAILED, POSTGRES_NAME_MAX, on_postgres, sign},
};

/// What the live database keeps when its name goes to another: limit of connections and comment.
const KEPT: &str = "select datconnlimit::text, coalesce(shobj_description(oid, 'pg_database'), '')
    from pg_database where datname = $1";

#[async_trait]
impl Swaps for Postgres {
    async fn swap(
        &self,
        work: &Work,
        found: ConnectedServers,
        set: &BackupSet,
        proof: BackupVerification,
        later: &Later,
    ) -> Answer<()> {
        self.end_visitors(&found).await?;
        // Whoever may not end the sessions that are tolerated learns it now, not after hours.
        turn_out(&found.primary.session, &self.spec.name).await?;
        let mut beside = self.database_for("restore", work.token);
        fits(&beside)?;
        let instance = &found.primary.instance;
        let server = ServerSession::open(instance, &found.login, Purpose::Restore).await?.session;
        self.sweep_scratch(&server, &work.cluster).await?;
        let present = present_name(&server, set).await?;
        if let Some(carried) = &later.carried {
            carried.clone_into(&mut beside);
        } else if present.as_ref() == Some(&self.spec.name) {
            return self.confirm_renamed(work, found, set, &proof).await;
        } else if let Some(copy) = copy_of(set)
            && work.inputs.contains_key(GOES_BACK)
            && present.as_deref() == Some(copy)
        {
            refuse_uncounted(&found, &server, set).await?;
            let dump = set.directory.join(DUMP);
            self.prepare_copy(&found, &server, (copy, set.source(&dump)), (set, &proof)).await?;
            copy.clone_into(&mut beside);
        } else {
            let proof = match copy_of(set) {
                Some(copy) => self.retake_if_lost(&found, &server, set, copy, proof).await?,
                None => proof,
            };
            self.restore_aside(&found, &server, (set, proof), &beside).await?;
        }
        drop(server);
        if later.positions.iter().any(|positions| !positions.is_empty()) {
            let inside = self.enter_closed(&found, &beside, Purpose::Restore).await?;
            let statements = sequences::advancing(&inside, &later.positions).await?;
            if !statements.is_empty() {
                self.note_altered(work).await?;
                inside.run_many(&statements).await?;
            }
        }
        let found = Self::with_fencing_table(found).await?;
        self.exchange(work, set.name_in_log(), &found, &beside).await?;
        if copy_of(set).is_none() && later.carried.is_none() {
            self.analyze(&found, &self.spec.name).await;
        }
        Ok(())
    }

    async fn is_finished(&self, found: &ConnectedServers, work: &Work) -> Answer<bool> {
        Ok(self.failed_with(found, PENDING).await?.is_empty()
            && self.scratch_databases(&found.primary.session, &work.cluster).await?.is_empty())
    }

    async fn after_swap(&self, found: &ConnectedServers, work: &Work) -> Answer<()> {
        if self.is_finished(found, work).await? {
            Ok(())
        } else {
            self.end_standby_sessions(work, found).await
        }
    }

    async fn not_restored(
        &self,
        found: &ConnectedServers,
        set: &BackupSet,
        proof: &BackupVerification,
    ) -> Answer<Vec<String>> {
        let is_of_set = |name: &String| name.contains(&format!("{FAILED}{}", set.name_in_log()));
        let failed = Vec::from_iter(self.failed_databases(found).await?.into_iter().filter(is_of_set));
        let mut missing = slots::not_restored(&found.primary.session, &failed).await?;
        let read = self.failed_with(found, NOT_ENDED).await?.into_iter().filter(|[name, ..]| is_of_set(name));
        missing.extend(
            read.map(|[name, ..]| format!("sessions on standbys, if there are any, may still read {name}")),
        );
        missing.extend(proof.reprinted.otherwise.iter().filter(|line| *line != RETAKEN).cloned());
        Ok(missing)
    }

    async fn kept(&self, found: &ConnectedServers) -> Answer<String> {
        let kept = self.failed_databases(found).await?;
        let slots = slots::left_behind(&found.primary.session, &self.spec.name, &kept).await?;
        Ok(format!("kept and closed: {}{slots}", kept.join(", ")))
    }

    async fn kept_sizes(&self, found: &ConnectedServers) -> Answer<Vec<[String; 2]>> {
        let sizes = "select datname::text, case when has_database_privilege(oid, 'connect') or pg_has_role('pg_read_all_stats', 'usage')
                                               then pg_database_size(oid)::text end
                     from pg_database where datname::text = any($1) or datname::text ~ $2 order by 1";
        let (failed, copies) = (self.failed_databases(found).await?, self.copies_pattern());
        let rows = found.primary.session.rows(sizes, &[&failed, &copies]).await?;
        let pairs = rows.into_iter().filter_map(|row| <[Option<String>; 2]>::try_from(row).ok());
        Ok(pairs.map(|pair| pair.map(Option::unwrap_or_default)).collect())
    }

    async fn failed_names(
        &self,
        found: &ConnectedServers,
        failed: FailedDatabase<'_>,
    ) -> Answer<Vec<String>> {
        // Whoever has opened it to connections has a use for it.
        let names = "select datname::text from pg_database
            where not datallowconn and strpos(datname::text, $1) > 0
              and (starts_with(datname::text, $2) or strpos(datname::text, $3) > 0)
              and starts_with(shobj_description(oid, 'pg_database'), $4)";
        let (name, set) = (&self.spec.name, format!("{FAILED}{}", failed.set));
        let (whole, cut) = (format!("{name}{FAILED}"), format!("{}{FAILED}", sign(name)));
        found
            .primary
            .session
            .column(names, &[&set, &whole, &cut, &crate::backup::failed::comment(failed.rollout)])
            .await
    }

    async fn drop_kept(
        &self,
        found: &ConnectedServers,
        _failed: FailedDatabase<'_>,
        name: &str,
    ) -> Answer<()> {
        drop_database(
            &ServerSession::open(&found.primary.instance, &found.login, Purpose::Restore).await?.session,
            name,
        )
        .await
    }
}

impl Postgres {
    /// All that restores have put aside of this database.
    pub(super) async fn failed_databases(&self, found: &ConnectedServers) -> Answer<Vec<String>> {
        let kept = "select datname::text from pg_database where starts_with(datname::text, $1) or strpos(datname::text, $2) > 0
                    order by 1";
        let [whole, cut] = [&self.spec.name, &sign(&self.spec.name)].map(|name| format!("{name}{FAILED}"));
        found.primary.session.column(kept, &[&whole, &cut]).await
    }

    /// Restores any kind of backup as the new database `name`, and verifies it.
    pub(super) async fn restore_aside(
        &self,
        found: &ConnectedServers,
        server: &PostgresSession,
        (set, proof): (&BackupSet, BackupVerification),
        name: &str,
    ) -> Answer<()> {
        fits(name)?;
        let (dump, mark) = (set.directory.join(DUMP), self.scratch_mark(&set.manifest.cluster));
        if let Some(copy) = copy_of(set) {
            refuse_uncounted(found, server, set).await?;
            self.copy_back(found, server, (copy, set.source(&dump)), (set, &proof), name, &mark).await
        } else if let Some(point) = RestorePoint::of(set) {
            self.point_back(found, server, (set, &point, proof), name, &mark).await
        } else {
            self.dump_back(found, server, (set, set.source(&dump), proof), name, &mark).await
        }
    }

    /// A dump has no planner statistics. Missing ones make queries slow, which is no reason to keep users out.
    pub(super) async fn analyze(&self, found: &ConnectedServers, name: &str) {
        if let Err(refusal) =
            async { self.enter_closed(found, name, Purpose::Restore).await?.run("analyze").await }.await
        {
            tracing::warn!(database = name, %refusal, "the restored database has no planner statistics; run ANALYZE");
        }
    }

    /// Restores a dump as `beside`, which must hold what the set was proven to hold.
    async fn dump_back(
        &self,
        found: &ConnectedServers,
        server: &PostgresSession,
        (set, source, proof): (&BackupSet, Source<'_>, BackupVerification),
        beside: &str,
        mark: &str,
    ) -> Answer<()> {
        self.restore_within_room(found, server, source, beside, mark).await?;
        match self.held(found, server, beside, Some(source), &proof.content).await {
            Ok(Held { content, inside })
                if content == proof.content && [&inside, ""].contains(&proof.reprinted.copy.as_str()) =>
            {
                // A proof of the first builds does not say what is inside; the look after the swap asks for that.
                if proof.reprinted.is_empty() {
                    let reprinted = Reprinted { copy: inside, ..Reprinted::default() };
                    let (set, proof) = (set.clone(), BackupVerification { reprinted, ..proof });
                    blocking(move || set.keep_proof(&proof)).await?;
                }
            }
            Ok(Held { content, .. }) => {
                drop_database(server, beside).await?;
                return Err(DatabaseCode::BackupDiffers.refuse(format!(
                    "restored as {beside}, backup {} has content checksum {content}; it was verified with {}",
                    set.manifest.set, proof.content
                )));
            }
            Err(refusal) => {
                drop_database(server, beside).await?;
                return Err(refusal);
            }
        }
        Ok(())
    }

    /// An earlier attempt has made the copy the live database, and was not heard of.
    async fn confirm_renamed(
        &self,
        work: &Work,
        found: ConnectedServers,
        set: &BackupSet,
        proof: &BackupVerification,
    ) -> Answer<()> {
        self.is_pristine(&found, &self.spec.name, set, proof).await?;
        let found = Self::with_fencing_table(found).await?;
        match Restoring::begin(self, work, &found).await? {
            Some(restoring) => restoring.finish(work, "the failed database of an earlier attempt").await,
            None => Ok(()),
        }
    }

    /// Swaps the names in one transaction, which also moves the fencing rows to the restored database.
    async fn exchange(&self, work: &Work, set: &str, found: &ConnectedServers, beside: &str) -> Answer<()> {
        let other =
            ServerSession::open(&found.primary.instance, &found.login, Purpose::FencingTable).await?.session;
        let pending = if may_have_standbys(found).await? { PENDING } else { "" };
        let watch = self.record_swap(work, found).await?;
        let Some(Restoring { act, lockout }) = Restoring::begin(self, work, found).await? else {
            return Ok(());
        };
        let session = act.session();
        let kept = session.rows(KEPT, &[&self.spec.name]).await?;
        let Some([Some(limit), Some(comment)]) =
            kept.into_iter().next().and_then(|row| <[Option<String>; 2]>::try_from(row).ok())
        else {
            return Err(
                DatabaseCode::QueryShape.refuse("cannot read the connection limits of the live database")
            );
        };
        let failed = failed_name(session, &self.spec.name, set).await?;
        rename(session, &other, &self.spec.name, &failed).await?;
        rename(session, &other, beside, &self.spec.name).await?;
        let (live, aside) = (sql::name(&self.spec.name), sql::name(&failed));
        let about =
            format!("{}; drop it after acceptance{pending}", crate::backup::failed::comment(work.rollout));
        for statement in [
            format!("alter database {live} connection limit {limit} allow_connections true"),
            format!("comment on database {live} is {}", sql::literal(&comment)),
            format!("alter database {aside} allow_connections false"),
            format!("comment on database {aside} is {}", sql::literal(&about)),
        ] {
            session.run(&statement).await?;
        }
        let captured = connect::take_over(session, &self.spec.name, &failed, &lockout.captured).await?;
        if let Some(watch) = watch {
            session.run(&super::watch::release(&failed)).await?;
            self.begin_watch(&act, watch.covered).await?;
        }
        act.follow(&self.spec.name, &LockoutRow { captured, ..lockout }).await?;
        act.finish(work, "restore-database", &format!("{failed} is kept")).await
    }
}

/// Refuses a copy that has a dump, after a crash or a failover. That has emptied its unlogged tables, and has made the server forget what
/// was written.
async fn refuse_uncounted(found: &ConnectedServers, server: &PostgresSession, set: &BackupSet) -> Answer<()> {
    match present_name(server, set).await? {
        Some(copy) if set.dump()?.is_some() && !is_counted(found, server, &copy, set).await? => {
            Err(DatabaseCode::BackupDiffers
                .refuse(format!("the server's write counters do not cover the copy {copy}")))
        }
        _ => Ok(()),
    }
}

/// Gives a database another name within an act.
async fn rename(act: &PostgresSession, other: &PostgresSession, from: &str, to: &str) -> Answer<()> {
    let statement = format!("alter database {} rename to {}", sql::name(from), sql::name(to));
    alone_in(act, other, from, &statement).await
}

/// Runs a `statement` that needs the database `from` for itself. PostgreSQL refuses that while anybody is in, but waits five seconds for
/// them to leave, and lets nobody in from then on. So those that are tolerated are ended by an `other` session while it waits: ended
/// before, a monitor would be back at once. If that cannot go on, hours of restoring are not given up: PostgreSQL's own limit decides.
pub(super) async fn alone_in(
    act: &PostgresSession,
    other: &PostgresSession,
    from: &str,
    statement: &str,
) -> Answer<()> {
    let emptying = async {
        let refusal = loop {
            if let Err(refusal) = turn_out(other, from).await {
                break refusal;
            }
            tokio::time::sleep(SAMPLE_GAP).await;
        };
        tracing::warn!(database = from, %refusal, "cannot end sessions while the database is renamed");
        std::future::pending::<Answer<()>>().await
    };
    tokio::select! {
        done = act.run(statement) => done,
        never = emptying => never,
    }
}

/// Ends whoever is in a database now. The provider's sessions leave by themselves, and the server waits five seconds for that.
/// Returns whether anybody was there.
pub(super) async fn turn_out(session: &PostgresSession, database: &str) -> Answer<bool> {
    let inside = session.inside(database).await?;
    for seen in inside.iter().filter(|seen| seen.kind != crate::shared::managed::PROVIDERS_SESSION) {
        session.end(seen).await?;
        tracing::info!(database, session = %seen, "session ended because the database is being renamed");
    }
    Ok(!inside.is_empty())
}

/// `NAME_failed_SET`, or with a number behind it when a set was restored before. By then nobody can choose a shorter name.
async fn failed_name(session: &PostgresSession, name: &str, set: &str) -> Answer<String> {
    let base = on_postgres(name, set);
    let mut failed = base.clone();
    let taken = "select count(*)::text from pg_database where datname = $1";
    let mut number = 1_u32;
    while session.value(taken, &[&failed]).await? != "0" {
        number += 1;
        failed = format!("{base}_{number}");
    }
    fits(&failed)?;
    Ok(failed)
}

fn fits(name: &str) -> Answer<()> {
    if name.len() > POSTGRES_NAME_MAX {
        return Err(DatabaseCode::LoginName.refuse(format!("{name} is too long for a database's name")));
    }
    Ok(())
}
