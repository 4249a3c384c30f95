//! The tables of a copy, with their numbers of rows and the server's counts of written ones.

use crate::{
    Answer,
    engines::postgres::{
        catalog::{USER_SCHEMA, own},
        confined::{Confined, READER, Reader},
        digest,
        session::PostgresSession,
    },
    trial::{add_rows, disks::numbers, outline},
};
use lockkeeper_core::plan::trial::Outline;
use std::time::Duration;

const PARTS: &str = "
with t as (select relid, concat(nullif(schemaname, 'public') || '.', relname) as name from pg_stat_user_tables)
select t.name, 'column', a.attname::text, concat(format_type(a.atttypid, a.atttypmod), case when a.attnotnull then ' not null' end,
                                                 ' default ' || pg_get_expr(d.adbin, d.adrelid))
from t join pg_attribute a on a.attrelid = t.relid and a.attnum > 0 and not a.attisdropped
     left join pg_attrdef d on d.adrelid = a.attrelid and d.adnum = a.attnum
union all
select t.name, 'index', c.relname::text, concat(case when i.indisunique then 'unique ' end, substring(pg_get_indexdef(c.oid) from ' USING (.*)'))
from t join pg_index i on i.indrelid = t.relid join pg_class c on c.oid = i.indexrelid";

const ROWS: &str = "
select concat(nullif(schemaname, 'public') || '.', relname), n_tup_ins::text, n_tup_upd::text, n_tup_del::text from pg_stat_user_tables";

/// A session reports its counts when it ends, and before version 15 the server may show them half a second later.
const COUNTED_AFTER: Duration = Duration::from_millis(600);

pub(super) async fn read(copy: &PostgresSession) -> Answer<Outline> {
    let mut tables = outline(copy.texts(PARTS).await?);
    tokio::time::sleep(COUNTED_AFTER).await;
    for [table, counts @ ..] in copy.texts::<4>(ROWS).await? {
        tables.entry(table).or_default().rows = counts.map(|count| count.parse().unwrap_or(0));
    }
    count_rows(copy, &mut tables).await?;
    Ok(tables)
}

/// TRUNCATE counts no row, but gives the table another file.
const MARKS: &str = "
select concat(nullif(schemaname, 'public') || '.', relname), concat_ws(' ', n_tup_ins + n_tup_upd + n_tup_del, pg_relation_filenode(relid))
from pg_stat_user_tables where schemaname !~ '^pg_'";

pub(super) async fn write_marks(
    copy: &PostgresSession,
) -> Answer<std::collections::BTreeMap<String, String>> {
    tokio::time::sleep(COUNTED_AFTER).await;
    Ok(copy.texts::<2>(MARKS).await?.into_iter().map(Into::into).collect())
}

/// The catalogs of a database that its owner can change. Each change gives a row another transaction id.
const CATALOGS: [&str; 20] = [
    "attribute",
    "cast",
    "class",
    "collation",
    "constraint",
    "default_acl",
    "depend",
    "description",
    "enum",
    "extension",
    "largeobject_metadata",
    "namespace",
    "policy",
    "proc",
    "publication",
    "rewrite",
    "sequence",
    "trigger",
    "ts_config_map",
    "type",
];

pub(super) async fn other_marks(copy: &PostgresSession) -> Answer<String> {
    let catalogs = CATALOGS
        .map(|name| format!("(select concat(count(*), ':', sum(xmin::text::bigint)) from pg_{name})"));
    let large_objects = "pg_stat_get_tuples_inserted('pg_largeobject'::regclass) + pg_stat_get_tuples_updated('pg_largeobject'::regclass)";
    let query = format!(
        "select concat_ws(' ', {}, (select sum(last_value) from pg_sequences), {large_objects})",
        catalogs.join(", ")
    );
    copy.value(&query, &[]).await
}

/// Name, id, topmost parent, quoted name and reader of each table, sorted by reader.
fn counted_tables() -> String {
    format!(
        "with recursive tree (relid, root) as (
             select c.oid, concat(nullif(n.nspname, 'public') || '.', c.relname) from pg_class c
             join pg_namespace n on n.oid = c.relnamespace
             where c.relkind in ('r', 'p') and not exists (select from pg_inherits where inhrelid = c.oid)
             union all select inhrelid, root from tree join pg_inherits on inhparent = relid
             where inhseqno = (select min(o.inhseqno) from pg_inherits o where o.inhrelid = pg_inherits.inhrelid))
         select concat(nullif(n.nspname, 'public') || '.', c.relname), c.oid::text, root, format('%I.%I', n.nspname, c.relname), {READER}
         from tree join pg_class c on c.oid = relid join pg_namespace n on n.oid = c.relnamespace
         where c.relkind in ('r', 'p') and {USER_SCHEMA} and {} order by 5, 6",
        own("pg_class", "c.oid")
    )
}

async fn count_rows(copy: &PostgresSession, tables: &mut Outline) -> Answer<()> {
    /// Tables that one statement locks.
    const AT_ONCE: usize = 50;
    let all = copy.texts::<6>(&counted_tables()).await?;
    let confined = Confined::begin(copy, None).await?;
    for some in all.chunk_by(|a, b| a[4..] == b[4..]).flat_map(|alike| alike.chunks(AT_ONCE)) {
        let Some([.., role, has_access]) = some.first() else { continue };
        let counts =
            some.iter().map(|[_, id, _, table, ..]| format!("(select count(*) from only {table}) as t{id}"));
        let query = format!("select {}", counts.collect::<Vec<_>>().join(", "));
        let counts = digest::of_tables(copy, &confined, Reader::of_table(role, has_access), &query).await?;
        for ([name, id, root, ..], count) in some.iter().zip(counts) {
            let [id, count] = numbers([id.clone(), count])?;
            tables.entry(name.clone()).or_default().id = Some(id);
            add_rows(tables, root, name, count);
        }
    }
    confined.end().await
}
