//! Whether anything was written in a database since an earlier reading.
//!
//! The server counts for each index how many statements wrote it. The counters begin anew with the server, which reads as a write,
//! as does a statement that changed no row: the error is on the safe side. What leaves no count, such as TRUNCATE, shows in the
//! number of rows, and what changes objects in their dates.

use super::{session::SqlServerSession, sql};
use crate::{Answer, advisory::CounterScope};

/// The application's tables with what changes when they are written. An index that was only read is none of them.
const ROWS: &str = "
    select N'index ' + convert(nvarchar(20), u.object_id) + N'.' + convert(nvarchar(20), u.index_id)
           + N' ' + convert(nvarchar(20), u.user_updates)
    from sys.dm_db_index_usage_stats u join {database}.sys.objects o on o.object_id = u.object_id
    where u.database_id = db_id({literal}) and u.user_updates > 0 and o.is_ms_shipped = 0{without}
    union all select N'rows ' + convert(nvarchar(20), p.object_id) + N' ' + convert(nvarchar(20), sum(p.rows))
    from {database}.sys.partitions p join {database}.sys.objects o on o.object_id = p.object_id
    where p.index_id in (0, 1) and o.is_ms_shipped = 0{without} group by p.object_id";

/// Creating a publication changes these dates, and no row.
const OBJECTS: &str = "
    union all select N'object ' + convert(nvarchar(20), object_id) + N' ' + convert(nvarchar(30), modify_date, 126)
    from {database}.sys.objects where is_ms_shipped = 0";

/// When the server was started: it begins to count anew then, and a first write that was counted before reads as none.
pub const MEMORY: &str =
    "select N'since ' + convert(nvarchar(30), sqlserver_start_time, 126) from sys.dm_os_sys_info";

/// Equal texts: nothing was written in between.
pub async fn counter(session: &SqlServerSession, database: &str, scope: CounterScope<'_>) -> Answer<String> {
    let (objects, exempt) = match scope {
        CounterScope::Everything => (OBJECTS, [].as_slice()),
        CounterScope::Rows(exempt) => ("", exempt),
    };
    let (name, literal) = (sql::name(database), sql::literal(database));
    // A table is named with or without its schema.
    let whole =
        format!("object_schema_name(o.object_id, db_id({literal})) + N'.' + o.name collate database_default");
    let without: String = exempt
        .iter()
        .map(|table| format!(" and o.name <> {0} and {whole} <> {0}", sql::literal(table)))
        .collect();
    let filled = |part: &str| part.replace("{database}", &name).replace("{literal}", &literal);
    let rows = Vec::from_iter(ROWS.split("{without}").map(filled)).join(&without);
    let lines = session.column(&format!("{rows}{} order by 1", filled(objects))).await?;
    let digest = blake3::hash(lines.join("\n").as_bytes()).to_hex();
    Ok(format!("{} counters in state {}", lines.len(), &digest[..24]))
}
