//! The tables of a copy, with the server's counts of written rows.

use crate::{Answer, postgres::session::Session, trial::outline};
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

pub(super) async fn read(copy: &Session) -> Answer<Outline> {
    let mut tables = outline(copy.texts(PARTS).await?);
    tokio::time::sleep(COUNTED_AFTER).await;
    for [table, counts @ ..] in copy.texts::<4>(ROWS).await? {
        tables.entry(table).or_default().rows = counts.map(|count| count.parse().unwrap_or(0));
    }
    Ok(tables)
}
