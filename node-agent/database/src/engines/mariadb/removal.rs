//! See [`crate::dispatch::removal`].

use super::{Maria, session::MariadbSession, sql};
use crate::{
    Answer,
    advisory::{fencing_table::FENCING_DATABASE, session::Protocol as _},
    shared::{
        instance::{Instance, Login},
        purpose::Purpose,
        removal::{SCRATCH, refuse_if_locked},
    },
};
use lockkeeper_core::leftovers::ServerTraces;
use std::collections::BTreeSet;

/// The fencing table's tables with rows about one database, in the order in which these are deleted.
const BY_DATABASE: [&str; 4] = ["door_1", "mark_1", "upgrade_grant_1", "target_1"];
/// Its other tables.
const SHARED: [&str; 2] = ["audit_1", "taken_1"];
const DATABASES: &str = "select schema_name from information_schema.schemata";
const TEMPORARY_ACCOUNTS: &str = "select user, host from mysql.user
    where user regexp '^lk_((trial|check|definer)_[a-z0-9_]+|[a-z0-9_-]+_[0-9]+_[0-9]+)$'";
/// The views of `information_schema` that name a definer.
const DEFINED: [&str; 4] = ["routines", "triggers", "views", "events"];

/// None if the instance is read-only. `ours` are this cluster's databases.
pub(crate) async fn traces(
    instance: &Instance,
    login: &Login,
    ours: &BTreeSet<String>,
    clean: bool,
) -> Answer<Option<ServerTraces>> {
    let Some(server) = Maria::open(instance, None, login, Purpose::Restore).await? else { return Ok(None) };
    if !["0", "OFF"].contains(&server.value("select @@read_only").await?.as_str()) {
        return Ok(None);
    }
    let traces = look(&server, ours).await?;
    if clean {
        refuse_if_locked(&traces)?;
        for statement in &traces.outside {
            server.run(statement).await?;
        }
    }
    Ok(Some(traces))
}

async fn look(server: &MariadbSession, ours: &BTreeSet<String>) -> Answer<ServerTraces> {
    let named =
        async |pattern| server.column(&format!("{DATABASES} where schema_name regexp '{pattern}'")).await;
    let mut found = ServerTraces::default();
    found.kept.extend(
        named("^lk_(restore|copy)_|__failed_").await?.iter().map(|name| format!("the database {name}")),
    );
    let tables =
        format!("select table_name from information_schema.tables where table_schema = '{FENCING_DATABASE}'");
    let (own_tables, other_tables): (Vec<_>, Vec<_>) = (server.column(&tables).await?.into_iter())
        .partition(|table| BY_DATABASE.contains(&table.as_str()) || SHARED.contains(&table.as_str()));
    let has_fencing_table = own_tables.iter().any(|table| table == SHARED[0]);
    if has_fencing_table {
        let existing = server.column(DATABASES).await?;
        let targets = server.column(&format!("select name from {FENCING_DATABASE}.target_1")).await?;
        let (own, others): (Vec<_>, Vec<_>) = targets.into_iter().partition(|name| ours.contains(name));
        found.shared.extend(others.into_iter().filter(|name| existing.contains(name)));
        let locked = server
            .column(&format!("select distinct name from {FENCING_DATABASE}.door_1 where state <> 'open'"))
            .await?;
        found.locked.extend(locked.into_iter().filter(|name| ours.contains(name)));
        if !found.shared.is_empty() {
            // Names may differ by their case alone.
            let names =
                Vec::from_iter(own.iter().map(|name| format!("hex({})", sql::literal(name)))).join(", ");
            let delete =
                |table| format!("delete from {FENCING_DATABASE}.{table} where hex(name) in ({names});");
            found.outside.extend(BY_DATABASE.iter().filter(|_| !own.is_empty()).map(delete));
            return Ok(found);
        }
    }
    found
        .outside
        .extend(named(SCRATCH).await?.iter().map(|name| format!("drop database {};", sql::name(name))));
    let mut definers = BTreeSet::new();
    for view in DEFINED {
        definers.extend(server.column(&format!("select definer from information_schema.{view}")).await?);
    }
    for [user, host] in server.texts(TEMPORARY_ACCOUNTS).await? {
        if definers.contains(&format!("{user}@{host}")) {
            found.kept.push(format!("the account {user}, which is a definer and must not be dropped"));
        } else {
            found.outside.push(format!("drop user {}@{};", sql::literal(&user), sql::literal(&host)));
        }
    }
    if has_fencing_table && other_tables.is_empty() {
        found.outside.push(format!("drop database {FENCING_DATABASE};"));
    } else if has_fencing_table {
        let tables = Vec::from_iter(own_tables.iter().map(|table| format!("{FENCING_DATABASE}.{table}")));
        found.outside.push(format!("drop table {};", tables.join(", ")));
    }
    Ok(found)
}
