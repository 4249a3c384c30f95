//! The privilege to connect to one database: read, revoked, lent and restored, always within a transaction of the fencing
//! table. Other databases on the server are not affected.

use super::{
    fencing_table::FencedTransaction,
    session::PostgresSession,
    sql,
    taken::{ConnectGrant, PUBLIC, Taken},
};
use crate::{
    Answer, DatabaseCode,
    acts::Acting,
    lockout::fencing_table::{LockoutRow, LockoutState},
};
use lockkeeper_core::ids::ClusterId;
use std::collections::BTreeSet;

/// Who may connect to the database `$1`, by whom, and whether that may be passed on. Without privileges of its own a database
/// has the default ones.
const WAYS: &str = "
    select case a.grantee when 0 then 'public' else pg_get_userbyid(a.grantee)::text end,
           case a.grantor when d.datdba then '' else pg_get_userbyid(a.grantor)::text end, a.is_grantable::text
    from pg_database d, aclexplode(coalesce(d.datacl, acldefault('d', d.datdba))) a
    where d.datname = $1 and a.privilege_type = 'CONNECT'";

const ROLES: &str = "select rolname::text from pg_roles";

/// Whether the database `$1` can be made a template for the time being. Whoever may make databases could copy a template, so
/// it stays as it is where that is somebody who may not read it anyway.
const MAY_BE_TEMPLATE: &str = "
    select (not d.datistemplate and not exists (select from pg_roles r
            where r.rolcreatedb and not r.rolsuper and not pg_has_role(r.oid, d.datdba, 'MEMBER')))::text
    from pg_database d where d.datname = $1";

/// Whether the database `$1` is a template.
const IS_TEMPLATE: &str = "select datistemplate::text from pg_database where datname = $1";

/// Those of the roles `$1` that may log in.
const ENABLED: &str = "select rolname::text from pg_roles where rolcanlogin and rolname = any($1)";

/// Adds the application's `superuser` to what is taken, if it may log in. No privilege keeps it out, so it loses LOGIN.
pub async fn add_superuser(
    session: &PostgresSession,
    taken: &mut Taken,
    superuser: Option<&str>,
) -> Answer<()> {
    if let Some(login) = superuser {
        taken.logins.get_or_insert_default().extend(session.column(ENABLED, &[&vec![login]]).await?);
    }
    Ok(())
}

/// Who may connect.
async fn ways(session: &PostgresSession, database: &str) -> Answer<BTreeSet<ConnectGrant>> {
    let rows = session.rows(WAYS, &[&database]).await?;
    rows.into_iter()
        .map(|row| match <[Option<String>; 3]>::try_from(row) {
            Ok([Some(to), Some(by), Some(option)]) => Ok(ConnectGrant { to, by, option: option == "true" }),
            Ok(_) | Err(_) => Err(DatabaseCode::QueryShape.refuse("a privilege has no grantee")),
        })
        .collect()
}

/// What a lockout would revoke now; `kept` is what it has revoked already.
pub async fn would_take(session: &PostgresSession, database: &str, kept: Option<Taken>) -> Answer<Taken> {
    let mut taken = kept.unwrap_or_default();
    if taken.connect.is_none() {
        taken.connect = Some(ways(session, database).await?);
        taken.template = (session.value(MAY_BE_TEMPLATE, &[&database]).await? == "true").then_some(false);
    }
    Ok(taken)
}

/// Takes the privilege to connect from everybody but the `migration_login` of the open grant, and lends it to those who `stay`. What
/// was there at first is never forgotten, whatever is taken later.
pub async fn take(
    session: &PostgresSession,
    database: &str,
    taken: &mut Taken,
    stay: &BTreeSet<String>,
    migration_login: Option<&str>,
) -> Answer<()> {
    let name = sql::name(database);
    if let Some(logins) = &taken.logins {
        for login in session.column(ENABLED, &[&Vec::from_iter(logins)]).await? {
            super::shared::lock(session).await?;
            session.run(&format!("alter role {} nologin", sql::name(&login))).await?;
            if taken.connect.is_some() {
                // It was let in during the lockout, and may have written.
                taken.since.insert(ConnectGrant { to: login, by: String::new(), option: false });
            }
        }
    }
    if taken.connect.is_none() {
        taken.template = (session.value(MAY_BE_TEMPLATE, &[&database]).await? == "true").then_some(false);
        if taken.template.is_some() {
            // The application's login still gets in elsewhere, and its owner could drop the database from there.
            session.run(&format!("alter database {name} is_template true")).await?;
        }
    }
    let ours = |way: &ConnectGrant| {
        let lent = taken.lent.contains(&way.to) || migration_login == Some(way.to.as_str());
        lent && way.by.is_empty() && !way.option
    };
    let theirs: BTreeSet<ConnectGrant> =
        ways(session, database).await?.into_iter().filter(|way| !ours(way)).collect();
    // Whatever others gave rests on what the owner gave, and goes with it.
    let from: BTreeSet<&str> =
        theirs.iter().filter(|way| way.by.is_empty()).map(|way| way.to.as_str()).collect();
    if !from.is_empty() {
        session.run(&format!("revoke connect on database {name} from {} cascade", listed(&from))).await?;
    }
    match &taken.connect {
        Some(_) => taken.since.extend(theirs),
        None => taken.connect = Some(theirs),
    }
    let left: BTreeSet<String> = ways(session, database).await?.into_iter().map(|way| way.to).collect();
    let lend: BTreeSet<&str> = stay.difference(&left).map(String::as_str).collect();
    if !lend.is_empty() {
        session.run(&format!("grant connect on database {name} to {}", listed(&lend))).await?;
    }
    taken.lent.extend(stay.iter().cloned());
    Ok(())
}

/// Revokes again what was granted during the lockout, for instance by an upgrade tool acting as the owner. It is restored
/// with the rest. A lockout by an older build works by other means.
pub async fn hold(
    act: &FencedTransaction<'_>,
    group: &ClusterId,
    database: &str,
    migration_login: Option<&str>,
) -> Answer<()> {
    let Some(lockout) = act.rows.lockout(group).filter(|lockout| lockout.state == LockoutState::Locked)
    else {
        return Ok(());
    };
    let before = Taken::parse(&lockout.captured)?;
    if before.connect.is_none() {
        return Ok(());
    }
    let mut taken = before.clone();
    take(act.session(), database, &mut taken, &BTreeSet::new(), migration_login).await?;
    if taken == before {
        return Ok(());
    }
    tracing::warn!(database, since = ?taken.since, "CONNECT was granted during the lockout; revoked again");
    act.put_lockout(&LockoutRow { captured: taken.to_text()?, ..lockout.clone() }).await
}

/// Locks a database that takes the name of a locked one, which is called `aside` from now on. The unlock will grant what
/// the earlier one had. Returns the value for the fencing table.
pub async fn take_over(
    session: &PostgresSession,
    database: &str,
    aside: &str,
    captured: &str,
) -> Answer<String> {
    let earlier = Taken::parse(captured)?;
    if earlier.connect.is_none() {
        return Ok(captured.to_owned());
    }
    if earlier.template.is_some() {
        // A failed database is dropped one day.
        session.run(&format!("alter database {} is_template false", sql::name(aside))).await?;
        session.run(&format!("alter database {} is_template true", sql::name(database))).await?;
    }
    let roles = roles(session).await?;
    let stay = earlier.lent.intersection(&roles).cloned().collect();
    let mut now = Taken { connect: Some(BTreeSet::new()), ..Taken::default() };
    take(session, database, &mut now, &stay, None).await?;
    Taken { lent: now.lent, since: BTreeSet::new(), ..earlier }.to_text()
}

/// Privileges of `taken` that are not there, and what else is not as it was.
pub async fn missing(session: &PostgresSession, database: &str, taken: &Taken) -> Answer<Vec<String>> {
    let mut missing: Vec<String> = Vec::new();
    if taken.in_fencing_table.is_some() && !taken.is_digest_of(&would_take(session, database, None).await?)? {
        missing.push("the privileges saved in the fencing table".to_owned());
    }
    if taken.connect.is_some() {
        let there = ways(session, database).await?;
        let wanted = existing(taken, &roles(session).await?);
        missing.extend(wanted.iter().filter(|way| !is_in(way, &there)).map(|way| way.to.clone()));
    }
    if taken.template == Some(false) && session.value(IS_TEMPLATE, &[&database]).await? == "true" {
        missing.push("(no template)".to_owned());
    }
    Ok(missing)
}

/// Gives back what was taken, and takes what was lent.
pub async fn give_back(session: &PostgresSession, database: &str, taken: &Taken) -> Answer<()> {
    let name = sql::name(database);
    if taken.template == Some(false) {
        session.run(&format!("alter database {name} is_template false")).await?;
    }
    if taken.connect.is_none() {
        return Ok(());
    }
    let roles = roles(session).await?;
    let wanted = existing(taken, &roles);
    let by_owner = |option: bool| -> BTreeSet<&str> {
        let ways = wanted.iter().filter(|way| way.by.is_empty() && way.option == option);
        ways.map(|way| way.to.as_str()).collect()
    };
    let (plain, passing) = (by_owner(false), by_owner(true));
    let there = ways(session, database).await?;
    let lent: BTreeSet<&str> = there
        .iter()
        .filter(|way| way.by.is_empty() && taken.lent.contains(&way.to))
        .map(|way| way.to.as_str())
        .filter(|to| !plain.contains(to) && !passing.contains(to))
        .collect();
    if !lent.is_empty() {
        session.run(&format!("revoke connect on database {name} from {} cascade", listed(&lent))).await?;
    }
    for (to, words) in [(&plain, ""), (&passing, " with grant option")] {
        if !to.is_empty() {
            session.run(&format!("grant connect on database {name} to {}{words}", listed(to))).await?;
        }
    }
    // Who passed a privilege on does so again, once it has its own back.
    let mut passed: Vec<&ConnectGrant> = wanted.iter().filter(|way| !way.by.is_empty()).collect();
    let mut may = passing;
    while let Some(next) = passed.iter().position(|way| may.contains(way.by.as_str())) {
        let way = passed.remove(next);
        let words = if way.option { " with grant option" } else { "" };
        let (by, to) = (sql::name(&way.by), grantee(&way.to));
        session
            .run(&format!("set local role {by}; grant connect on database {name} to {to}{words}; reset role"))
            .await?;
        if way.option {
            may.insert(&way.to);
        }
    }
    Ok(())
}

pub async fn roles(session: &PostgresSession) -> Answer<BTreeSet<String>> {
    Ok(session.column(ROLES, &[]).await?.into_iter().collect())
}

/// What is to be given back to roles that are still there. In the place of one that is gone the owner gives.
fn existing(taken: &Taken, roles: &BTreeSet<String>) -> BTreeSet<ConnectGrant> {
    let ways = taken.connect.iter().flatten().chain(&taken.since);
    ways.filter(|way| way.to == PUBLIC || roles.contains(&way.to))
        .map(|way| {
            let by = if roles.contains(&way.by) { way.by.clone() } else { String::new() };
            ConnectGrant { by, ..way.clone() }
        })
        .collect()
}

/// Whether a privilege is there, or a larger one of the same origin.
fn is_in(way: &ConnectGrant, there: &BTreeSet<ConnectGrant>) -> bool {
    there.contains(way) || there.contains(&ConnectGrant { option: true, ..way.clone() })
}

/// A role as GRANT takes it.
pub fn grantee(role: &str) -> String {
    if role == PUBLIC { PUBLIC.to_owned() } else { sql::name(role) }
}

fn listed(roles: &BTreeSet<&str>) -> String {
    roles.iter().map(|role| grantee(role)).collect::<Vec<_>>().join(", ")
}
