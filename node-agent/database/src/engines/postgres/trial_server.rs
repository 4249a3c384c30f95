//! A second server that holds the copy of a trial, so that the live one is only read: it gets no database, no log and no checkpoint
//! for it.
//!
//! Roles belong to a server and are in no dump. Those that the trial server lacks are made there for the time of the trial, without a
//! way to log in; those that it has stay as they are.

use super::{
    ConnectedServers, Postgres, connect,
    fencing_table::ServerSession,
    session::{Instance, Login, PostgresSession, Purpose},
    sql,
};
use crate::{
    Answer, DatabaseCode, Refusal,
    shared::{means::login_of, purpose::CONNECT_LIMIT},
};
use std::collections::BTreeSet;

/// What all that a trial makes there says of itself. One trial at a time uses the server, as two would share its roles.
pub(super) const MARK: &str = "lockkeeper trial on a trial server";

/// What tells a running server from every other, also from its clones.
const WHICH: &str = "select system_identifier || ' ' || extract(epoch from pg_postmaster_start_time()) from pg_control_system()";

const IS_SUPERUSER: &str = "select rolsuper::text from pg_roles where rolname = current_user";

/// What the session's database has of its server, and no dump brings along. The first superuser owns what every database begins with.
const NEEDS: &str = "
    select format('extension %I', extname) from pg_extension
    union select format('%s in shared_preload_libraries', x.extname) from pg_extension x, pg_settings s
          where s.name = 'shared_preload_libraries' and x.extname = any (regexp_split_to_array(s.setting, '[\\s,\"]+'))
    union select format('tablespace %I', spcname) from pg_tablespace where oid in (select reltablespace from pg_class)
          or oid = (select dattablespace from pg_database where datname = current_database())
    union select format('collation %I', collname) from pg_collation where collnamespace = 'pg_catalog'::regnamespace
          and oid in (select refobjid from pg_depend where refclassid = 'pg_collation'::regclass)
    union select format('%I as its first superuser', rolname) from pg_roles where oid = 10";

/// The same words for all that a server has.
const HAS: &str = "
    select format('extension %I', name) from pg_available_extensions
    union select format('%s in shared_preload_libraries', name)
          from regexp_split_to_table(current_setting('shared_preload_libraries'), '[\\s,\"]+') name
    union select format('tablespace %I', spcname) from pg_tablespace
    union select format('collation %I', collname) from pg_collation where collnamespace = 'pg_catalog'::regnamespace
    union select format('%I as its first superuser', rolname) from pg_roles where oid = 10";

const LOCALES: &str = "select distinct unnest(array[datcollate::text, datctype::text]) from pg_database
                       where datname = current_database()";

/// Every role, with what decides about the objects that it may own and the privileges that it passes on.
const ROLES: &str = "
    select rolname::text, concat(case when rolsuper then ' superuser' end, case when not rolinherit then ' noinherit' end)
    from pg_roles where rolname !~ '^(pg|lk_trial)_'";

/// Each role with each of its members.
const MEMBERS: &str =
    "select distinct pg_get_userbyid(roleid)::text, pg_get_userbyid(member)::text from pg_auth_members";

/// Attributes the fault to the trial server: the upgrade would not meet it.
pub(super) fn of_trial_server(refusal: Refusal) -> Refusal {
    DatabaseCode::TrialServer.refuse(format!("trial_server: {}", refusal.text))
}

impl Postgres {
    /// Where the cluster file wants the copies of trials, and who logs in there.
    pub(super) async fn trial_server(&self) -> Answer<Option<(Instance, Login)>> {
        let Some(server) = &self.spec.trial_server else { return Ok(None) };
        let tls = server.tls.as_ref().or(self.spec.tls.as_ref()).cloned();
        let instance = Instance { tls, ..Instance::parse(&server.instance).map_err(of_trial_server)? };
        Ok(Some((instance, login_of(&server.admin, &self.means).await.map_err(of_trial_server)?)))
    }

    /// Refuses a trial server on which the copy would harm production, or fail where the upgrade would not.
    pub(super) async fn fits(&self, found: &ConnectedServers, there: &PostgresSession) -> Answer<()> {
        let live = self.inspector(found).await?;
        match unfit(&live, there).await.map_err(of_trial_server)? {
            Some(why) => {
                Err(of_trial_server(DatabaseCode::TrialServer.refuse(format!("{} {why}", there.instance))))
            }
            None => Ok(()),
        }
    }
}

/// A session on the trial server.
pub(super) async fn open((instance, login): &(Instance, Login), purpose: Purpose) -> Answer<PostgresSession> {
    Ok(ServerSession::open(instance, login, purpose).await.map_err(of_trial_server)?.session)
}

/// Reports if the session that a trial has held `there` from its start is gone. What failed meanwhile says
/// nothing about the upgrade.
pub(super) async fn lost(there: Option<&PostgresSession>) -> Option<Refusal> {
    let there = there?;
    let asked = tokio::time::timeout(CONNECT_LIMIT, there.run("select")).await;
    let why = format!("{} was stopped, crashed or cut off during the trial; see its log", there.instance);
    (!matches!(asked, Ok(Ok(())))).then(|| of_trial_server(DatabaseCode::TrialServer.refuse(why)))
}

async fn unfit(live: &PostgresSession, there: &PostgresSession) -> Answer<Option<String>> {
    if there.is_in_recovery().await? {
        return Ok(Some("is a standby; name a server that takes writes".to_owned()));
    }
    if there.value(IS_SUPERUSER, &[]).await? != "true" {
        return Ok(Some(
            "needs a superuser as its admin, to create the live server's roles there".to_owned(),
        ));
    }
    if there.value(WHICH, &[]).await? == live.value(WHICH, &[]).await? {
        return Ok(Some("is the live server itself; name another one, or delete trial_server".to_owned()));
    }
    if there.version != live.version {
        let (found, wanted) = (there.version, live.version);
        return Ok(Some(format!(
            "runs PostgreSQL {found}, and the live server {wanted}; both must be the same"
        )));
    }
    let has: BTreeSet<String> = there.column(HAS, &[]).await?.into_iter().collect();
    let mut lacks = live.column(NEEDS, &[]).await?;
    lacks.retain(|need| !has.contains(need));
    for locale in live.column(LOCALES, &[]).await? {
        // No list of them is up to date, but a setting is refused unless the system has its locale.
        if there
            .try_run(&format!("select set_config('lc_time', {}, true)", sql::literal(&locale)))
            .await?
            .is_err()
        {
            lacks.push(format!("locale {locale}"));
        }
    }
    lacks.sort();
    Ok((!lacks.is_empty()).then(|| format!("lacks what the database needs: {}", lacks.join(", "))))
}

/// Makes the roles of the `live` server that are not `there`.
pub(super) async fn stand_in_roles(live: &PostgresSession, there: &PostgresSession) -> Answer<()> {
    let has = connect::roles(there).await.map_err(of_trial_server)?;
    let (mut made, mut statements) = (BTreeSet::new(), Vec::new());
    for row in live.rows(ROLES, &[]).await? {
        let [Some(name), Some(attributes)] = row.as_slice() else { continue };
        if !has.contains(name) {
            let (role, mark) = (sql::name(name), sql::literal(MARK));
            statements
                .push(format!("create role {role} nologin{attributes}; comment on role {role} is {mark}"));
            made.insert(name.clone());
        }
    }
    for row in live.rows(MEMBERS, &[]).await? {
        let [Some(role), Some(member)] = row.as_slice() else { continue };
        // A role of the trial server's own gets no member and no membership: it may mean something else there.
        if made.contains(member) && (made.contains(role) || role.starts_with("pg_")) {
            statements.push(format!("grant {} to {}", sql::name(role), sql::name(member)));
        }
    }
    there.run_many(&statements).await.map_err(of_trial_server)
}
