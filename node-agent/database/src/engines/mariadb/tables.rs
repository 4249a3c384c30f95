//! Tables and their columns, for what the server's own programs do not do whole: a dump writes six digits of a FLOAT, and the
//! server's checksum is of the bytes on disk, which a copy may keep in another format.

use super::{session::MariadbSession, sql};
use crate::{Answer, DatabaseCode};
use std::collections::BTreeMap;

/// Every table; sequences are tables too. MariaDB would join them with their columns in quadratic time.
const TABLES: &str = "
    select table_name, table_type = 'SYSTEM VERSIONED' from information_schema.tables
    where table_type <> 'VIEW' and table_schema = {database}";

/// The columns of tables and views.
const COLUMNS: &str = "
    select table_name, column_name, data_type, extra like '%VIRTUAL%', coalesce(generation_expression, ''), coalesce(column_default, '')
    from information_schema.columns where table_schema = {database} order by ordinal_position";

/// What the server says of the column that tells since when a row was current.
const ROW_START: &str = "ROW START";

/// Whether the server lets a dump say since when and until when a row was current.
const TAKES_HISTORY: &str = "
    select count(*) from information_schema.global_variables where variable_name = 'SYSTEM_VERSIONING_INSERT_HISTORY'";

/// How a statement of [`exact_defaults`] begins.
pub const EXACT_DEFAULT: &str = "ALTER TABLE ";

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ApplicationTable {
    pub name: String,
    /// Whether the server keeps rows that were changed or deleted.
    pub versioned: bool,
    pub columns: Vec<Column>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Column {
    pub name: String,
    /// Its type without length or digits.
    pub kind: String,
    /// Whether its values are made when they are read.
    pub is_virtual: bool,
    /// What its values are made of.
    pub made_of: String,
    /// What it has where nothing is given; a FLOAT's with six digits.
    pub default: String,
}

pub async fn all(session: &MariadbSession, database: &str) -> Answer<Vec<ApplicationTable>> {
    let mut tables = BTreeMap::new();
    for [name, versioned] in session.texts(&sql::about(TABLES, database)).await? {
        tables.insert(
            name.clone(),
            ApplicationTable { name, versioned: versioned == "1", columns: Vec::new() },
        );
    }
    for [table, name, kind, is_virtual, made_of, default] in
        session.texts(&sql::about(COLUMNS, database)).await?
    {
        if let Some(table) = tables.get_mut(&table) {
            table.columns.push(Column { name, kind, is_virtual: is_virtual == "1", made_of, default });
        }
    }
    Ok(tables.into_values().filter(|table| !table.columns.is_empty()).collect())
}

/// Whether a dump of these tables must be told to write history. Refused where the server could not take it back.
pub async fn keeps_history(session: &MariadbSession, tables: &[ApplicationTable]) -> Answer<bool> {
    let versioned: Vec<&ApplicationTable> = tables.iter().filter(|table| table.versioned).collect();
    let Some(first) = versioned.first() else { return Ok(false) };
    let refuse = |table: &ApplicationTable, why: &str| {
        Err(DatabaseCode::Unsupported.refuse(format!("the history of table {} {why}", table.name)))
    };
    if let Some(table) = versioned.iter().find(|table| table.is_by_transaction()) {
        return refuse(table, "is versioned by transaction ids, which a dump cannot restore");
    }
    if session.value(TAKES_HISTORY).await? == "0" {
        return refuse(first, "cannot be restored by this server: that needs MariaDB 10.11 or newer");
    }
    Ok(true)
}

/// Statements that give FLOAT columns what they have where nothing is given, of those for which six digits do not tell it. Neither a
/// dump nor the server's own description does.
pub async fn exact_defaults(
    session: &MariadbSession,
    database: &str,
    tables: &[ApplicationTable],
) -> Answer<Vec<String>> {
    let mut statements = Vec::new();
    for table in tables {
        let place = format!("{}.{}", sql::name(database), sql::name(&table.name));
        let mut exact = Vec::new();
        for column in table.columns.iter().filter(|column| column.is_float()) {
            let Ok(told) = column.default.parse::<f32>() else { continue };
            let name = sql::name(&column.name);
            let default = format!("cast(default(t.{name}) as double)");
            // A table without rows tells it as well, but for a column that is NOT NULL.
            let query = format!(
                "select coalesce((select {default} from {place} t limit 1),
                                 (select {default} from (select 1) one left join {place} t on false))"
            );
            let found = session.value(&query).await?;
            if found.parse::<f32>().is_ok_and(|found| found.to_bits() != told.to_bits()) {
                exact.push(format!("ALTER COLUMN {name} SET DEFAULT {found}"));
            }
        }
        // All in one: each further ALTER would make six digits of the others again.
        if !exact.is_empty() {
            statements.push(format!("{EXACT_DEFAULT}{} {}", sql::name(&table.name), exact.join(", ")));
        }
    }
    Ok(statements)
}

impl ApplicationTable {
    /// Whether a dump would write fewer digits than the table has.
    pub fn is_rounded(&self) -> bool {
        self.columns.iter().any(Column::is_float)
    }

    /// Whether its history is told by numbers of transactions, which no other server can take.
    pub fn is_by_transaction(&self) -> bool {
        self.columns.iter().any(|column| column.made_of == ROW_START && column.kind == "bigint")
    }

    /// Every row, as the condition of a dump that asks for none of its own. A DOUBLE is written with all its digits, and is the same
    /// FLOAT when it is read again; everything else is written as the dump always writes it.
    pub fn condition(&self, database: &str) -> String {
        let exact = |column: &Column| {
            let name = sql::name(&column.name);
            if column.is_float() { format!("cast({name} as double)") } else { name }
        };
        let columns = self.columns.iter().map(exact).chain(self.hidden()).collect::<Vec<_>>().join(", ");
        format!("false union all select {columns} from {}.{}", sql::name(database), self.place())
    }

    /// Asks for the number of rows and a sum over the values of each: the order of rows does not matter, nor how they are stored.
    pub fn digest(&self) -> String {
        format!("select count(*), coalesce(sum({}), 0) from {}", self.row_hash(), self.place())
    }

    /// The same with a weaker and much faster hash, which finds what has changed by accident.
    pub fn checksum(&self) -> String {
        format!("select count(*), coalesce(sum(crc32({})), 0) from {}", self.row("crc32"), self.place())
    }

    /// A digest of the first and the last hundred rows by its primary `key`. Without a key, for those that are stored first.
    pub fn sample(&self, key: &[&str]) -> String {
        let end = |direction: &str| {
            let order = Vec::from_iter(
                key.iter().map(|column| format!("{}.{} {direction}", self.place(), sql::name(column))),
            );
            let order = match order.join(", ").as_str() {
                "" => "use index ()".to_owned(),
                order => format!("force index (primary) order by {order}"),
            };
            format!("(select {} hash from {} {order} limit 100)", self.row_hash(), self.place())
        };
        format!(
            "select count(*), coalesce(sum(hash), 0) from ({} union all {}) ends",
            end("asc"),
            end("desc")
        )
    }

    fn row_hash(&self) -> String {
        format!("cast(conv(left(md5({}), 16), 16, 10) as unsigned)", self.row("md5"))
    }

    /// A row as a text, with this `hash` of each value that may hold anything.
    fn row(&self, hash: &str) -> String {
        let stored = self.columns.iter().filter(|column| !column.is_virtual);
        let values = stored.map(|column| column.value(hash)).chain(self.hidden());
        let values: Vec<String> = values.map(|value| format!("ifnull({value}, '-')")).collect();
        format!("concat_ws(' ', {})", values.join(", "))
    }

    /// The table with all its history.
    fn place(&self) -> String {
        let history = if self.versioned { " for system_time all" } else { "" };
        format!("{}{history}", sql::name(&self.name))
    }

    /// Columns that the server does not list: since when and until when a row was current.
    fn hidden(&self) -> impl Iterator<Item = String> + use<> {
        let named = !self.versioned || self.columns.iter().any(|column| column.made_of == ROW_START);
        let hidden: &[&str] = if named { &[] } else { &["row_start", "row_end"] };
        hidden.iter().map(|&name| name.to_owned())
    }
}

impl Column {
    pub fn is_float(&self) -> bool {
        self.kind == "float"
    }

    /// Its value as a text without spaces that no other value has.
    fn value(&self, hash: &str) -> String {
        let name = sql::name(&self.name);
        match self.kind.as_str() {
            // Zero has two signs on disk and one value.
            "float" | "double" => format!("if({name} = 0, 0e0, cast({name} as double))"),
            // An invalid entry of an ENUM reads like an empty one.
            "bit" | "enum" | "set" => format!("{name} + 0"),
            "tinyint" | "smallint" | "mediumint" | "int" | "bigint" | "decimal" | "year" | "date"
            | "time" => name,
            "datetime" | "timestamp" => format!("replace({name}, ' ', 'T')"),
            _ => format!("{hash}(cast({name} as binary))"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn column(name: &str, kind: &str, made_of: &str) -> Column {
        Column { name: name.into(), kind: kind.into(), made_of: made_of.into(), ..Column::default() }
    }

    #[test]
    fn a_dump_is_asked_for_every_digit_and_the_history() {
        let columns = vec![column("id", "int", ""), column("a`b", "float", "")];
        let mut table = ApplicationTable { name: "t".into(), versioned: false, columns };
        assert_eq!(table.condition("d"), "false union all select `id`, cast(`a``b` as double) from `d`.`t`");
        table.versioned = true;
        assert!(
            table.condition("d").ends_with("as double), row_start, row_end from `d`.`t` for system_time all")
        );
        table.columns.push(column("since", "timestamp", ROW_START));
        assert!(table.condition("d").ends_with("`since` from `d`.`t` for system_time all"));
        assert!(table.is_rounded() && !table.is_by_transaction());
    }
}
