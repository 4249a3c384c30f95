//! A backup set whose large tables are not in its dump, but in a database `lk_copy_…` on the server; see [`super::tablespaces`].
//!
//! That database has all tables, so a rollback only moves them. InnoDB's id of a table stays when it moves, which tells a later
//! attempt at the restore where the large ones are.
//!
//! While their files are copied, all their rows are read from the live database. Whoever uses the copy, a restore or
//! [its dump](super::copy_dump), compares it with those checksums.

use super::{
    Found, MariaDb,
    copy_dump::{CHECKSUMS, checksums},
    definers::{self, Definers},
    dump::{ActingAs, Content, FILES},
    marks,
    restore::{drop_database, made_as, made_with},
    session::MariadbSession,
    sql,
    swap::drop_programs,
    tablespaces::{copyable, data_directory, file_name, innodb_name},
    writes,
};
use crate::{
    Answer, DatabaseCode,
    acts::Proven,
    backup::{dump_of_copy::Make, manifest::COPY, set::BackupSet, space},
    shared::purpose::Purpose,
};
use lockkeeper_agent::host::Work;
use lockkeeper_core::{cluster::BackupMethod, ids::ClusterId, spec::failed_name::MYSQL_NAME_MAX};
use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, path::Path};

/// During the outage, copied files are compared row by row, the smallest first, until they add up to so many times the size from which a table is
/// copied.
const COMPARED: u64 = 100;

/// See the module.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct ServerCopy {
    /// Its name on the server.
    pub database: String,
    /// The tables whose rows only it has, each with InnoDB's id.
    pub tables: BTreeMap<String, String>,
    /// Those of them of which the outage compares only the first and last rows.
    sampled: Vec<String>,
    /// [`writes::memory`] when it was made.
    #[serde(default)]
    pub counted_since: String,
}

impl ServerCopy {
    /// None if the set is a whole dump.
    pub(super) fn of(set: &BackupSet) -> Answer<Option<Self>> {
        let read = set.manifest.make.get(COPY).map(|text| serde_json::from_str(text)).transpose();
        read.map_err(|error| {
            DatabaseCode::BackupDamaged.refuse(format!("the backup's copy is not described: {error}"))
        })
    }

    /// The database that has the large tables now. Refuses if one is gone, or has been written since it was copied.
    pub(super) async fn current_database(&self, session: &MariadbSession) -> Answer<String> {
        let places = self.places(session).await?;
        let Some(current) = places.first().filter(|first| places.iter().all(|place| place == *first)) else {
            return Err(DatabaseCode::BackupDamaged
                .refuse(format!("tables of the copy {} were moved", self.database)));
        };
        let written = "select table_name from information_schema.tables where table_schema = {database} and update_time is not null";
        match session
            .column(&sql::about(written, current))
            .await?
            .iter()
            .find(|table| self.tables.contains_key(*table))
        {
            Some(table) => Err(DatabaseCode::BackupDiffers
                .refuse(format!("{current}.{table} was written after it was copied"))),
            None => Ok(current.clone()),
        }
    }

    /// The database of each large table.
    pub(super) async fn places(&self, session: &MariadbSession) -> Answer<Vec<String>> {
        let names =
            session.texts::<2>("select table_id, name from information_schema.innodb_sys_tables").await?;
        let names: BTreeMap<String, String> = names.into_iter().map(Into::into).collect();
        let databases = session.column("select schema_name from information_schema.schemata").await?;
        let databases =
            BTreeMap::from_iter(databases.iter().filter_map(|name| Some((file_name(name)?, name))));
        let place = |table: &str, id: &str| {
            let (directory, file) = names.get(id)?.split_once('/')?;
            databases
                .get(directory)
                .filter(|_| file_name(table).as_deref() == Some(file))
                .map(|name| (*name).clone())
        };
        let lost = |table: &str| {
            DatabaseCode::BackupDamaged
                .refuse(format!("the table {table} of the copy {} was dropped or changed", self.database))
        };
        self.tables.iter().map(|(table, id)| place(table, id).ok_or_else(|| lost(table))).collect()
    }
}

/// The tables beyond a `budget` of bytes, if the smallest come first.
fn beyond(tables: &BTreeMap<String, u64>, budget: u64) -> Vec<String> {
    let mut by_size = Vec::from_iter(tables.iter().map(|(table, bytes)| (*bytes, table)));
    by_size.sort_unstable();
    let mut sum = 0;
    by_size.retain(|(bytes, _)| {
        sum += bytes;
        sum > budget
    });
    by_size.into_iter().map(|(_, table)| table.clone()).collect()
}

impl MariaDb {
    /// How the name of a copy begins.
    pub(super) fn copy_stem(&self) -> String {
        format!("lk_copy_{}_", self.name)
    }

    fn copy_mark(&self, group: &ClusterId) -> String {
        format!("copied by lockkeeper for group {group} from {}", self.name)
    }

    /// The copies that this group has made of this database.
    pub(super) async fn copies(&self, session: &MariadbSession, group: &ClusterId) -> Answer<Vec<String>> {
        let ours = marks::condition(session, &self.copy_mark(group));
        session.column(&format!("select schema_name from information_schema.schemata where schema_name regexp '^lk_copy_' and {ours}")).await
    }

    /// Dumps the database into `directory`. If the plan says so and this host can, its large tables go into a copy instead. Returns
    /// what the manifest has to say of that.
    pub(super) async fn dump_or_copy(&self, found: &Found, directory: &Path, work: &Work) -> Answer<Make> {
        let (session, live) = (&found.server.session, self.spec.name.as_str());
        let name = self.database_for("copy", work.token);
        if let BackupMethod::Tablespaces { from_bytes, .. } = self.spec.backup_method {
            let (data, reader) =
                (data_directory(session).await?, self.inside(found, live, Purpose::ReadAll).await?);
            match (data, self.why_no_tablespaces(session).await?) {
                (Some(data), None)
                    if name.len() <= MYSQL_NAME_MAX
                        && let Some(_lock) = self.backup_lock(found).await? =>
                {
                    self.drop_earlier_copies(found, work).await?;
                    let large = copyable(session, live, from_bytes).await?;
                    space::enough(&data, large.values().sum())?;
                    let tables = Vec::from_iter(large.keys().cloned());
                    let (copied, sums) = futures::join!(
                        self.copy_large(found, directory, (&name, &work.cluster), large),
                        checksums(&reader, &tables)
                    );
                    match copied.and_then(|large| Ok((large, sums?))) {
                        Ok((large, _)) if large.is_empty() => {}
                        Ok((large, sums)) => {
                            let copy = serde_json::json!(describe(session, name, &large, from_bytes).await?);
                            let noted = [(COPY, copy), (CHECKSUMS, serde_json::json!(sums))];
                            return Ok(noted.map(|(key, value)| (key.to_owned(), value.to_string())).into());
                        }
                        Err(refusal) => return drop_database(session, &name).await.and(Err(refusal)),
                    }
                }
                (_, why) => {
                    tracing::warn!(?why, "the tables' files cannot be copied here or now, so all are dumped")
                }
            }
        }
        self.dump(found, directory, live).await.map(|()| Make::new())
    }

    /// Returns the `large` tables that were copied as files. What the server does not import is dumped after all.
    async fn copy_large(
        &self,
        found: &Found,
        directory: &Path,
        (name, group): (&str, &ClusterId),
        mut large: BTreeMap<String, u64>,
    ) -> Answer<BTreeMap<String, u64>> {
        let (session, live) = (&found.server.session, self.spec.name.as_str());
        let made = made_as(&made_with(session, live).await?);
        while !large.is_empty() {
            let tables = Vec::from_iter(large.keys().cloned());
            self.dump_content(found, directory, live, Content::WithoutRowsOf(&tables)).await?;
            let comment = marks::comment(session, &self.copy_mark(group));
            session.run(&format!("create database {} {made} {comment}", sql::name(name))).await?;
            self.load_within_room(found, directory, (&FILES[..1], ActingAs::StandIns), name).await?;
            let refused = self.copy_tablespaces(found, (live, name), &tables).await?;
            if refused.is_empty() {
                break;
            }
            tracing::warn!(?refused, "the server did not import these tables, so they are dumped");
            large.retain(|table, _| !refused.contains_key(table));
            drop_database(session, name).await?;
        }
        Ok(large)
    }

    /// Compares the copy with the live database. It has the dump's routines, triggers, events and views only meanwhile.
    pub(super) async fn prove_copy(
        &self,
        found: &Found,
        set: &BackupSet,
        copy: &ServerCopy,
    ) -> Answer<Proven> {
        let (session, name) = (&found.server.session, copy.database.as_str());
        copy.current_database(session).await?;
        let definers = Definers::of(session, &set.directory, name).await?;
        drop_programs(session, name).await?;
        let compared = async {
            self.load(found, &set.directory, &FILES[1..], name, ActingAs::StandIns).await?;
            self.compare(found, name, &copy.sampled, &|copy| definers.put_back(copy)).await
        };
        let compared = compared.await;
        drop_programs(session, name).await?;
        definers::forget(session, name).await?;
        let proven = compared?;
        let (files, sampled) = (copy.tables.len(), copy.sampled.len());
        let mut told = format!(
            "kept as {name}, equal in {}; tables imported as files, with every page's checksum verified: {files}",
            proven.told
        );
        if sampled > 0 {
            told +=
                &format!("; of which compared in full only when the copy is dumped or restored: {sampled}");
        }
        Ok(Proven { told, ..proven })
    }
}

async fn describe(
    session: &MariadbSession,
    database: String,
    large: &BTreeMap<String, u64>,
    from_bytes: u64,
) -> Answer<ServerCopy> {
    let ids = session.texts::<2>("select name, table_id from information_schema.innodb_sys_tables").await?;
    let ids: BTreeMap<String, String> = ids.into_iter().map(Into::into).collect();
    // A table without an id fails the verification.
    let id = |table: &str| innodb_name(&database, table).and_then(|name| ids.get(&name).cloned());
    let tables = large.keys().map(|table| (table.clone(), id(table).unwrap_or_default())).collect();
    let (sampled, counted_since) =
        (beyond(large, from_bytes.saturating_mul(COMPARED)), writes::memory(session).await?);
    Ok(ServerCopy { database, tables, sampled, counted_since })
}

#[cfg(test)]
mod tests {
    use super::beyond;

    #[test]
    fn the_smallest_tables_are_compared_while_the_budget_lasts() {
        let tables =
            [("a", 70), ("b", 10), ("c", 500), ("d", 40)].map(|(name, bytes)| (name.to_owned(), bytes));
        assert_eq!(beyond(&tables.into(), 100), ["a", "c"]);
    }
}
