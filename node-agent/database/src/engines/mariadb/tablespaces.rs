//! Copies InnoDB tables as files: the server exports each, this host copies its file, and the server imports that into another database.
//!
//! An import verifies the checksum of every page. The binary log does not carry the files, so a server with such a log cannot do this.

#[cfg_attr(unix, path = "tablespaces/unix.rs")]
#[cfg_attr(windows, path = "tablespaces/windows.rs")]
mod files;

use super::{
    Found, MariaDb,
    capable::{TABLES, check_names, in_databases},
    disks,
    references::TIES,
    session::MariadbSession,
    sql,
};
use crate::{Answer, DatabaseCode, backup::space, shared::purpose::Purpose, trial::disks::numbers};
use files::Directory;
use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

/// Tables that the server makes from their dump in the format that they have. It must do so, or it would not take their file.
const PLAIN: &str = "
    select table_name from information_schema.tables
    where table_schema = {database} and table_type = 'BASE TABLE' and engine = 'InnoDB'
      and (row_format = @@innodb_default_row_format or create_options regexp 'row_format|key_block_size')";

/// Tables with times in the format of MariaDB 10.0, or with a virtual column, whose index no checksum of the rows would cover.
const UNFIT_COLUMNS: &str = "
    select table_name from information_schema.columns
    where table_schema = {database} and (column_type like '%mariadb-5.3%' or extra like '%VIRTUAL%')";

/// Tables with one file each in the data directory, and its size. Left out are those with a corrupt, full-text or spatial index,
/// or with what a dropped full-text index leaves.
const IN_FILES: &str = "
    select t.name, s.file_size from information_schema.innodb_sys_tables t
    join information_schema.innodb_sys_tablespaces s on s.space = t.space
    where left(t.name, char_length({directory})) = binary {directory} and s.filename = concat('./', t.name, '.ibd')
      and t.table_id not in (
        select table_id from information_schema.innodb_sys_indexes where type & (16 | 32 | 64) or name = 'FTS_DOC_ID_INDEX')";

/// Tables of the database, and those of an earlier copy, which a new one replaces.
const COPIED_TABLES: &str = "
    select (select count(*) from information_schema.innodb_sys_tables where left(name, char_length({directory})) = binary {directory}),
           (select count(*) from information_schema.innodb_sys_tables where name regexp {earlier})";

/// Waits up to 2 s until the server has removed deleted rows; it changes no setting. If some are left in a table that got a column
/// by an instant ALTER, MariaDB 10.11 miscounts its rows at the import, and marks its indexes as corrupt.
const PURGE: &str = "set statement max_statement_time = 2 for set global innodb_max_purge_lag_wait = 0";

/// Whether this version has the fixes of May 2024. Without them an import leaves a table that once lost a column unreadable after the next
/// restart (MDEV-33512), and discarding a file corrupts the adaptive hash index (MDEV-33400).
fn imports_safely(version: &str) -> bool {
    let numbers: Vec<u32> = version.split(['.', '-']).map_while(|part| part.parse().ok()).collect();
    let [major, minor, patch, ..] = numbers[..] else { return false };
    matches!(
        (major, minor, patch),
        (10, 6, 18..)
            | (10, 11, 8..)
            | (11, 0, 6..)
            | (11, 1, 5..)
            | (11, 2, 4..)
            | (11, 4, 2..)
            | (11, 5.., _)
            | (12.., _, _)
    )
}

/// How the server spells a database or table in a path. None for a name beyond ASCII.
pub(super) fn file_name(name: &str) -> Option<String> {
    let spelled = |byte: u8| match byte {
        b'0'..=b'9' | b'a'..=b'z' | b'A'..=b'Z' | b'_' => char::from(byte).to_string(),
        _ => format!("@{byte:04x}"),
    };
    name.is_ascii().then(|| name.bytes().map(spelled).collect())
}

/// InnoDB's name of a table.
pub(super) fn innodb_name(database: &str, table: &str) -> Option<String> {
    Some(format!("{}/{}", file_name(database)?, file_name(table)?))
}

fn about_directory(query: &str, database: &str) -> String {
    query.replace("{directory}", &sql::literal(&innodb_name(database, "").unwrap_or_default()))
}

/// The tables that can be copied as files and have at least `from_bytes`, each with the size of its file.
pub(super) async fn copyable(
    session: &MariadbSession,
    database: &str,
    from_bytes: u64,
) -> Answer<BTreeMap<String, u64>> {
    let files = session.texts::<2>(&about_directory(IN_FILES, database)).await?;
    let files: BTreeMap<String, String> = files.into_iter().map(Into::into).collect();
    let large = |table: String| {
        let bytes = files.get(&innodb_name(database, &table)?)?.parse().ok()?;
        (bytes >= from_bytes).then_some((table, bytes))
    };
    let plain = session.column(&sql::about(PLAIN, database)).await?;
    let mut tables = BTreeMap::from_iter(plain.into_iter().filter_map(large));
    for table in session.column(&sql::about(UNFIT_COLUMNS, database)).await? {
        tables.remove(&table);
    }
    Ok(tables)
}

/// The server's data directory, if it is on this host.
pub(super) async fn data_directory(session: &MariadbSession) -> Answer<Option<PathBuf>> {
    Ok(disks::places(session).await?.into_iter().next())
}

impl MariaDb {
    /// Why the server cannot keep a copy of this database that is made of files. Any host can tell.
    pub(super) async fn why_no_tablespaces(&self, session: &MariadbSession) -> Answer<Option<String>> {
        let live = self.spec.name.as_str();
        if session.node.is_some() {
            return Ok(Some("the other Galera nodes would not get copied files".to_owned()));
        }
        if !imports_safely(session.version()) {
            return Ok(Some(format!(
                "an import can damage a table in MariaDB {} (MDEV-33512, fixed in 10.6.18, 10.11.8 and 11.4.2)",
                session.version()
            )));
        }
        if session.value("select @@log_bin").await? != "0" {
            return Ok(Some(
                "the server has a binary log, whose readers would not get copied files".to_owned(),
            ));
        }
        if session.value("select @@innodb_file_per_table").await? == "0" {
            return Ok(Some("the server runs without innodb_file_per_table".to_owned()));
        }
        if let Some(tie) = session.column(&sql::about(TIES, live)).await?.first() {
            return Ok(Some(format!("a copy would reach into other databases: {tie}")));
        }
        let earlier =
            sql::literal(&format!("^{}[0-9]+_[0-9]+/", file_name(&self.copy_stem()).unwrap_or_default()));
        let counts = about_directory(COPIED_TABLES, live).replace("{earlier}", &earlier);
        let [own, earlier] = numbers(session.texts::<2>(&counts).await?.into_iter().flatten())?;
        let [all, cache] = numbers(session.texts::<2>(TABLES).await?.into_iter().flatten())?;
        // A migration may add a tenth.
        let needed = (all + own + own / 10).saturating_sub(earlier);
        Ok((needed >= cache).then(|| {
            format!(
                "a copy's {own} tables do not fit the server's table_definition_cache of {cache}; raise it to {}",
                needed * 3
            )
        }))
    }

    /// A session that keeps `mariadb-backup` from starting; none if that is running. An import is not in the redo log, which such a
    /// backup follows.
    pub(super) async fn backup_lock(&self, found: &Found) -> Answer<Option<MariadbSession>> {
        let session = self.inside(found, &self.spec.name, Purpose::Restore).await?;
        session.run("set session lock_wait_timeout = 1").await?;
        Ok(session.try_rows("backup stage start").await?.is_ok().then_some(session))
    }

    /// Replaces the empty `tables` of the database `to` with those of `from`. Returns each that the server did not take, with its
    /// reason; `to` is then of no use. Ends before the disk is full.
    pub(super) async fn copy_tablespaces(
        &self,
        found: &Found,
        (from, to): (&str, &str),
        tables: &[String],
    ) -> Answer<BTreeMap<String, String>> {
        let elsewhere =
            || DatabaseCode::BackupPlace.refuse("the database server's files are not on this host");
        let data = data_directory(&found.server.session).await?.ok_or_else(elsewhere)?;
        // The export's lock ends with this session, also if the step is cancelled.
        let session = self.inside(found, to, Purpose::Restore).await?;
        let places = std::future::ready(Ok(vec![data.clone()]));
        space::unless_full(places, transfer(&session, &data, (from, to), tables)).await.flatten()
    }

    /// Copies a table between two databases of its own, which it drops again.
    pub(super) async fn try_tablespaces(&self, found: &Found) -> Answer<String> {
        let session = &found.server.session;
        let data = data_directory(session).await?.unwrap_or_default();
        Directory::open(&data, &self.spec.name)?;
        let (from, to) = check_names();
        let tried = async {
            for name in [&from, &to].map(|name| sql::name(name)) {
                session.run(&format!("create table {name}.t (id int primary key) engine = InnoDB")).await?;
            }
            session.run(&format!("insert into {}.t values (7)", sql::name(&from))).await?;
            let refused = self.copy_tablespaces(found, (&from, &to), &["t".to_owned()]).await?;
            match refused.into_values().next() {
                Some(why) => {
                    Err(DatabaseCode::Unsupported.refuse(format!("the server imports no file: {why}")))
                }
                None if session.column(&format!("select id from {}.t", sql::name(&to))).await? == ["7"] => {
                    Ok("a test table was exported, copied and imported".to_owned())
                }
                None => Err(DatabaseCode::BackupDiffers.refuse("an imported test table has other rows")),
            }
        };
        in_databases(session, [&from, &to], tried).await
    }
}

/// See [`MariaDb::copy_tablespaces`]. The session is in `to`.
async fn transfer(
    session: &MariadbSession,
    data: &Path,
    (from, to): (&str, &str),
    tables: &[String],
) -> Answer<BTreeMap<String, String>> {
    let (source, target) = (Directory::open(data, from)?, Directory::open(data, to)?);
    session.run("set session foreign_key_checks = 0").await?;
    for table in tables {
        session.run(&format!("alter table {} discard tablespace", sql::name(table))).await?;
    }
    let _timed_out_or_denied = session.try_rows(PURGE).await?;
    let all = Vec::from_iter(tables.iter().map(|table| format!("{}.{}", sql::name(from), sql::name(table))));
    session.run(&format!("flush tables {} for export", all.join(", "))).await?;
    for file in tables.iter().filter_map(|table| file_name(table)) {
        for ending in ["cfg", "ibd"] {
            source.copy(&format!("{file}.{ending}"), &target).await?;
        }
    }
    // This fails if the session, and with it the lock, was lost meanwhile.
    session.run("unlock tables").await?;
    let mut refused = BTreeMap::new();
    for table in tables {
        let imported =
            session.try_rows(&format!("alter table {} import tablespace", sql::name(table))).await?;
        // That an index is corrupt is only a warning.
        let warning = session.texts::<3>("show warnings").await?.into_iter().next();
        let why = warning.map(|[_level, code, text]| format!("{text} (error {code})"));
        let why = why.or(imported.err().map(|code| format!("error {code}")));
        refused.extend(why.map(|why| (table.clone(), why)));
        target.remove(&format!("{}.cfg", file_name(table).unwrap_or_default()))?;
    }
    Ok(refused)
}

#[cfg(test)]
mod tests {
    use super::{imports_safely, innodb_name};

    #[test]
    fn only_versions_with_the_fix_import() {
        for version in
            ["10.6.18", "10.11.8", "10.11.19", "11.0.6", "11.1.5", "11.2.4", "11.4.2", "11.8.9", "12.0.2"]
        {
            assert!(imports_safely(&format!("{version}-MariaDB-log")), "{version}");
        }
        for version in ["10.6.17", "10.10.7", "10.11.7", "11.0.5", "11.1.4", "11.2.3", "11.3.2", "11.4.1", ""]
        {
            assert!(!imports_safely(&format!("{version}-MariaDB-log")), "{version}");
        }
    }

    #[test]
    fn no_name_leads_out_of_its_directory() {
        assert_eq!(innodb_name("my-app", "../a_B").as_deref(), Some("my@002dapp/@002e@002e@002fa_B"));
        assert_eq!(innodb_name("shop", "größe"), None);
    }
}
