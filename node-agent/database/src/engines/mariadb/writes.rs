//! Whether anything was written in a database since an earlier reading.
//!
//! The server keeps for each table when it was last written, to the second. A reading waits until its own second is over
//! for every table, so any later write shows. A restart of the server, or a table that fell out of its cache of
//! definitions, forgets the time. Where it was known, that reads as a write; a table that was written for the first time and then
//! forgotten reads as before, which [`memory`] shows. Only InnoDB notes every write, so other tables have a [`checksum`].

use super::{session::MariadbSession, sql};
use crate::{
    Answer, DatabaseCode,
    advisory::{CounterScope, TABLE_IDS},
    lockout::sessions::SAMPLE_GAP,
};
#[cfg(unix)]
use std::collections::BTreeMap;

/// How often a reading is tried again until nothing was written in its own second.
const READINGS: u32 = 50;

/// Everything with what changes when it is written, and whether the second of that is over.
const CHANGES: &str = "
    select concat_ws(' ', kind, name, changed, text), coalesce(changed < now(), 1) from (
        select table_type kind, table_name name, greatest(create_time, coalesce(update_time, create_time)) changed,
               null text from information_schema.tables where table_schema = {database}
        union all select 'definition', table_name, null, md5(view_definition) from information_schema.views
            where table_schema = {database}
        union all select routine_type, routine_name, last_altered, null from information_schema.routines
            where routine_schema = {database}
        union all select 'trigger', trigger_name, created, null from information_schema.triggers
            where trigger_schema = {database}
        union all select 'event', event_name, last_altered, null from information_schema.events
            where event_schema = {database}
    ) everything order by 1, binary name";

/// Whether a table's time moves with every write. That of an Aria, MEMORY or CSV table or of a sequence does not, and neither
/// server promises it for MyISAM or for partitions. No function may enclose the `and`: MariaDB would evaluate it before it has read
/// these columns.
pub(super) const IS_COUNTED: &str = "(coalesce(engine, '') = 'InnoDB' and table_type <> 'SEQUENCE'
    and coalesce(create_options, '') not like '%partitioned%')";

/// [`CHANGES`] of tables alone. A time that is not reliable may also move long after a write.
const TABLE_CHANGES: &str = "
    select concat_ws(' ', table_name, engine, changed), coalesce(changed < now(), 1) from (
        select table_name, engine, if({is_counted}, greatest(create_time, coalesce(update_time, create_time)), null) changed
        from information_schema.tables where table_schema = {database} and table_type <> 'VIEW'
    ) everything order by binary table_name";

/// The other tables, each with its size. Galera's nodes differ in their sequences, which hold no rows of users.
pub async fn uncounted(session: &MariadbSession, database: &str) -> Answer<Vec<(String, u64)>> {
    let left_out = if session.node.is_some() { "'VIEW', 'SEQUENCE'" } else { "'VIEW'" };
    let query = format!(
        "select table_name, data_length from information_schema.tables
         where table_schema = {} and table_type not in ({left_out}) and not {IS_COUNTED} order by binary table_name",
        sql::literal(database)
    );
    let tables = session.texts::<2>(&query).await?;
    Ok(tables.into_iter().map(|[table, bytes]| (table, bytes.parse().unwrap_or(0))).collect())
}

/// When each table was last written, as far as the server knows.
#[cfg(unix)]
pub async fn times(session: &MariadbSession, database: &str) -> Answer<BTreeMap<String, String>> {
    let query = "select table_name, cast(update_time as char) from information_schema.tables
                 where table_schema = {database} and update_time is not null";
    Ok(session.texts::<2>(&sql::about(query, database)).await?.into_iter().map(Into::into).collect())
}

/// The server's checksum of all rows of a table; none if it cannot be read.
pub async fn checksum(session: &MariadbSession, table: &str) -> Answer<Option<String>> {
    let sums = session.try_rows(&format!("checksum table {} extended", sql::name(table))).await?;
    Ok(sums.ok().and_then(|mut rows| rows.pop()?.pop()?))
}

/// Equal texts: nothing was written in between, unless to an [`uncounted`] table.
pub async fn counter(session: &MariadbSession, database: &str, scope: CounterScope<'_>) -> Answer<String> {
    let query = match scope {
        CounterScope::Everything => sql::about(CHANGES, database),
        CounterScope::Rows(_) => sql::about(&TABLE_CHANGES.replace("{is_counted}", IS_COUNTED), database),
    };
    for _reading in 0..READINGS {
        let rows = session.texts::<2>(&query).await?;
        if rows.iter().all(|[_line, over]| over != "0") {
            let lines: Vec<&str> = rows.iter().map(|[line, _over]| line.as_str()).collect();
            let digest = blake3::hash(lines.join("\n").as_bytes()).to_hex();
            let ids = blake3::hash(table_ids(session, database).await?.join(" ").as_bytes()).to_hex();
            return Ok(format!(
                "{} objects in state {}{TABLE_IDS}{}",
                lines.len(),
                &digest[..24],
                &ids[..12]
            ));
        }
        tokio::time::sleep(SAMPLE_GAP).await;
    }
    Err(DatabaseCode::WrittenSinceBackup
        .refuse(format!("{database} is written continuously, so its write state cannot be recorded")))
}

/// For each table a text that changes when it is written.
#[cfg(unix)]
pub async fn marks(
    session: &MariadbSession,
    database: &str,
) -> Answer<std::collections::BTreeMap<String, String>> {
    // A later write must fall into a later second.
    counter(session, database, CounterScope::Rows(&[])).await?;
    let times = format!(
        "select table_name, concat_ws(' ', create_time, update_time) from information_schema.tables
         where table_schema = {} and table_type <> 'VIEW'",
        sql::literal(database)
    );
    let mut marks =
        std::collections::BTreeMap::from_iter(session.texts::<2>(&times).await?.into_iter().map(Into::into));
    for (table, _) in uncounted(session, database).await? {
        let sum = format!("checksum table {}.{} extended", sql::name(database), sql::name(&table));
        marks.insert(table, session.texts::<2>(&sum).await?.concat().concat());
    }
    Ok(marks)
}

/// InnoDB's ids of a database's tables. TRUNCATE leaves no time in the catalog, but gives the table a new id.
async fn table_ids(session: &MariadbSession, database: &str) -> Answer<Vec<String>> {
    // InnoDB encodes other characters as in file names. Matching too much only reports a write that was elsewhere.
    let pattern = database.replace(|letter: char| !letter.is_ascii_alphanumeric() && letter != '_', "%");
    let query = format!(
        "select table_id from information_schema.innodb_sys_tables where name like {}
           and name not regexp '^(lockkeeper/|lk_(check|trial|scratch|preview|restore|copy)_)' order by 1",
        sql::literal(&format!("{}/%", pattern.replace('_', "\\_")))
    );
    session.column(&session.flavor().system_views(&query)).await
}

/// When the server was started. It counts its uptime from the same clock, so that the difference stays.
pub const STARTED: &str = "unix_timestamp()
    - (select cast(variable_value as unsigned) from information_schema.global_status where variable_name = 'UPTIME')";

/// That time; nothing while it has more tables than it keeps in mind.
const MEMORY: &str = "
    select if((select count(*) from information_schema.innodb_sys_tables) > @@table_definition_cache, '', concat('since ', {started}))";

/// Equal texts: the server forgot no time in between. Empty: it may forget one at any time.
pub async fn memory(session: &MariadbSession) -> Answer<String> {
    session.value(&session.flavor().system_views(&MEMORY.replace("{started}", STARTED))).await
}

/// Whether the server knows that a table was last written before `moment`; only InnoDB notes every write.
#[cfg(unix)]
pub async fn is_older(session: &MariadbSession, database: &str, table: &str, moment: &str) -> Answer<bool> {
    let [database, table, moment] = [database, table, moment].map(sql::literal);
    let older = format!(
        "select count(*) from information_schema.tables where table_schema = {database} and binary table_name = {table}
           and {IS_COUNTED} and greatest(create_time, coalesce(update_time, create_time)) < {moment}"
    );
    Ok(session.value(&older).await? == "1")
}
