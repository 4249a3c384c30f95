//! What in a database needs care under Galera: mostly what it does not keep equal on all nodes.

use super::status::variables;
use crate::{
    Answer, DatabaseCode,
    advisory::{
        logins::{Account, Logins},
        nodes,
    },
    engines::mariadb::{Maria, session::MariadbSession, sql},
};
use std::collections::BTreeSet;

/// Rows of other engines are replicated only by an experimental mode. MEMORY tables are not meant to last.
const UNREPLICATED: &str = "
    select concat(table_name, ' (', engine, ')') from information_schema.tables
    where table_schema = {database} and engine not in ('InnoDB', 'MEMORY', 'BLACKHOLE') order by 1 limit 10";

const EVENTS: &str =
    "select event_name from information_schema.events where event_schema = {database} and status = 'ENABLED'";

const SEQUENCES: &str = "select table_name from information_schema.tables where table_schema = database() and table_type = 'SEQUENCE'";

/// The largest table, in MB, that a trial may rebuild. That takes seconds.
const TRIAL_TABLE_MB: u64 = 100;

/// Why a trial could stall production: no node commits during a schema change, in whatever database, and it cannot be killed.
#[cfg_attr(windows, expect(dead_code, reason = "no trials there"))]
pub async fn trial_obstacle(session: &MariadbSession, database: &str) -> Answer<Option<String>> {
    if session.node.is_none() {
        return Ok(None);
    }
    let largest = format!(
        "select table_name, (data_length + index_length) div 1000000 mb from information_schema.tables
         where table_schema = {} having mb > {TRIAL_TABLE_MB} order by mb desc limit 1",
        sql::literal(database)
    );
    Ok(session.texts(&largest).await?.pop().map(|[table, size]| {
        format!(
            "Galera blocks all writes while a table is altered, even in a copy, and {table} has {size} MB \
             (limit {TRIAL_TABLE_MB} MB); rehearse it on isolated clones"
        )
    }))
}

/// Whether the server is a Galera node. There AUTO_INCREMENT is rounded up to the node's own offset, also by a restore.
pub async fn is_node(session: &MariadbSession) -> Answer<bool> {
    Ok(variables(session).await?.is_some())
}

/// Sequences of the session's database that are rounded up in the same way, so that their value cannot be compared.
pub async fn rounded_sequences(session: &MariadbSession) -> Answer<Vec<String>> {
    let mut rounded = Vec::new();
    if is_node(session).await? {
        for name in session.column(SEQUENCES).await? {
            if session.value(&format!("select increment from {}", sql::name(&name))).await? == "0" {
                rounded.push(name);
            }
        }
    }
    Ok(rounded)
}

/// Refuses tables whose rows exist on one node only.
async fn ensure_replicated(session: &MariadbSession, database: &str) -> Answer<()> {
    let tables = session.column(&sql::about(UNREPLICATED, database)).await?;
    if tables.is_empty() {
        return Ok(());
    }
    Err(DatabaseCode::Unsupported.refuse(format!(
        "Galera does not replicate the rows of {}, so a migration or restore would reach one node only. Convert them: \
         alter table NAME engine = InnoDB",
        tables.join(", ")
    )))
}

/// Refuses a database that one node cannot lock, back up and restore for all.
pub async fn ensure_uniform(session: &MariadbSession, database: &str) -> Answer<()> {
    if session.node.is_none() {
        return Ok(());
    }
    ensure_replicated(session, database).await?;
    let events = sql::about(EVENTS, database);
    for peer in &session.peers {
        let enabled = peer.unless_gone(session, peer.session.column(&events)).await?.unwrap_or_default();
        if !enabled.is_empty() {
            return Err(DatabaseCode::Unsupported.refuse(format!(
                "the events {} are enabled on Galera node {}, and a restore on another node would disable them. Run \
                 `alter event NAME enable` for all events on one writable node",
                enabled.join(", "),
                peer.instance
            )));
        }
    }
    let own = Maria::accounts(session, database).await?;
    let all = nodes::accounts(session, database).await?;
    // The checks of other agents create and drop locked accounts meanwhile.
    let differs = |account: &&Account| account.enters && !account.locked && !own.contains(account);
    let differing: BTreeSet<&str> = all.iter().filter(differs).map(|account| account.name.as_str()).collect();
    if differing.is_empty() {
        return Ok(());
    }
    Err(DatabaseCode::Unsupported.refuse(format!(
        "the accounts {differing:?} differ between the Galera nodes, so the lockout would miss them. Drop and create them \
         again with DROP USER IF EXISTS, CREATE USER and GRANT, which are replicated"
    )))
}
