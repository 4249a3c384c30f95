//! See [`crate::dispatch::removal`]. Only what has both Lockkeeper's name and its comment is dropped.

use super::{
    fencing_table::FENCING_DATABASE,
    session::{Instance, Login, PostgresSession, Purpose},
    sql,
};
use crate::{
    Answer, DatabaseCode,
    shared::removal::{SCRATCH, refuse_if_locked},
};
use lockkeeper_core::leftovers::ServerTraces;
use std::collections::BTreeSet;

const KEPT: &str = "select datname::text from pg_database where datname ~ '^lk_(copy|restore)_|_failed_'";
const HAS_FENCING_TABLE: &str =
    "select count(*)::text from pg_database where datname::text = $1 and pg_has_role(datdba, 'member')";
const SCRATCH_DATABASES: &str = "select datname::text from pg_database
    where datname::text ~ $1 and shobj_description(oid, 'pg_database') like '%lockkeeper%'";
/// Those for which `$1` says whether anything depends on them.
const ROLES: &str = "select rolname::text from pg_roles r
    where rolname ~ '^lk_[a-z0-9_-]+$' and shobj_description(oid, 'pg_authid') like '%lockkeeper%'
      and $1 = exists (select from pg_shdepend where refclassid = 'pg_authid'::regclass and refobjid = r.oid)";
const TARGETS: &str = "select distinct name from ledger_1.target";
const LOCKED: &str = "select distinct name from ledger_1.door join ledger_1.target using (system, database) where state <> 'open'";
/// Whether somebody else has put something into the fencing table's database.
const HAS_MORE: &str = "select exists (select from pg_class c join pg_namespace n on n.oid = relnamespace
    where nspname !~ '^(pg_|information_schema$|ledger_1$)')::text";

/// None if the instance is a standby. `ours` are this cluster's databases.
pub(crate) async fn traces(
    instance: &Instance,
    login: &Login,
    ours: &BTreeSet<String>,
    clean: bool,
) -> Answer<Option<ServerTraces>> {
    let open = |database| PostgresSession::open(instance, database, login, Purpose::Restore);
    let server = match open("postgres").await {
        Ok(Some(session)) => Some(session),
        Err(refusal) if refusal.code == DatabaseCode::Unreachable => return Err(refusal),
        Ok(None) | Err(_) => open("template1").await?,
    };
    let server =
        server.ok_or_else(|| DatabaseCode::Admin.refuse("the server has neither postgres nor template1"))?;
    if server.is_in_recovery().await? {
        return Ok(None);
    }
    let mut fencing_table = if server.value(HAS_FENCING_TABLE, &[&FENCING_DATABASE]).await? == "0" {
        None
    } else {
        open(FENCING_DATABASE).await?
    };
    if let Some(session) = &fencing_table
        && session.value("select count(to_regclass('ledger_1.audit'))::text", &[]).await? == "0"
    {
        fencing_table = None;
    }
    let traces = look(&server, fencing_table.as_ref(), ours).await?;
    if clean {
        refuse_if_locked(&traces)?;
        // Its session ends here, or the database could not be dropped.
        if let Some(fencing_table) = fencing_table {
            fencing_table.run_many(&traces.inside).await?;
        }
        for statement in &traces.outside {
            server.run(statement).await?;
        }
    }
    Ok(Some(traces))
}

async fn look(
    server: &PostgresSession,
    fencing_table: Option<&PostgresSession>,
    ours: &BTreeSet<String>,
) -> Answer<ServerTraces> {
    let mut found = ServerTraces::default();
    found.kept.extend(server.column(KEPT, &[]).await?.iter().map(|name| format!("the database {name}")));
    if let Some(fencing_table) = fencing_table {
        let existing = server.column("select datname::text from pg_database", &[]).await?;
        let (own, others): (Vec<_>, Vec<_>) =
            fencing_table.column(TARGETS, &[]).await?.into_iter().partition(|name| ours.contains(name));
        found.shared.extend(others.into_iter().filter(|name| existing.contains(name)));
        found
            .locked
            .extend(fencing_table.column(LOCKED, &[]).await?.into_iter().filter(|name| ours.contains(name)));
        if !found.shared.is_empty() {
            let names = Vec::from_iter(own.iter().map(|name| sql::literal(name))).join(", ");
            let rows = format!(
                "(system, database) in (select system, database from ledger_1.target where name in ({names}))"
            );
            let tables = ["door", "mark", "upgrade_grant", "target"].iter().filter(|_| !own.is_empty());
            found.inside.extend(tables.map(|table| format!("delete from ledger_1.{table} where {rows};")));
            return Ok(found);
        }
    }
    let drop = |what: &str, name: &str| format!("drop {what} {};", sql::name(name));
    found.outside.extend(
        server.column(SCRATCH_DATABASES, &[&SCRATCH]).await?.iter().map(|name| drop("database", name)),
    );
    found.outside.extend(server.column(ROLES, &[&false]).await?.iter().map(|name| drop("role", name)));
    let needed = server.column(ROLES, &[&true]).await?;
    found
        .kept
        .extend(needed.iter().map(|name| format!("the role {name}, which owns objects or holds privileges")));
    match fencing_table {
        Some(fencing_table) if fencing_table.value(HAS_MORE, &[]).await? == "true" => {
            found.inside.push("drop schema ledger_1 cascade;".to_owned());
        }
        Some(_) => found.outside.push(drop("database", FENCING_DATABASE)),
        None => {}
    }
    Ok(found)
}
