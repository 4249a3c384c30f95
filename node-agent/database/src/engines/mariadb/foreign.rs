//! Tables of other tools. Locks by GET_LOCK are left out: the server tells who holds one only to those who know its name.

use super::{Maria, sql};
use crate::{advisory::Tables, shared::foreign::ROWS};

impl Tables for Maria {
    const TABLES: &'static str = "
    select table_name, coalesce(date_format(create_time, '%Y-%m-%dT%H:%i:%sZ'), '') from information_schema.tables
    where table_schema = database() and table_type = 'BASE TABLE' and lower(table_name) in ";
    const ALTERS: &'static str = "
    select id from information_schema.processlist where id <> connection_id()
        and info regexp '^[[:space:]]*(alter|create|drop|rename|truncate)[[:space:]]'";
    const QUOTES: &'static str = "SET SESSION sql_mode = CONCAT(@@sql_mode, ',ANSI_QUOTES');";

    fn columns(table: &str) -> String {
        format!(
            "select column_name, data_type from information_schema.columns where table_schema = database() \
             and table_name = {} order by ordinal_position",
            sql::literal(table)
        )
    }

    /// A bit is told as a byte, unless it is counted with.
    fn cell(column: &str, kind: &str) -> String {
        match kind {
            "bit" => format!("{} + 0", sql::name(column)),
            _ => sql::name(column),
        }
    }

    fn first(cells: &str, table: &str) -> String {
        format!("select {cells} from {} limit {ROWS}", sql::name(table))
    }
}
