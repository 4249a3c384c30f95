//! Foreign keys of other databases. They follow a table that moves to another database, and would hold on to the failed one.

use super::{session::MariadbSession, sql};
use crate::{Answer, DatabaseCode};

/// What would tie a copy to rows outside of it. Its foreign key would keep others from deleting their own rows, and a table of an
/// engine such as FEDERATED or MERGE is the live one under another name.
pub const TIES: &str = "
    select concat('the foreign key ', constraint_name, ' refers to the database ', unique_constraint_schema)
    from information_schema.referential_constraints
    where constraint_schema = {database} and binary unique_constraint_schema <> constraint_schema
    union all select concat('the table ', table_name, ' is of the engine ', engine) from information_schema.tables
    where table_schema = {database}
      and upper(engine) not in ('INNODB', 'ARIA', 'MYISAM', 'MEMORY', 'CSV', 'ARCHIVE', 'BLACKHOLE', 'ROCKSDB') order by 1";

/// Tables of others with keys that refer to the database.
const REFERRING: &str = "
    select distinct table_schema, table_name from information_schema.key_column_usage
    where referenced_table_schema = {database} and table_schema <> {database} order by 1, 2";

/// Lets the keys of others refer to the tables of `live` again, which refer to those of `failed` now.
pub async fn lead_back(session: &MariadbSession, failed: &str, live: &str) -> Answer<()> {
    let referring = sql::about(REFERRING, failed);
    let tables = session.texts::<2>(&referring).await?;
    if tables.is_empty() {
        return Ok(());
    }
    // Their rows refer to what the set holds; those written since refer to what a person accepted to lose.
    session.run("set session foreign_key_checks = 0").await?;
    for [database, table] in &tables {
        let place = format!("{}.{}", sql::name(database), sql::name(table));
        let made = session.texts::<2>(&format!("show create table {place}")).await?;
        let made = made.into_iter().next().map(|[_name, text]| text).unwrap_or_default();
        for key in made.lines().filter_map(|line| Key::read(line, failed)) {
            let before = indexes(session, database, table).await?;
            // In one request: an agent that dies in between leaves both done.
            let both = format!(
                "alter table {place} drop foreign key {}; alter table {place} add {}",
                key.name,
                key.referring_to(live)
            );
            session.run(&session.flavor().pick(format!("begin not atomic {both}; end"), both)).await?;
            // The server makes the key's index anew, and may call it after the key.
            let after = indexes(session, database, table).await?;
            let gone = before.iter().find(|name| !after.contains(name));
            let new = after.iter().find(|name| !before.contains(name));
            if let (Some(gone), Some(new)) = (gone, new) {
                let rename =
                    format!("alter table {place} rename index {} to {}", sql::name(new), sql::name(gone));
                session.run(&rename).await?;
            }
        }
    }
    session.run("set session foreign_key_checks = 1").await?;
    match session.texts::<2>(&referring).await?.as_slice() {
        [] => Ok(()),
        [[database, table], ..] => Err(DatabaseCode::NotReturned
            .refuse(format!("a foreign key of {database}.{table} still refers to {failed}"))),
    }
}

async fn indexes(session: &MariadbSession, database: &str, table: &str) -> Answer<Vec<String>> {
    let names = format!(
        "select distinct index_name from information_schema.statistics where table_schema = {} and table_name = {}",
        sql::literal(database),
        sql::literal(table)
    );
    session.column(&names).await
}

/// A foreign key, as the server describes it in a line of its table.
#[derive(Debug, PartialEq, Eq)]
struct Key<'l> {
    name: &'l str,
    before: &'l str,
    after: &'l str,
}

impl<'l> Key<'l> {
    /// None if the line is something else, or the key refers to another database than `failed`.
    fn read(line: &'l str, failed: &str) -> Option<Self> {
        let line = line.trim_start().trim_end_matches(',');
        let (name, _) = line.strip_prefix("CONSTRAINT ")?.split_once(" FOREIGN KEY ")?;
        let (before, after) = line.split_once(&format!(" REFERENCES {}.", sql::name(failed)))?;
        Some(Self { name, before, after })
    }

    fn referring_to(&self, database: &str) -> String {
        format!("{} REFERENCES {}.{}", self.before, sql::name(database), self.after)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_keys_to_the_failed_database_are_changed() {
        let line = "  CONSTRAINT `cr` FOREIGN KEY (`r`) REFERENCES `app__failed_1_2`.`record` (`id`) ON DELETE CASCADE,";
        let key = Key::read(line, "app__failed_1_2").unwrap();
        assert_eq!(key.name, "`cr`");
        assert_eq!(
            key.referring_to("app"),
            "CONSTRAINT `cr` FOREIGN KEY (`r`) REFERENCES `app`.`record` (`id`) ON DELETE CASCADE"
        );
        for other in [
            line.replace("app__", "shop__"),
            "  CONSTRAINT `c` CHECK (`a` > 0)".into(),
            "  KEY `r` (`r`)".into(),
        ] {
            assert_eq!(Key::read(&other, "app__failed_1_2"), None, "{other}");
        }
    }
}
