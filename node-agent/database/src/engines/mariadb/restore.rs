//! Restoring a set beside the live database: a new database of a new name, never over one that is there.

use super::{Found, MariaDb, disks, dump::ActingAs, marks, session::MariadbSession, sql};
use crate::{
    Answer, DatabaseCode,
    backup::{set::BackupSet, space},
};
use lockkeeper_core::{ids::ClusterId, spec::failed_name::MYSQL_NAME_MAX};
use std::{collections::BTreeMap, path::Path};

/// What a database was made with.
const MADE_WITH: &str = "
    select default_character_set_name, default_collation_name from information_schema.schemata where schema_name = ";

/// What a database must be made with to take its own dump.
pub(super) async fn made_with(session: &MariadbSession, database: &str) -> Answer<BTreeMap<String, String>> {
    let found = session.texts::<2>(&format!("{MADE_WITH}{}", sql::literal(database))).await?;
    let Some([charset, collation]) = found.into_iter().next() else {
        return Err(DatabaseCode::QueryShape.refuse("cannot read the creation options of the database"));
    };
    Ok([("charset".to_owned(), charset), ("collation".to_owned(), collation)].into())
}

/// What a database must have to hold the set, as CREATE and ALTER take it.
pub(super) fn made_like(set: &BackupSet) -> String {
    made_as(&set.manifest.make)
}

/// The same, of what [`made_with`] told.
pub(super) fn made_as(make: &BTreeMap<String, String>) -> String {
    let made = |key: &str| sql::literal(make.get(key).map(String::as_str).unwrap_or_default());
    format!("character set {} collate {}", made("charset"), made("collation"))
}

impl MariaDb {
    /// Makes the database `name`, which must not be there, and loads these files of a set; when that fails it is dropped again.
    pub(super) async fn restore_as(
        &self,
        found: &Found,
        set: &BackupSet,
        (files, acting): (&[&str], ActingAs),
        name: &str,
        group: &ClusterId,
    ) -> Answer<()> {
        if name.len() > MYSQL_NAME_MAX {
            return Err(DatabaseCode::LoginName.refuse(format!("{name} is too long for a database's name")));
        }
        let session = &found.server.session;
        session
            .run(&format!(
                "create database {} {} {}",
                sql::name(name),
                made_like(set),
                marks::comment(session, &self.scratch_mark(group))
            ))
            .await?;
        let filled = self.load_within_room(found, &set.directory, (files, acting), name).await;
        if filled.is_err() {
            drop_database(session, name).await?;
        }
        filled
    }

    /// Loads these files of a dump, and ends before the server's disk is full.
    pub(super) async fn load_within_room(
        &self,
        found: &Found,
        directory: &Path,
        (files, acting): (&[&str], ActingAs),
        name: &str,
    ) -> Answer<()> {
        // Asked first: a question that is given up would leave the session in the middle of an answer.
        let places = std::future::ready(disks::places(&found.server.session).await);
        space::unless_full(places, self.load(found, directory, files, name, acting)).await.flatten()
    }

    /// Drops what this group left of scratch databases of this database, whoever crashed over them.
    pub(super) async fn sweep_scratch(&self, session: &MariadbSession, group: &ClusterId) -> Answer<()> {
        for name in self.scratch_databases(session, group).await? {
            end_own_sessions(session, &name).await?;
            drop_database(session, &name).await?;
        }
        Ok(())
    }

    /// Their names.
    pub(super) async fn scratch_databases(
        &self,
        session: &MariadbSession,
        group: &ClusterId,
    ) -> Answer<Vec<String>> {
        self.own_databases(session, "scratch|restore", group).await
    }

    /// Those of these `kinds`.
    pub(super) async fn own_databases(
        &self,
        session: &MariadbSession,
        kinds: &str,
        group: &ClusterId,
    ) -> Answer<Vec<String>> {
        let mine = format!(
            "select schema_name from information_schema.schemata where {} and schema_name regexp '^lk_({kinds})_'",
            marks::condition(session, &self.scratch_mark(group))
        );
        session.column(&mine).await
    }

    /// The full name for a scratch database.
    pub(super) fn scratch_name(&self, session: &MariadbSession, stem: &str, group: &ClusterId) -> String {
        marks::name(session, stem, &self.scratch_mark(group))
    }

    /// What the scratch databases of this database say of themselves. Another database on the same server is proven at
    /// the same time, by the same group: its copy is not ours to drop.
    fn scratch_mark(&self, group: &ClusterId) -> String {
        format!("restored by lockkeeper for group {group} from {}", self.name)
    }
}

/// Ends our login's other sessions in a database of ours. The server goes on with a statement whose client is gone, and keeps its locks.
pub(super) async fn end_own_sessions(session: &MariadbSession, database: &str) -> Answer<()> {
    let ours = "select id from information_schema.processlist
                where db = {database} and user = substring_index(current_user(), '@', 1) and id <> connection_id()";
    for id in session.column(&sql::about(ours, database)).await? {
        let _perhaps_gone = super::managed::kill(session, &id).await?;
    }
    Ok(())
}

/// Drops a database of ours. The account of its functions goes first, as only the database tells of it.
pub(super) async fn drop_database(session: &MariadbSession, name: &str) -> Answer<()> {
    super::definers::forget(session, name).await?;
    if name.starts_with("lk_") {
        drop_most_tables(session, name).await?;
    }
    session.run(&format!("drop database if exists {}", sql::name(name))).await
}

/// DROP DATABASE locks all tables at once. That takes quadratic time, in which queries of `information_schema` wait.
async fn drop_most_tables(session: &MariadbSession, scratch: &str) -> Answer<()> {
    const AT_ONCE: usize = 200;
    let tables = "select table_name from information_schema.tables where table_schema = {database} and table_type = 'BASE TABLE'";
    for some in session.column(&sql::about(tables, scratch)).await?.as_chunks::<AT_ONCE>().0 {
        let names: Vec<String> =
            some.iter().map(|table| format!("{}.{}", sql::name(scratch), sql::name(table))).collect();
        session.run("set session foreign_key_checks = 0").await?;
        let dropped = session.run(&format!("drop table if exists {}", names.join(", "))).await;
        session.run("set session foreign_key_checks = default").await?;
        dropped?;
    }
    Ok(())
}
