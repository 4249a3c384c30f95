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

/// Those that do not cycle, each under its own name and those of the columns that own or use it. A migration may change either.
const NAMED: &str = "
    with users (sequence, relation, number) as (
        select objid, refobjid, refobjsubid from pg_depend where classid = 'pg_class'::regclass and deptype in ('a', 'i')
        union select d.refobjid, f.adrelid, f.adnum from pg_depend d join pg_attrdef f on f.oid = d.objid
        where d.classid = 'pg_attrdef'::regclass and d.refclassid = 'pg_class'::regclass),
    names (oid, name) as (
        select oid, oid::regclass::text from pg_class where relkind = 'S'
        union all select sequence, format('%s (%I)', relation::regclass, attname) from users
        join pg_attribute on attrelid = relation and attnum = number),
    named as materialized (
        select c.oid, s.*, name, coalesce(last_value, start_value::numeric - increment_by) as last
        from pg_sequences s join pg_namespace n on n.nspname = s.schemaname
        join pg_class c on c.relnamespace = n.oid and c.relname = s.sequencename join names on names.oid = c.oid
        where c.relpersistence <> 't' and not s.cycle)";

/// One that the live database has under none of its names may have been renamed or replaced by any new one. A new one that has
/// passed 2^30 is followed only from there on, because the old column may be an integer.
const ADVANCING: &str = ",
    reached as (select name, digits::numeric as value
                from jsonb_array_elements($1::text::jsonb) attempt (positions), jsonb_each_text(positions) each (name, digits)),
    matched as (select named.*, value from named join reached using (name))
    select distinct on (oid) format('select setval(%s, %s)', oid, value) from (
        table matched union all
        select named.*, value from named, (select value from reached where name not in (select name from named)) new
        where oid not in (select oid from matched) and increment_by > 0 and (value < 2^30 or last >= 2^30)) wanted
    where value between min_value and max_value and has_sequence_privilege(oid, 'update') and (value - last) * increment_by > 0
    order by oid, value * increment_by desc";

/// The last value that each has handed out, or the one before its first.
pub(super) async fn reached(session: &PostgresSession) -> Answer<Positions> {
    let rows = session.texts(&format!("{NAMED} select name, last::text from named")).await?;
    Ok(rows.into_iter().map(|[name, value]| (name, value)).collect())
}

/// The statements that move sequences up to these positions, as far as their types allow. Files and other systems remember the numbers.
pub(super) async fn advancing(session: &PostgresSession, positions: &[Positions]) -> Answer<Vec<String>> {
    session.column(&format!("{NAMED}{ADVANCING}"), &[&serde_json::json!(positions).to_string()]).await
}
