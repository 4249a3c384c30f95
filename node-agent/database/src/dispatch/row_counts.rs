//! Counts the first rows of a database's larger tables, with the application's rights.

use crate::{
    DatabaseAdapter,
    engines::{mariadb, postgres},
};
use lockkeeper_agent::host::Failure;
use lockkeeper_core::{
    cluster::Engine,
    rollout::kept_rows::{COMPARED_FROM, COUNTED_MAX, RowCounts},
};

/// Only so many of the largest tables are counted.
const TABLES_MAX: usize = 200;

/// Schema, name and size of each table that shows the application all its rows. A partition is counted with its table, and the rows
/// of an extension are its own business.
const POSTGRES: &str = "
    select coalesce(pg_catalog.json_agg(pg_catalog.json_build_array(n.nspname, c.relname, case when c.relkind = 'p' then 1 << 30
        else greatest(c.reltuples::bigint, pg_catalog.pg_stat_get_live_tuples(c.oid), pg_catalog.pg_relation_size(c.oid) / 80) end)), '[]')::text
    from pg_catalog.pg_class c join pg_catalog.pg_namespace n on n.oid = c.relnamespace
    where c.relkind in ('r', 'p') and c.relpersistence <> 't' and not c.relrowsecurity
      and n.nspname !~ '^pg_' and n.nspname <> 'information_schema'
      and pg_catalog.has_schema_privilege(n.oid, 'usage') and pg_catalog.has_table_privilege(c.oid, 'select')
      and not exists (select from pg_catalog.pg_inherits where inhrelid = c.oid)
      and not exists (select from pg_catalog.pg_depend d
                      where d.classid = 'pg_catalog.pg_class'::regclass and d.objid = c.oid and d.deptype = 'e')";

/// The same. MariaDB cuts a longer answer than `group_concat_max_len`.
const MARIADB: &str = "
    select coalesce(json_arrayagg(json_array('', table_name, coalesce(table_rows, 0))), '[]') from information_schema.tables
    where table_schema = database() and table_type in ('BASE TABLE', 'SYSTEM VERSIONED')";

/// Counts the tables that seem to have enough rows to be compared, or with an `earlier` count, those of it that still exist.
pub async fn count(
    database: &dyn DatabaseAdapter,
    engine: Engine,
    earlier: Option<&RowCounts>,
) -> Result<RowCounts, Failure> {
    let is_postgres = engine == Engine::Postgres;
    let mut tables: Vec<(String, String, u64)> =
        parsed(&database.query_value(if is_postgres { POSTGRES } else { MARIADB }).await?)?;
    tables.sort_by_key(|(.., estimate)| std::cmp::Reverse(*estimate));
    let wanted = tables.iter().filter_map(|(schema, table, estimate)| {
        let name = if ["", "public"].contains(&schema.as_str()) {
            table.clone()
        } else {
            format!("{schema}.{table}")
        };
        let quoted = if is_postgres {
            format!("{}.{}", postgres::sql::name(schema), postgres::sql::name(table))
        } else {
            mariadb::sql::name(table)
        };
        let count = format!("(select count(*) from (select 1 from {quoted} limit {COUNTED_MAX}) first_rows)");
        earlier
            .map_or(2 * estimate >= COMPARED_FROM, |earlier| earlier.contains_key(&name))
            .then_some((name, count))
    });
    let (names, counts): (Vec<String>, Vec<String>) = wanted.take(TABLES_MAX).unzip();
    if names.is_empty() {
        return Ok(RowCounts::new());
    }
    let counts = counts.join(", ");
    let query = if is_postgres {
        format!("select pg_catalog.to_json(array[{counts}])::text")
    } else {
        format!("select json_array({counts})")
    };
    Ok(names.into_iter().zip(parsed::<Vec<u64>>(&database.query_value(&query).await?)?).collect())
}

fn parsed<T: serde::de::DeserializeOwned>(answer: &str) -> Result<T, Failure> {
    serde_json::from_slice(answer.as_bytes()).map_err(|error| {
        crate::DatabaseCode::QueryShape
            .refuse(format!("the rows of the tables cannot be counted: {error}"))
            .into()
    })
}
