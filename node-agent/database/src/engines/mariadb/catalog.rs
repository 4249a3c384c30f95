//! What a database is and holds: every object as the server would make it again, and a digest of every table.
//!
//! Privileges are the server's and stay with the database's name, so a set does not hold them.

use super::{
    Maria,
    inventory::Shown,
    programs::without_database,
    session::MariadbSession,
    sql,
    tables::{self, exact_defaults},
};
use crate::{
    Answer, DatabaseCode,
    advisory::Catalog,
    backup::compare::{Description, Rows, computing},
};
use async_trait::async_trait;
use lockkeeper_core::inventory::Inventory;
use std::collections::BTreeMap;

/// Kind and name of everything in the session's database; the kind is what SHOW CREATE calls it.
const OBJECTS: &str = "
    select if(table_type = 'VIEW', 'view', 'table'), table_name from information_schema.tables where table_schema = database()
    union all select lower(routine_type), routine_name from information_schema.routines where routine_schema = database()
    union all select 'trigger', trigger_name from information_schema.triggers where event_object_schema = database()
    union all select 'event', event_name from information_schema.events where event_schema = database()";

/// The columns of each table's primary key.
const PRIMARY_KEYS: &str = "
    select table_name, column_name from information_schema.statistics
    where table_schema = database() and index_name = 'PRIMARY' order by seq_in_index";

/// What the database gives to new tables.
const DEFAULTS: &str = "
    select concat(default_character_set_name, ' ', default_collation_name) from information_schema.schemata
    where schema_name = database()";

/// What the server writes behind the type of a column from before MariaDB 10.1, whose moments are stored in another format. A copy
/// has the present one.
const OLD_FORMAT: &str = " /* mariadb-5.3 */";

/// The error for what a session that only reads may not do.
const READ_ONLY: u32 = 1792;

/// Every object of the session's database, and statements for the defaults that the server prints with too few digits.
async fn shown(session: &MariadbSession) -> Answer<(Vec<Shown>, Vec<String>)> {
    let mut objects = Vec::new();
    for [kind, name] in session.texts::<2>(OBJECTS).await? {
        let show = format!("show create {kind} {}", sql::name(&name));
        let rows = match session.try_rows(&show).await? {
            Ok(rows) => rows,
            // A view that counts by a sequence is opened for writing, although nothing is written.
            Err(READ_ONLY) => session.rows(&format!("set statement tx_read_only = 0 for {show}")).await?,
            Err(_) => session.rows(&show).await?,
        };
        let mut row = rows.into_iter().next().unwrap_or_default();
        if kind == "trigger" {
            // When it was made; a copy is younger.
            row.pop();
        }
        objects.push(Shown { kind, columns: row.into_iter().flatten().collect() });
    }
    let database = session.value("select database()").await?;
    let tables = tables::all(session, &database).await?;
    Ok((objects, exact_defaults(session, &database, &tables).await?))
}

/// A digest of the first and last rows of each of these tables.
async fn samples(session: &MariadbSession, sampled: &[String]) -> Answer<Vec<(String, String)>> {
    let mut all = Vec::new();
    if sampled.is_empty() {
        return Ok(all);
    }
    let database = session.value("select database()").await?;
    let keys = session.texts::<2>(PRIMARY_KEYS).await?;
    for table in
        tables::all(session, &database).await?.into_iter().filter(|table| sampled.contains(&table.name))
    {
        let key = Vec::from_iter(
            keys.iter().filter(|[of, _]| *of == table.name).map(|[_, column]| column.as_str()),
        );
        let ends = session.texts::<2>(&table.sample(&key)).await?;
        all.push((table.name, format!("first and last rows {}", ends.concat().join(" "))));
    }
    Ok(all)
}

#[async_trait]
impl Catalog for Maria {
    async fn description(session: &MariadbSession) -> Answer<Description> {
        let (objects, mut lines) = shown(session).await?;
        lines.extend(objects.iter().map(Shown::line));
        lines.sort_unstable();
        let defaults = session.column(DEFAULTS).await?;
        Ok(Description::new(BTreeMap::from([("defaults", defaults), ("object", lines)])))
    }

    async fn inventory(session: &MariadbSession) -> Answer<Inventory> {
        let (objects, exact) = shown(session).await?;
        let mut inventory = Inventory::default();
        computing(|| objects.iter().for_each(|object| object.add_to(&mut inventory, session.flavor())));
        if session.is_mysql() {
            for line in session.column(super::mysql::COLLATIONS).await? {
                inventory.add_content("collation", line);
            }
        }
        exact.into_iter().for_each(|line| inventory.add_content("object", line));
        inventory.add_content("defaults", session.value(DEFAULTS).await?);
        if super::galera::is_node(session).await? {
            inventory =
                inventory.map_content(|kind, line| (kind != super::inventory::COUNTER).then_some(line));
        }
        Ok(inventory)
    }

    /// Reads every row of the session's database. The server's own checksum does not depend on the rows' order; its 32 bits a
    /// table find what went wrong by accident, and the set's BLAKE3 is against everything else.
    async fn rows(session: &MariadbSession, sampled: &[String]) -> Answer<Rows> {
        let tables = "select table_name from information_schema.tables where table_schema = database() \
                      and table_type <> 'VIEW' order by 1, binary table_name";
        let mut all = samples(session, sampled).await?;
        let rounded = super::galera::rounded_sequences(session).await?;
        let is_read = |table: &String| !rounded.contains(table) && !sampled.contains(table);
        for table in session.column(tables).await?.into_iter().filter(is_read) {
            let quoted = sql::name(&table);
            let count = session.value(&format!("select count(*) from {quoted}")).await?;
            let sums = session.texts::<2>(&format!("checksum table {quoted} extended")).await?;
            match sums.as_slice() {
                [[_name, sum]] if !sum.is_empty() => all.push((table, format!("{count} rows, {sum}"))),
                _ => {
                    return Err(DatabaseCode::Statement
                        .refuse(format!("table {table} cannot be read: it has no checksum")));
                }
            }
        }
        Ok(Rows::new(all))
    }

    fn meaning(line: String) -> String {
        without_database(&line).split('\n').map(without_old_format).collect::<Vec<_>>().join("\n")
    }

    async fn values(session: &MariadbSession, sampled: &[String]) -> Answer<Option<Rows>> {
        let mut all = samples(session, sampled).await?;
        let database = session.value("select database()").await?;
        let rounded = super::galera::rounded_sequences(session).await?;
        let is_read = |table: &tables::ApplicationTable| {
            !rounded.contains(&table.name) && !sampled.contains(&table.name)
        };
        for table in tables::all(session, &database).await?.into_iter().filter(is_read) {
            let [count, sum] =
                session.texts::<2>(&table.digest()).await?.into_iter().next().unwrap_or_default();
            all.push((table.name, format!("{count} rows, {sum}")));
        }
        Ok(Some(Rows::new(all)))
    }
}

/// A line of a table's description, in which only a type may have the mark: a comment is somebody's text.
fn without_old_format(line: &str) -> String {
    match line.split_once(OLD_FORMAT) {
        Some((column, rest)) if column.starts_with("  `") => {
            // Behind the column's name there is nothing but the type.
            let kind = column.rsplit_once("` ").map_or("", |(_name, kind)| kind);
            let kind = kind.split('(').next().unwrap_or_default();
            if matches!(kind, "datetime" | "timestamp" | "time") {
                format!("{column}{rest}")
            } else {
                line.to_owned()
            }
        }
        Some(_) | None => line.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_old_format_means_the_same_and_a_comment_is_kept() {
        let (old, new) =
            ("  `a` datetime(3) /* mariadb-5.3 */ DEFAULT NULL,", "  `a` datetime(3) DEFAULT NULL,");
        assert_eq!(
            Maria::meaning(format!("table t | CREATE TABLE `t` (\n{old}")),
            format!("table t | CREATE TABLE `t` (\n{new}")
        );
        let comment = "  `a` int(11) DEFAULT NULL COMMENT 'was a time /* mariadb-5.3 */',";
        assert_eq!(without_old_format(comment), comment);
    }
}
