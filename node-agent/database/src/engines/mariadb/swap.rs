//! Letting a restored set take the live database's place: the server cannot rename a database, so the tables of both change
//! places. A server with a binary log [loads the set in place](in_place) instead.
//!
//! The failed database keeps its tables. What acts on them (triggers, routines, events, views) cannot move: it is dumped
//! into a directory beside the set, and made anew in the live database from the set.

mod beside;
mod in_place;
mod moves;

pub(super) use in_place::has_binary_log;

use super::{
    Found, MariaDb,
    backup::{holds_privileges, sequences},
    carry::writer::TableWriter,
    counters,
    dump::{ActingAs, FILES},
    marks,
    privileges::{note_routines, on_routines},
    references::lead_back,
    restore::{drop_database, made_like},
    session::MariadbSession,
    sql,
};
use crate::{
    Answer, DatabaseCode, FailedDatabase,
    acts::{Acting, Later, Restoring, Swaps},
    backup::{manifest::BackupVerification, set::BackupSet},
    shared::{durable, purpose::Purpose},
};
use async_trait::async_trait;
use lockkeeper_agent::host::Work;
use lockkeeper_core::spec::failed_name::{MYSQL_MARK as FAILED, on_mysql as failed_name, sign};

/// Tables of a database, and sequences, which are tables too.
const TABLES: &str = "
    select table_name from information_schema.tables where table_type <> 'VIEW' and table_schema = ";

/// What cannot move to another database, as DROP takes it. A package's body goes with it.
const PROGRAMS: &str = "
    select 'trigger', trigger_name from information_schema.triggers where event_object_schema = {database}
    union all select 'view', table_name from information_schema.views where table_schema = {database}
    union all select lower(routine_type), routine_name from information_schema.routines
              where routine_schema = {database} and routine_type <> 'PACKAGE BODY'
    union all select 'event', event_name from information_schema.events where event_schema = {database}";

/// Where a set was restored beside, as far as foreign keys still refer to it: one whose table is missing has nothing to follow.
const LEFT_BEHIND: &str = "
    select distinct referenced_table_schema from information_schema.key_column_usage
    where table_schema = {database} and referenced_table_schema regexp '^lk_(preview|restore|copy)_'";

/// Whether a database is kept of a failed upgrade of `live`, as a condition.
pub(super) fn is_kept_of(live: &str) -> String {
    let [whole, cut] = [live, &sign(live)].map(|name| sql::literal(&format!("{name}{FAILED}")));
    format!("(left(schema_name, char_length({whole})) = {whole} or instr(schema_name, {cut}) > 0)")
}

#[async_trait]
impl Swaps for MariaDb {
    async fn swap(
        &self,
        work: &Work,
        found: Found,
        set: &BackupSet,
        proof: BackupVerification,
        later: &Later,
    ) -> Answer<()> {
        self.end_visitors(&found).await?;
        let live = self.spec.name.as_str();
        let failed = failed_name(live, work.token);
        self.finish_move(work, &found).await?;
        if in_place::has_binary_log(&found.server.session).await? {
            // The log was switched on after the copy was made.
            if set.manifest.copy().is_some() {
                if set.dump()?.is_none() {
                    self.dump_and_verify(set, set.begin_dump()?).await?;
                }
                return Err(DatabaseCode::BackupDiffers
                    .refuse("readers of the binary log would not get the copy's tables"));
            }
            self.replace_tables(work, &found, set, &failed).await?;
        } else {
            // An earlier life may have crashed after the tables changed places.
            if tables(&found.server.session, &failed).await?.is_empty() {
                self.exchange(work, &found, (set, &proof), &failed, later).await?;
            }
            lead_back(&found.server.session, &failed, live).await?;
            for beside in found.server.session.column(&sql::about(LEFT_BEHIND, live)).await? {
                lead_back(&found.server.session, &beside, live).await?;
            }
        }
        // What the database gives to new tables may still be what the migration made of it.
        let inside = self.inside(&found, live, Purpose::Restore).await?;
        inside.run(&format!("alter database {}", made_like(set))).await?;
        drop_programs(&inside, live).await?;
        drop(inside);
        self.load(&found, &set.directory, &FILES[1..], live, ActingAs::Dumped).await?;
        self.add_later(work, &found, (set, &proof), later).await?;
        match Restoring::begin(self, work, &found).await? {
            Some(restoring) => restoring.finish(work, &failed).await,
            None => Ok(()),
        }
    }

    async fn kept(&self, found: &Found) -> Answer<String> {
        let kept = format!(
            "select schema_name from information_schema.schemata where {} order by 1",
            is_kept_of(&self.spec.name)
        );
        Ok(format!(
            "tables of failed upgrades are kept in {}, their views, routines, triggers and events are \
             dumped beside the backup",
            found.server.session.column(&kept).await?.join(", ")
        ))
    }

    async fn kept_sizes(&self, found: &Found) -> Answer<Vec<[String; 2]>> {
        let sizes = format!(
            "select schema_name, (select cast(coalesce(sum(data_length + index_length), 0) as unsigned)
                                  from information_schema.tables where table_schema = schema_name)
             from information_schema.schemata where {} or schema_name regexp {} order by 1",
            is_kept_of(&self.spec.name),
            sql::literal(&self.copies_pattern())
        );
        found.server.session.texts(&sizes).await
    }

    async fn failed_names(&self, found: &Found, failed: FailedDatabase<'_>) -> Answer<Vec<String>> {
        let session = &found.server.session;
        let name = sql::literal(&failed_name(&self.spec.name, failed.token));
        // MySQL has no comments on databases.
        let comment = sql::literal(&crate::backup::failed::comment(failed.rollout));
        let marked = session.flavor().pick(format!("and binary schema_comment = {comment}"), String::new());
        session
            .column(&format!(
                "select schema_name from information_schema.schemata where schema_name = {name} {marked}"
            ))
            .await
    }

    async fn drop_kept(&self, found: &Found, failed: FailedDatabase<'_>, name: &str) -> Answer<()> {
        let programs = self.backups()?.join(format!("{}.{name}", failed.set));
        durable::remove_dir_if_there(&programs).map_err(|error| {
            DatabaseCode::BackupPlace.refuse(format!("cannot remove {}: {error}", programs.display()))
        })?;
        drop_database(&found.server.session, name).await
    }
}

impl MariaDb {
    /// Restores beside, proves that, and lets the tables change places.
    async fn exchange(
        &self,
        work: &Work,
        found: &Found,
        (set, proof): (&BackupSet, &BackupVerification),
        failed: &str,
        later: &Later,
    ) -> Answer<()> {
        let session = &found.server.session;
        let live = self.spec.name.as_str();
        self.sweep_scratch(session, &work.cluster).await?;
        // A column that counts by a sequence names it with its database, so the copy needs that of the live one.
        // Galera refuses the default cache.
        let present = tables(session, live).await?;
        for name in sequences(set)?.into_iter().filter(|name| !present.contains(name)) {
            self.record_swap(work, found).await?;
            let place = format!("{}.{}", sql::name(live), sql::name(&name));
            session.run(&format!("create sequence if not exists {place} nocache")).await?;
        }
        let beside = match &later.carried {
            Some(carried) => carried.clone(),
            None => self.beside(work, found, set, proof).await?,
        };
        self.dump_failed_structure(found, set, failed).await?;
        self.record_swap(work, found).await?;
        let Some(Restoring { act, .. }) = Restoring::begin(self, work, found).await? else { return Ok(()) };
        let about = crate::backup::failed::comment(work.rollout);
        session
            .run(&format!(
                "create database if not exists {} {}",
                sql::name(failed),
                marks::comment(session, &about)
            ))
            .await?;
        self.note_privileges(work, session, set).await?;
        // A table with triggers does not move.
        drop_programs(session, live).await?;
        drop_programs(session, &beside).await?;
        let moved = moves::Move { live, failed, scratch: &beside }.run(&act).await?;
        drop_database(session, &beside).await?;
        act.finish(work, "move-tables", &format!("{moved} tables, the failed ones to {failed}")).await
    }

    /// Gives the restored live database its counters, and the later writes if it was loaded in place.
    async fn add_later(
        &self,
        work: &Work,
        found: &Found,
        (set, proof): (&BackupSet, &BackupVerification),
        later: &Later,
    ) -> Answer<()> {
        if later.positions.is_empty() {
            return Ok(());
        }
        let live = self.spec.name.as_str();
        let inside = self.inside(found, live, Purpose::Restore).await?;
        let statements = counters::advancing(&inside, &later.positions).await?;
        if (later.is_pending() || !statements.is_empty()) && !self.is_altered(work, found).await? {
            self.verify_restored(found, set, proof).await?;
            self.note_altered(work).await?;
        }
        if later.is_pending() {
            drop_programs(&inside, live).await?;
            let mut writer = TableWriter::begin(self.inside(found, live, Purpose::Restore).await?).await?;
            self.apply_pending(work, later, &mut writer).await?;
            self.load(found, &set.directory, &FILES[1..], live, ActingAs::Dumped).await?;
        }
        for statement in statements {
            inside.run(&statement).await?;
        }
        Ok(())
    }

    /// Keeps what cannot move to `failed`, beside the backup.
    async fn dump_failed_structure(&self, found: &Found, set: &BackupSet, failed: &str) -> Answer<()> {
        let kept = set.directory.with_file_name(format!("{}.{failed}", set.name_in_log()));
        durable::make_private_dir(&kept).map_err(|error| {
            DatabaseCode::BackupPlace.refuse(format!("cannot create {}: {error}", kept.display()))
        })?;
        self.dump_structure(found, &kept, &self.spec.name).await
    }

    /// Dropping a routine drops the privileges on it. Sets of earlier builds do not hold them.
    async fn note_privileges(&self, work: &Work, session: &MariadbSession, set: &BackupSet) -> Answer<()> {
        let routines = if holds_privileges(set) {
            set.manifest.properties.clone()
        } else {
            on_routines(session, &work.cluster, &self.spec.name).await?
        };
        note_routines(session, &work.cluster, &self.spec.name, &routines).await
    }
}

async fn tables(session: &MariadbSession, database: &str) -> Answer<Vec<String>> {
    session.column(&format!("{TABLES}{} order by 1", sql::literal(database))).await
}

/// Drops what cannot be moved, from a database that is locked and has a dump of it.
pub(super) async fn drop_programs(session: &MariadbSession, database: &str) -> Answer<()> {
    // A replica may have the database under another name.
    let is_inside = session.value("select coalesce(database(), '')").await? == database;
    let place = if is_inside { String::new() } else { format!("{}.", sql::name(database)) };
    for [kind, name] in session.texts::<2>(&sql::about(PROGRAMS, database)).await? {
        let drop = format!("drop {kind} if exists {place}{}", sql::name(&name));
        if kind == "package" {
            // Before MariaDB 11.4 only this mode knows the word.
            session.run("set @mode = @@sql_mode, sql_mode = 'ORACLE'").await?;
            session.run(&drop).await?;
            session.run("set sql_mode = @mode").await?;
        } else {
            session.run(&drop).await?;
        }
    }
    Ok(())
}
