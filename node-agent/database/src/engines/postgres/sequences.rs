//! Where sequences stand. PostgreSQL logs them ahead of their use, so on a promoted standby they stand further on.

use super::session::PostgresSession;
use crate::Answer;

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
