//! What a database's rows are, as digests that do not depend on their order.
//!
//! Each row's text is hashed twice with 64 bits and summed: equal sums of equal counts mean equal rows, but for a
//! chance of one in 2^100. It is no protection against somebody who wants a collision; the set's BLAKE3 is.

use super::{
    confined::{CATALOG, Confined, READER, Reader},
    session::PostgresSession,
    sql,
};
use crate::{Answer, DatabaseCode, backup::compare::Rows, trial::throttle::Rate};

/// Tables with rows of the application: also partitions and unlogged ones, but not those of extensions. A child of another
/// table may have its columns in another order once it is restored; its columns are named, sorted.
const TABLES: &str = "
    select n.nspname::text, c.relname::text, case when not c.relispartition
               and exists (select from pg_inherits i where i.inhrelid = c.oid)
           then (select string_agg(format('lk_row.%I', a.attname), ',' order by a.attname) from pg_attribute a
                 where a.attrelid = c.oid and a.attnum > 0 and not a.attisdropped) end, {reader}
    from pg_class c join pg_namespace n on n.oid = c.relnamespace
    where c.relkind = 'r' and c.relpersistence <> 't' and n.nspname !~ '^pg_' and n.nspname <> 'information_schema'
      and not exists (select from pg_depend e where e.classid = 'pg_class'::regclass and e.objid = c.oid
                      and e.deptype = 'e')
    order by 1, 2";

/// Before a table is read the server looks at its indexes. A function of theirs may name others without their schema, and must find
/// them.
pub(super) const ANYWHERE: &str = "
    select 'pg_catalog, ' || string_agg(quote_ident(nspname), ', ' order by nspname)
    from pg_namespace where nspname !~ '^pg_' and nspname <> 'information_schema'";

/// Whether the login may read the pages of large objects where they are kept; only superusers usually may.
const MAY_READ_PAGES: &str = "select has_table_privilege('pg_catalog.pg_largeobject', 'select')::text";

/// Large objects, page by page.
const LARGE_OBJECTS: &str = "
    select count(*)::text || ' pages, '
        || coalesce(sum(hashtextextended(loid || ':' || pageno || ':' || encode(data, 'hex'), 0)::numeric), 0)
    from pg_largeobject";

/// The same of whoever may read the objects alone: opened for reading (0x40000), measured from the end (2), closed, and
/// read in pages of the size they are kept in.
const LARGE_OBJECTS_ONE_BY_ONE: &str = "
    select count(*)::text || ' pages, '
        || coalesce(sum(hashtextextended(o.oid || ':' || p.page || ':'
               || encode(lo_get(o.oid, p.page * o.size, o.size), 'hex'), 0)::numeric), 0)
    from (select m.oid, current_setting('block_size')::integer / 4 as size,
                 (select t.bytes from (select f.fd, lo_lseek64(f.fd, 0, 2) as bytes
                                       from (select lo_open(m.oid, 262144) as fd offset 0) f offset 0) t
                  where lo_close(t.fd) = 0) as bytes
          from pg_largeobject_metadata m offset 0) o,
         generate_series(0, (o.bytes + o.size - 1) / o.size - 1) p (page)";

/// The rows of a database, twice told.
#[derive(Debug)]
pub struct Digests {
    /// As every build reads them: proofs hold their hash.
    pub first: Rows,
    /// As a copy must have them too.
    pub compared: Rows,
}

/// Reads every row, in one snapshot.
pub async fn read(session: &PostgresSession) -> Answer<Digests> {
    read_at(session, None, None).await
}

/// The same as of the moment that another session exported, if one is given, and no faster than a rate.
pub(super) async fn read_at(
    session: &PostgresSession,
    moment: Option<&str>,
    rate: Option<Rate>,
) -> Answer<Digests> {
    let slowly = rate.map(|rate| format!(" where {}", slowed(rate, "lk_row.*"))).unwrap_or_default();
    let confined = Confined::begin(session, moment).await?;
    let (mut first, mut compared) = (Vec::new(), Vec::new());
    for table in session.rows(&TABLES.replace("{reader}", READER), &[]).await? {
        let [Some(schema), Some(table), columns, Some(role), Some(has_access)] = table.as_slice() else {
            return Err(DatabaseCode::QueryShape.refuse("the catalog has an unexpected format"));
        };
        let relation = format!("{}.{}", sql::name(schema), sql::name(table));
        let sums = |row: &str| {
            format!(
                "count(*)::text || ' rows, ' || coalesce(sum(hashtextextended({row}, 0)::numeric), 0) || ' '
                     || coalesce(sum(hashtextextended({row}, 1)::numeric), 0)"
            )
        };
        let whole = sums("(lk_row.*)::text");
        let named = columns.as_ref().map(|columns| sums(&format!("row({columns})::text")));
        let query = match &named {
            None => format!("select {whole} as whole from only {relation} lk_row{slowly}"),
            Some(named) => {
                format!("select {whole} as whole, {named} as named from only {relation} lk_row{slowly}")
            }
        };
        let values = of_tables(session, &confined, Reader::of_table(role, has_access), &query).await?;
        if let (Some(whole), Some(last)) = (values.first(), values.last()) {
            first.push((relation.clone(), whole.clone()));
            compared.push((relation, last.clone()));
        }
    }
    let objects = ("large objects".to_owned(), large_objects(session).await?);
    confined.end().await?;
    first.push(objects.clone());
    compared.push(objects);
    Ok(Digests { first: Rows::new(first), compared: Rows::new(compared) })
}

/// The digest of all large objects.
pub(super) async fn large_objects(session: &PostgresSession) -> Answer<String> {
    let may_read = session.value(MAY_READ_PAGES, &[]).await? == "true";
    session.value(if may_read { LARGE_OBJECTS } else { LARGE_OBJECTS_ONE_BY_ONE }, &[]).await
}

/// The one row of a query that reads the application's tables.
pub(super) async fn of_tables(
    session: &PostgresSession,
    confined: &Confined<'_>,
    reader: Reader<'_>,
    query: &str,
) -> Answer<Vec<String>> {
    match confined.row(reader, CATALOG, query).await {
        Err(refusal) if refusal.code == DatabaseCode::Statement => {
            confined.row(reader, &session.value(ANYWHERE, &[]).await?, query).await
        }
        values => values,
    }
}

/// How long a reading sleeps at once, in milliseconds.
const NAP_MS: u64 = 5;

/// A condition that every `row` meets, at this rate. A statement has no memory, so dice say when it sleeps: the larger a row,
/// the likelier. Dice also keep the server from reading the table by several processes.
fn slowed(Rate(rate): Rate, row: &str) -> String {
    let (size, between) = (format!("pg_column_size({row})"), rate * NAP_MS / 1000);
    format!(
        "case when random() * {between} < {size} \
         then pg_sleep(greatest({size}, {between})::float8 / {rate})::text is not null else true end"
    )
}
