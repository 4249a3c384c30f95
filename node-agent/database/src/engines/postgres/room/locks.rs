//! Room in the server's lock table. While it is full, the statements of all clients fail.

use crate::{Answer, DatabaseCode, engines::postgres::session::PostgresSession, trial::disks::numbers};

/// The tables and views of the session's database, its sequences, and the two factors of the lock table's size.
const COUNTS: &str = "
    select count(*) filter (where relkind in ('r', 'p', 'v', 'm'))::text, count(*) filter (where relkind = 'S')::text,
           current_setting('max_locks_per_transaction'),
           (select sum(setting::bigint)::text from pg_settings where name in
               ('max_connections', 'max_prepared_transactions', 'autovacuum_max_workers', 'max_worker_processes', 'max_wal_senders'))
    from pg_class where relpersistence <> 't' and oid >= 16384";

/// Refuses if a backup of the `live` database needs more locks than the server has. A dump locks every table, view and sequence at
/// once; a comparison locks the sequences of both databases.
pub async fn enough(live: &PostgresSession, dumps: bool) -> Answer<()> {
    let [tables, sequences, each, sessions] = numbers(live.texts::<4>(COUNTS).await?.into_iter().flatten())?;
    let (needed, size) = (sequences + sequences.max(if dumps { tables } else { 0 }), each * sessions);
    if needed <= size {
        return Ok(());
    }
    Err(DatabaseCode::Unsupported.refuse(format!(
        "a backup of {tables} tables and views and {sequences} sequences takes {needed} locks, but the lock table of {} holds {size}. \
         Set max_locks_per_transaction = {}, on standbys first, and restart the server",
        live.instance,
        each + needed.div_ceil(sessions.max(1))
    )))
}
