//! Tells the sessions and logins of this database from those of the server's other databases.

use super::{
    Found, SqlServer, principals,
    session::SqlServerSession,
    sql::{literal, name},
};
use crate::{
    Answer, DatabaseCode,
    acts::Reach as _,
    advisory::SessionLocation,
    lockout::sessions::{DatabaseSession, PROGRAM},
};
use std::collections::{BTreeMap, BTreeSet};

/// The databases that each session is in or has locks in, and whether it is taking a backup. A statement that names a table of
/// another database locks that database too. Ids up to 4, and 32767, are system databases.
const USES: &str = "
    select convert(nvarchar(10), session_id), case when database_id = db_id({database}) then N'this' else N'other' end
    from (select session_id, database_id from sys.dm_exec_sessions
          union select request_session_id, resource_database_id from sys.dm_tran_locks) as used
    where database_id between 5 and 32766
    union select convert(nvarchar(10), session_id), N'backup' from sys.dm_exec_requests where command like N'BACKUP %'";

/// Whether every login of the server can enter.
const GUEST: &str = "
    select N'guest' from {database}.sys.database_permissions where grantee_principal_id = 2 and type = 'CO' and state in ('G', 'W')";

/// The other databases, without Lockkeeper's copies and snapshots.
const OTHERS: &str = "
    select other.name from sys.databases other where database_id > 4 and state = 0 and source_database_id is null
        and other.name not like N'lk[_]%' and other.name not like N'%[_][_]failed[_]%' and other.name <> ";

/// The logins that have a user in a database.
const USERS: &str = "select mapped.name from sys.server_principals mapped join {database}.sys.database_principals u on u.sid = mapped.sid";

/// Those of `everybody` that count against `database`.
pub async fn placed(
    session: &SqlServerSession,
    database: &str,
    everybody: Vec<DatabaseSession>,
) -> Answer<Vec<(DatabaseSession, SessionLocation)>> {
    let uses =
        BTreeSet::from_iter(session.texts::<2>(&USES.replace("{database}", &literal(database))).await?);
    let (mut here, mut undecided) = (Vec::new(), Vec::new());
    for seen in everybody {
        let has = |what: &str| uses.contains(&[seen.pid.clone(), what.to_owned()]);
        // A job that backs up every database comes through this one, and changes no data.
        if has("backup") {
            continue;
        }
        if has("this") {
            here.push(seen);
        } else if !has("other") && seen.program != PROGRAM {
            undecided.push(seen);
        }
    }
    // In a system database, only the login tells a forgotten server of the application from a job or a monitor.
    if !undecided.is_empty() {
        let mut writers = principals::accounts(session, database).await?;
        writers.retain(|account| account.writes && !account.opens);
        here.extend(
            undecided.into_iter().filter(|seen| writers.iter().any(|account| account.login == seen.login)),
        );
    }
    Ok(here.into_iter().map(|seen| (seen, SessionLocation::Here)).collect())
}

/// Names the logins that other databases would miss during the lockout. Refuses if that would be all of them.
pub async fn check(adapter: &SqlServer, found: &Found) -> Answer<String> {
    let (session, database) = (&found.server.session, &adapter.spec.name);
    if !session.column(&GUEST.replace("{database}", &name(database))).await?.is_empty() {
        return Err(DatabaseCode::Unsupported.refuse(format!(
            "guest can connect to {database}, so the lockout would disable every login of the server; run there: \
             revoke connect from guest"
        )));
    }
    let disabled = adapter.sorted(found, None).await?.disable;
    let mut shared: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for other in session.column(&format!("{OTHERS}{}", literal(database))).await? {
        // A secondary replica, or a database in single-user mode, cannot be read.
        let users = session.try_rows(&USERS.replace("{database}", &name(&other))).await?.unwrap_or_default();
        for login in users.into_iter().flatten().flatten().filter(|login| disabled.contains(login)) {
            shared.entry(login).or_default().push(other.clone());
        }
    }
    if shared.is_empty() {
        return Ok("no login that would be locked has a user in another readable database".to_owned());
    }
    let named: Vec<String> =
        shared.iter().map(|(login, others)| format!("{login} ({})", others.join(", "))).collect();
    Ok(format!("no new connections during the lockout for {}", named.join(", ")))
}
