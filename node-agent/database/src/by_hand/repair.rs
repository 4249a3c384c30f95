//! Commands that end a lockout outside of a rollout, for `doctor`. Each also corrects the fencing table.
//!
//! The row of an attempt that is still open is deleted, not closed: a closed one would say that the primary has the whole migration.

use super::{mariadb, postgres::psql};
use crate::{
    Answer,
    door::{
        ledger::{DoorRow, DoorState, GrantRow, GrantState, LedgerRows},
        login::login_name,
    },
    mariadb::sql as mariadb_sql,
    postgres::{sql, taken::Taken},
};
use lockkeeper_core::{
    cluster::{DatabaseSpec, Engine},
    ids::{DatabaseName, Token},
    observe::LockoutFacts,
};

/// The lockouts in force. The first instance of `spec` is the primary.
pub(crate) fn lockouts(
    name: &DatabaseName,
    spec: &DatabaseSpec,
    rows: &LedgerRows,
) -> Answer<Vec<LockoutFacts>> {
    let describe = |door: &DoorRow| -> Answer<LockoutFacts> {
        let attempts = || rows.grants.iter().filter(|attempt| attempt.group == door.group);
        let logins = attempts().filter(|attempt| attempt.is_not_closed()).map(|attempt| {
            login_name(name, attempt.token).map(|login| (login.clone(), remove_login(spec, attempt, &login)))
        });
        Ok(LockoutFacts {
            group: door.group.clone(),
            token: door.token,
            ended: attempts().filter(|attempt| has_ended(attempt)).map(|attempt| attempt.token).max(),
            logins: logins.collect::<Answer<_>>()?,
            unlock: unlock(name, spec, door)?,
        })
    };
    rows.doors.iter().filter(|door| door.state != DoorState::Open).map(describe).collect()
}

fn has_ended(attempt: &GrantRow) -> bool {
    matches!(attempt.state, GrantState::Closing | GrantState::Closed)
}

fn row(quoted_group: &str, token: Token) -> String {
    format!("where grp = {quoted_group} and generation = {} and idx = {}", token.generation.0, token.index.0)
}

fn remove_login(spec: &DatabaseSpec, attempt: &GrantRow, login: &str) -> String {
    let forget = |table: &str, group: String| {
        let row = row(&group, attempt.token);
        if has_ended(attempt) {
            format!("update {table} set state = 'closed' {row}")
        } else {
            format!("delete from {table} {row}")
        }
    };
    if spec.engine != Engine::Postgres {
        let forget = forget("upgrade_grant_1", mariadb_sql::literal(&attempt.group.0));
        // Views and triggers may name it as their definer.
        let statements =
            format!("alter user if exists {} account lock; {forget}", mariadb_sql::account(login));
        return mariadb::ask(spec, "lockkeeper", &statements);
    }
    let (role, database) = (sql::name(login), sql::name(&spec.name));
    let statements = format!(
        "do $lk$ begin revoke connect on database {database} from {role} cascade; drop role {role}; exception when undefined_object \
         then null; when dependent_objects_still_exist then alter role {role} nologin; end $lk$; {}",
        forget("ledger_1.upgrade_grant", sql::literal(&attempt.group.0))
    );
    psql(spec, "lockkeeper", &statements)
}

fn unlock(name: &DatabaseName, spec: &DatabaseSpec, door: &DoorRow) -> Answer<String> {
    if spec.engine != Engine::Postgres {
        let mut commands = mariadb::open(spec, name, Some(&door.captured));
        commands.retain(|line| !line.starts_with('#'));
        let row = row(&mariadb_sql::literal(&door.group.0), door.token);
        commands.push(mariadb::ask(spec, "lockkeeper", &format!("update door_1 set state = 'open' {row}")));
        let (database, group) = (mariadb_sql::literal(&spec.name), mariadb_sql::literal(&door.group.0));
        let forget = format!("delete from taken_1 where name = {database} and grp = {group}");
        // That table exists only once a privilege was revoked.
        commands.push(format!("({} 2>/dev/null || true)", mariadb::ask(spec, "lockkeeper", &forget)));
        return Ok(commands.join(" && "));
    }
    let mut taken = Taken::parse(&door.captured)?;
    taken.connect.get_or_insert_default().append(&mut taken.since);
    let logins: Vec<String> = taken
        .logins
        .iter()
        .flatten()
        .map(|login| format!(" alter role {} login;", sql::name(login)))
        .collect();
    // One transaction, which fails if it is run again during a later rollout.
    let statements = format!(
        "do $lk$ begin update ledger_1.door set state = 'open' {}; if not found then raise 'this lockout has ended'; end if; end $lk$; {}; {}{}",
        row(&sql::literal(&door.group.0), door.token),
        crate::postgres::watch::release(&spec.name),
        taken.unlocking().replace("{database}", &sql::name(&spec.name)),
        logins.concat()
    );
    Ok(psql(spec, "lockkeeper", &statements))
}
