//! Keeping later writes on MariaDB and MySQL: their tables, and the database in which a rollback's changes are tried.
//!
//! Only stored programs could run with the administrator's rights, and no table that is written here has a trigger.

pub(super) mod writer;

use super::{
    Found, MariaDb, counters,
    restore::{drop_database, end_own_sessions},
    session::{MariadbSession, lost, texts},
    sql,
    swap::{drop_programs, has_binary_log},
    tablespaces::innodb_name,
    writes::{self, IS_COUNTED, STARTED},
};
use crate::{
    Answer, DatabaseCode,
    acts::Carrier,
    backup::{manifest::BackupVerification, set::BackupSet},
    carry::{Catalog, KeyEnd, Positions, Reader, Relation, Sink, Source, Sql, Writer},
    shared::purpose::Purpose,
};
use async_trait::async_trait;
use lockkeeper_agent::host::Work;
use lockkeeper_core::carry::{
    merge::NULL,
    pairing::{ColumnShape, TableShape},
};
use mysql_async::{Conn, prelude::Queryable as _};
use std::collections::BTreeMap;

/// The history of a system-versioned table cannot be carried, so it gets no engine. The last column is null unless
/// the table's time of its last write can be trusted: its second must be over.
const TABLES: &str = "
    select table_name, if(table_type = 'SYSTEM VERSIONED', '', upper(engine)), data_length,
           if({is_counted} and greatest(create_time, coalesce(update_time, create_time)) < now(), concat_ws(' ', create_time, update_time), null)
    from information_schema.tables where table_schema = {database} and table_type not in ('VIEW', 'SEQUENCE')";

const COLUMNS: &str = "
    select table_name, column_name, concat_ws(' ', column_type, character_set_name) from information_schema.columns
    where table_schema = {database} and coalesce(generation_expression, '') = '' order by ordinal_position";

const KEYS: &str = "
    select table_name, index_name, column_name, nullable from information_schema.statistics
    where table_schema = {database} and non_unique = 0 order by index_name <> 'PRIMARY', index_name, seq_in_index";

const FOREIGN_KEYS: &str = "
    select table_name, constraint_name, column_name, referenced_table_schema, referenced_table_name, referenced_column_name
    from information_schema.key_column_usage where table_schema = {database} and referenced_table_name is not null
    order by ordinal_position";

/// Engines whose rows can be deleted and inserted, and lie nowhere else.
const WRITABLE: [&str; 4] = ["INNODB", "ARIA", "MYISAM", "MEMORY"];

struct Expressions;

/// A value as a text that is its own literal, or as bytes and the beginning of their literal.
enum Value {
    Number(String),
    Time(String),
    Bytes(String, &'static str),
}

fn value(column: &ColumnShape) -> Value {
    let name = sql::name(&column.name);
    match column.kind.split(['(', ' ']).next().unwrap_or_default() {
        // Zero has two signs on disk and one value. A FLOAT is printed with six digits.
        "float" | "double" => Value::Number(format!("if({name} = 0, 0e0, cast({name} as double))")),
        "tinyint" | "smallint" | "mediumint" | "int" | "bigint" | "decimal" | "year" | "bit" => {
            Value::Number(format!("({name} + 0)"))
        }
        "date" | "time" | "datetime" | "timestamp" => Value::Time(name),
        "char" | "varchar" | "tinytext" | "text" | "mediumtext" | "longtext" | "enum" | "set" | "json"
        | "uuid" | "inet4" | "inet6" => Value::Bytes(format!("convert({name} using utf8mb4)"), "_utf8mb4 x"),
        _ => Value::Bytes(format!("cast({name} as binary)"), "x"),
    }
}

impl Sql for Expressions {
    fn name(&self, name: &str) -> String {
        sql::name(name)
    }

    fn hash(&self, columns: &[&ColumnShape]) -> String {
        format!("cast(conv(left(md5({}), 15), 16, 10) as unsigned)", self.hashes(columns))
    }

    /// A number is its own hash, with its high bits folded into the low ones.
    fn key_hash(&self, columns: &[&ColumnShape]) -> String {
        match columns {
            [only]
                if only
                    .kind
                    .split(['(', ' '])
                    .next()
                    .is_some_and(|kind| kind.ends_with("int") && !kind.ends_with("point")) =>
            {
                let number = format!("coalesce({}, -1)", sql::name(&only.name));
                format!("({number} ^ ({number} >> 17) ^ ({number} >> 39))")
            }
            _ => self.hash(columns),
        }
    }

    fn hashes(&self, columns: &[&ColumnShape]) -> String {
        let each = columns.iter().map(|column| match value(column) {
            Value::Number(number) => format!("concat({number})"),
            Value::Time(time) => format!("replace({time}, ' ', 'T')"),
            Value::Bytes(bytes, _) => format!("left(md5({bytes}), 16)"),
        });
        format!(
            "concat_ws(' ', {})",
            Vec::from_iter(each.map(|hash| format!("ifnull({hash}, '{NULL}')"))).join(", ")
        )
    }

    /// One that exceeds `max_allowed_packet` becomes a null, and fails when it is read back.
    fn literal(&self, column: &ColumnShape) -> String {
        let literal = match value(column) {
            Value::Number(number) => number,
            Value::Time(time) => format!("'''', {time}, ''''"),
            Value::Bytes(bytes, prefix) => format!("'{prefix}''', hex({bytes}), ''''"),
        };
        format!("ifnull(concat({literal}), 'null')")
    }

    fn text(&self, literal: &str) -> Option<String> {
        String::from_utf8(hex::decode(literal.split_once("x'")?.1.strip_suffix('\'')?).ok()?).ok()
    }
}

/// Equal texts: the same server, which has not restarted.
async fn server_stamp(session: &MariadbSession) -> Answer<String> {
    session
        .value(
            &session.flavor().system_views(&format!("select concat_ws(' ', @@hostname, @@port, {STARTED})")),
        )
        .await
}

async fn catalog(session: &MariadbSession, database: &str) -> Answer<Catalog> {
    // TRUNCATE leaves no time, but gives the table another id.
    let ids =
        session.flavor().system_views("select name, table_id from information_schema.innodb_sys_tables");
    let ids = BTreeMap::from_iter(session.texts(&ids).await?.into_iter().map(|[name, id]| (name, id)));
    let (remembers, server) = (!writes::memory(session).await?.is_empty(), server_stamp(session).await?);
    let mut tables = BTreeMap::new();
    for [name, engine, bytes, times] in
        session.texts(&sql::about(&TABLES.replace("{is_counted}", IS_COUNTED), database)).await?
    {
        let id = innodb_name(database, &name)
            .and_then(|name| ids.get(&name))
            .filter(|_| remembers && !times.is_empty());
        let mark = id.map(|id| format!("{server} {id} {times}"));
        let shape = TableShape {
            name: name.clone(),
            mark,
            bytes: bytes.parse().unwrap_or(0),
            ..TableShape::default()
        };
        let (from, into) = (sql::name(&name), WRITABLE.contains(&engine.as_str()).then(|| sql::name(&name)));
        tables.insert(
            name,
            Relation { shape, from, into, is_transactional: engine == "INNODB", ..Relation::default() },
        );
    }
    for [table, name, kind] in session.texts(&sql::about(COLUMNS, database)).await? {
        if let Some(table) = tables.get_mut(&table) {
            table.shape.columns.push(ColumnShape { name, id: String::new(), kind });
        }
    }
    let mut keys = session.texts::<4>(&sql::about(KEYS, database)).await?;
    keys.sort_by(|[a, ..], [b, ..]| a.cmp(b));
    for key in keys.chunk_by(|a, b| a[..2] == b[..2]) {
        // No literal equals a FLOAT.
        if let Some(Relation { shape, .. }) = tables.get_mut(&key[0][0])
            && key.iter().all(|[_, _, name, nullable]| {
                nullable != "YES"
                    && shape.column(name).is_some_and(|column| !column.kind.starts_with("float"))
            })
        {
            shape.keys.push(key.iter().map(|[_, _, name, _]| name.clone()).collect());
        }
    }
    let mut references = session.texts::<6>(&sql::about(FOREIGN_KEYS, database)).await?;
    references.sort_by(|a, b| a[..2].cmp(&b[..2]));
    let foreign_keys = references.chunk_by(|a, b| a[..2] == b[..2]).map(|key| {
        let ([child, _, _, schema, parent, _], columns) =
            (&key[0], |at: usize| key.iter().map(|row| row[at].clone()).collect());
        let (table, from) = if schema == database {
            (parent.clone(), sql::name(parent))
        } else {
            (String::new(), format!("{}.{}", sql::name(schema), sql::name(parent)))
        };
        (
            KeyEnd { table: child.clone(), from: sql::name(child), columns: columns(2) },
            KeyEnd { table, from, columns: columns(5) },
        )
    });
    let mut foreign_keys = Vec::from_iter(foreign_keys);
    foreign_keys.retain(|(_, parent)| parent.table.is_empty() || tables.contains_key(&parent.table));
    Ok(Catalog { tables, foreign_keys, sql: &Expressions })
}

struct TableReader(Conn);

#[async_trait]
impl Reader for TableReader {
    async fn each_row(
        &mut self,
        _table: &Relation,
        query: &str,
        _columns: usize,
        sink: Sink<'_>,
    ) -> Answer<()> {
        let mut rows = self.0.query_iter(query).await.map_err(lost)?;
        while let Some(row) = rows.next().await.map_err(lost)? {
            sink(texts(row).into_iter().map(Option::unwrap_or_default).collect())?;
        }
        Ok(())
    }
}

#[async_trait]
impl Carrier<Found> for MariaDb {
    async fn read_tables(&self, found: &Found, database: &str) -> Answer<Source> {
        let session = self.inside(found, database, Purpose::ReadAll).await?;
        // The sums of a table's buckets fit into memory then.
        session
            .run("set session tmp_table_size = 64 << 20, max_heap_table_size = 64 << 20, sql_big_selects = 1")
            .await?;
        session.run("set session transaction isolation level repeatable read").await?;
        session.run("start transaction with consistent snapshot").await?;
        let catalog = catalog(&session, database).await?;
        Ok(Source { catalog, reader: Box::new(TableReader(session.into_connection()?)) })
    }

    async fn write_tables(&self, found: &Found, database: &str) -> Answer<Box<dyn Writer>> {
        let session = self.inside(found, database, Purpose::Restore).await?;
        // With a binary log these tables never become the live ones.
        if session.can_skip_log().await? {
            session.run("set session sql_log_bin = 0").await?;
        }
        Ok(Box::new(writer::TableWriter::begin(session).await?))
    }

    fn preview_name(&self, found: &Found, set: &BackupSet) -> String {
        self.scratch_name(
            &found.server.session,
            &self.database_for("preview", set.manifest.token),
            &set.manifest.cluster,
        )
    }

    async fn restore_preview(&self, found: &Found, set: &BackupSet, proof: BackupVerification) -> Answer<()> {
        let (session, name) = (&found.server.session, self.preview_name(found, set));
        if set.manifest.copy().is_some() && has_binary_log(session).await? {
            return Err(DatabaseCode::BackupDiffers
                .refuse("readers of the binary log would not get the copy's tables"));
        }
        self.restore_aside(found, (set, &proof), &name).await?;
        let inside = self.inside(found, &name, Purpose::Restore).await?;
        if inside.can_skip_log().await? {
            inside.run("set session sql_log_bin = 0").await?;
        }
        drop_programs(&inside, &name).await?;
        super::definers::forget(session, &name).await
    }

    async fn preview_stamp(&self, found: &Found, name: &str) -> Answer<String> {
        let exists = "select count(*) from information_schema.schemata where schema_name = {database}";
        match found.server.session.value(&sql::about(exists, name)).await?.as_str() {
            "0" => Ok(String::new()),
            _ => server_stamp(&found.server.session).await,
        }
    }

    async fn drop_preview(&self, found: &Found, name: &str) -> Answer<()> {
        if self.preview_stamp(found, name).await?.is_empty() {
            return Ok(());
        }
        end_own_sessions(&found.server.session, name).await?;
        drop_database(&found.server.session, name).await
    }

    async fn restores_in_place(&self, found: &Found) -> Answer<bool> {
        has_binary_log(&found.server.session).await
    }

    async fn finish_swap(&self, work: &Work, found: &Found) -> Answer<()> {
        self.finish_move(work, found).await
    }

    async fn positions(&self, found: &Found) -> Answer<Positions> {
        counters::reached(&self.inside(found, &self.spec.name, Purpose::Restore).await?).await
    }
}
