//! Where sequences stand. PostgreSQL logs them ahead of their use, so on a promoted standby they stand further on.

use super::session::PostgresSession;
use crate::{Answer, carry::Positions};

/// Those that only ever move one way. An unlogged one starts anew on a standby, as its table does.
const ONE_WAY: &str = "
    with one_way as (
        select format('%I.%I', s.schemaname, s.sequencename) as name, s.last_value, s.increment_by
        from pg_sequences s join pg_namespace n on n.nspname = s.schemaname
        join pg_class c on c.relnamespace = n.oid and c.relname = s.sequencename
        where c.relpersistence = 'p' and not s.cycle)";

/// The positions of those that were used, as JSON.
pub(super) async fn positions(session: &PostgresSession) -> Answer<String> {
    let query = "select coalesce(jsonb_object_agg(name, last_value), '{}')::text from one_way where last_value is not null";
    session.value(&format!("{ONE_WAY} {query}"), &[]).await
}

/// Those that stand before their earlier [`positions`], and would hand a value out twice.
pub(super) async fn behind(session: &PostgresSession, positions: &str) -> Answer<Vec<String>> {
    let query = "select key from jsonb_each_text($1::text::jsonb) left join one_way on name = key
        where ((last_value - value::numeric) * increment_by >= 0) is not true order by 1";
    session.column(&format!("{ONE_WAY} {query}"), &[&positions]).await
}

/// Those that do not cycle, each under its own name and that of the column which owns it. A migration may rename either.
const NAMED: &str = "
    with named as (
        select c.oid, s.*, name from pg_sequences s join pg_namespace n on n.nspname = s.schemaname
        join pg_class c on c.relnamespace = n.oid and c.relname = s.sequencename,
        lateral (select c.oid::regclass::text union all
                 select format('%s (%I)', d.refobjid::regclass, a.attname) from pg_depend d
                 join pg_attribute a on a.attrelid = d.refobjid and a.attnum = d.refobjsubid
                 where d.classid = 'pg_class'::regclass and d.objid = c.oid and d.deptype in ('a', 'i')) names (name)
        where c.relpersistence <> 't' and not s.cycle)";

/// The last value that each has handed out.
pub(super) async fn reached(session: &PostgresSession) -> Answer<Positions> {
    let query = format!("{NAMED} select name, last_value::text from named where last_value is not null");
    Ok(session.texts(&query).await?.into_iter().map(|[name, value]| (name, value)).collect())
}

/// The statements that move sequences up to these positions, as far as their types allow. Files and other systems remember the numbers.
pub(super) async fn advancing(session: &PostgresSession, positions: &[Positions]) -> Answer<Vec<String>> {
    let query = "select distinct on (oid) format('select setval(%s, %s)', oid, value)
        from jsonb_array_elements($1::text::jsonb) attempt (positions), jsonb_each_text(positions) reached (name, digits)
        join named using (name), lateral (select digits::numeric) number (value)
        where value between min_value and max_value and has_sequence_privilege(oid, 'update')
          and (value - coalesce(last_value, start_value::numeric - increment_by)) * increment_by > 0
        order by oid, value * increment_by desc";
    session.column(&format!("{NAMED} {query}"), &[&serde_json::json!(positions).to_string()]).await
}
