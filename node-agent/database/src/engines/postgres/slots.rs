//! Logical replication slots: they belong to one database, follow it when it gets another name, and hold the server's log
//! back until their reader comes. No dump holds them. A subscription is the reader of such a slot on another server.

use super::{session::PostgresSession, sql};
use crate::Answer;

/// Logical slots of the databases `$1`: name, plugin, database, and how much of the log each holds.
const SLOTS: &str = "
    select s.slot_name::text, s.plugin::text, s.database::text,
           pg_size_pretty(greatest(pg_wal_lsn_diff(pg_current_wal_insert_lsn(), s.restart_lsn), 0))
    from pg_replication_slots s
    where s.slot_type = 'logical' and not s.temporary and s.database::text = any ($1) order by 3, 1";

/// Subscriptions of the databases `$1`, which read the log of another server: name, database, and the slot there.
const SUBSCRIPTIONS: &str = "
    select quote_ident(s.subname), d.datname::text, s.subslotname::text
    from pg_subscription s join pg_database d on d.oid = s.subdbid where d.datname::text = any ($1) order by 2, 1";

/// What a restore of the database would do to its slots; nothing when it has none.
pub(super) async fn told(session: &PostgresSession, database: &str) -> Answer<Option<String>> {
    let names: Vec<String> = session
        .rows(SLOTS, &[&vec![database]])
        .await?
        .iter()
        .map(|row| row.iter().take(2).flatten().map(String::as_str).collect::<Vec<_>>().join(" of "))
        .collect();
    Ok((!names.is_empty()).then(|| {
        format!(
            "{}: a restore would leave them with the failed database, and their consumers would have to \
             resynchronise",
            names.join(", ")
        )
    }))
}

/// For the closing text: the slots that stayed with these failed databases.
pub(super) async fn not_restored(session: &PostgresSession, failed: &[String]) -> Answer<Vec<String>> {
    let told = |row: &Vec<Option<String>>| match row.as_slice() {
        [Some(slot), _, Some(database), _] => Some(format!(
            "replication slot {slot} stayed with {database}, gets no changes and retains WAL until you drop and recreate it"
        )),
        _ => None,
    };
    Ok(session.rows(SLOTS, &[&failed]).await?.iter().filter_map(told).collect())
}

/// After a restore: slots and subscriptions that stayed with the failed databases, and what is to be done with each.
pub(super) async fn left_behind(session: &PostgresSession, live: &str, kept: &[String]) -> Answer<String> {
    let mut text = String::new();
    for row in session.rows(SLOTS, &[&kept]).await? {
        let [Some(slot), Some(plugin), Some(database), held] = row.as_slice() else { continue };
        let (name, plugin) = (sql::literal(slot), sql::literal(plugin));
        text.push_str(&format!(
            "; replication slot {slot} stayed with {database} and holds {} of WAL, more with every \
             write: drop it (select pg_drop_replication_slot({name})), recreate it in {live} (select \
             pg_create_logical_replication_slot({name}, {plugin})), and resynchronise its consumer",
            held.as_deref().unwrap_or("some")
        ));
    }
    for row in session.rows(SUBSCRIPTIONS, &[&kept]).await? {
        let [Some(name), Some(database), slot] = row.as_slice() else { continue };
        let aside = sql::name(database);
        if let Some(slot) = slot {
            text.push_str(&format!(
                "; subscription {name} stayed with {database}, and its publisher retains WAL for it: \
                 drop the slot there (select pg_drop_replication_slot({}))",
                sql::literal(slot)
            ));
        }
        text.push_str(&format!(
            "; {database} cannot be dropped before its subscription {name}: alter database {aside} allow_connections true, and then in \
             it: alter subscription {name} disable; alter subscription {name} set (slot_name = none); drop subscription {name}"
        ));
    }
    Ok(text)
}
