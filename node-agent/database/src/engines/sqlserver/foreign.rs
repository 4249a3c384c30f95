//! Tables of other tools. Locks by `sp_getapplock` are left out: which tool takes which one is not known.

use super::{MsSql, sql};
use crate::{advisory::Tables, shared::foreign::ROWS};

/// Columns with their types.
const COLUMNS: &str = "
    select c.name, type_name(c.system_type_id) from sys.columns c where c.object_id = object_id({table}) order by c.column_id";

impl Tables for MsSql {
    const TABLES: &'static str = "
    select name, convert(nvarchar(30), dateadd(minute, datediff(minute, getdate(), getutcdate()), create_date), 126) + N'Z'
    from sys.tables where lower(name) in ";
    const ALTERS: &'static str = "
    select convert(nvarchar(10), session_id) from sys.dm_exec_requests where session_id <> @@spid
        and (command like N'ALTER %' or command like N'CREATE %' or command like N'DROP %' or command like N'TRUNCATE %')";
    /// `sqlcmd` reads what stands in double quotes as texts.
    const QUOTES: &'static str = "SET QUOTED_IDENTIFIER ON;";

    fn columns(table: &str) -> String {
        COLUMNS.replace("{table}", &sql::literal(&sql::name(table)))
    }

    /// Everything is asked for as a text; dates in the form that is sorted as it reads.
    fn cell(column: &str, kind: &str) -> String {
        let style = if kind.starts_with("date") { ", 126" } else { "" };
        format!("convert(nvarchar(max), {}{style})", sql::name(column))
    }

    fn first(cells: &str, table: &str) -> String {
        format!("select top {ROWS} {cells} from {}", sql::name(table))
    }
}
