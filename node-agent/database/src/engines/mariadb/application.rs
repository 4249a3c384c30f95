//! The application's account, in whose place the temporary login migrates.

use super::{
    Maria, MariaDb, grants, handover, mysql, principals::accounts, privileges::owners_taken,
    session::MariadbSession, sql,
};
use crate::{
    Answer, DatabaseCode, acts::Reach as _, advisory::logins::Logins as _, lockout::login::is_temporary,
    shared::purpose::Purpose,
};
use lockkeeper_agent::host::Work;
use lockkeeper_core::{cluster::DatabaseSpec, plan::StepValue};
use std::collections::BTreeSet;

/// What the views, triggers and routines of a database usually need of their definer. Roles do not count: none is active there.
pub(super) const OWNS: [&str; 6] = ["SELECT", "INSERT", "UPDATE", "DELETE", "EXECUTE", "TRIGGER"];

impl MariaDb {
    pub(super) async fn lend(&self, session: &MariadbSession, work: &Work, login: &str) -> Answer<()> {
        let taken = owners_taken(session, &work.cluster, &self.spec.name).await?;
        if let Ok(application) = account(session, &self.spec, taken).await? {
            if self.spec.access.superuser().is_some() {
                grants::copy_all(session, &self.spec, &application, login).await?;
                if session.is_mysql() {
                    mysql::accounts::copy_default_roles(session, &application, login).await?;
                }
            } else {
                grants::copy_reading(session, &application, login).await?;
            }
            copy_need_for_tls(session, &application, login).await?;
            if session.is_mysql() {
                let verifier =
                    work.inputs.get(&StepValue::Verifier.of(&self.name)).map_or("", String::as_str);
                mysql::accounts::copy_plugin(session, &application, login, verifier).await?;
            }
        }
        // Without it the application's views cannot be altered, nor its account named as a definer. It allows any definer, so a
        // process that will serve users does not get it; a migration tool runs on a host that has the administrator's password.
        if work.inputs.contains_key(&StepValue::StayPlanned.of(&self.name)) {
            return Ok(());
        }
        for privilege in session.flavor().definer_privileges() {
            if session
                .try_rows(&format!("grant {privilege} on *.* to {}", sql::account(login)))
                .await?
                .is_ok()
            {
                return Ok(());
            }
        }
        tracing::warn!(login, "the temporary login does not get the privilege to name a definer");
        Ok(())
    }

    /// Lets a trial's login authenticate as the temporary login of the upgrade will.
    #[cfg(unix)]
    pub(super) async fn copy_plugin(
        &self,
        session: &MariadbSession,
        login: &str,
        verifier: &str,
    ) -> Answer<()> {
        let Ok(application) = account(session, &self.spec, Vec::new()).await? else { return Ok(()) };
        if session.is_mysql() {
            mysql::accounts::copy_plugin(session, &application, login, verifier).await?;
        }
        copy_need_for_tls(session, &application, login).await
    }

    pub(super) async fn retire(&self, session: &MariadbSession, logins: &[String]) -> Answer<()> {
        for login in logins {
            // Gone, or still in use by a first start.
            if Maria::is_off(session, login).await? != Some(true) {
                continue;
            }
            let heir = account(session, &self.spec, Vec::new()).await?;
            match &heir {
                Ok(heir) => {
                    let inside = self.inside(&self.find().await?, &self.spec.name, Purpose::Restore).await?;
                    handover::hand_over(&inside, login, heir).await?;
                }
                Err(why) => tracing::warn!(
                    login,
                    why,
                    "the temporary login remains the owner of what the migration created"
                ),
            }
            Maria::unmake(session, &self.spec, login).await?;
            // It stays as a definer, and its triggers and routines may need what the application has elsewhere.
            if let (Ok(heir), Some(true)) = (&heir, Maria::is_off(session, login).await?) {
                grants::copy_all(session, &self.spec, heir, login).await?;
            }
        }
        Ok(())
    }

    /// For `check`: to whom the objects of a migration will belong.
    pub(super) async fn heir(&self, session: &MariadbSession) -> Answer<String> {
        match account(session, &self.spec, Vec::new()).await? {
            Ok([user, host]) if session.is_mysql() => Ok(format!(
                "{user}@{host} will own the views and events that a migration creates, a locked temporary login its routines and triggers"
            )),
            Ok([user, host]) => Ok(format!(
                "{user}@{host} will own the views, routines and triggers that a migration creates"
            )),
            Err(why) if self.spec.access.application.is_empty() => Ok(format!(
                "a locked temporary login will own the views, routines and triggers that a migration creates: {why}"
            )),
            Err(why) => Err(DatabaseCode::LoginName
                .refuse(format!("application = {:?}: {why}", self.spec.access.application))),
        }
    }
}

/// Login and host of that account: the one that the cluster file names, else the only one that fits. The error says why there is
/// none. `taken` are further candidates, whose privileges the lockout holds.
async fn account(
    session: &MariadbSession,
    spec: &DatabaseSpec,
    taken: Vec<[String; 2]>,
) -> Answer<Result<[String; 2], String>> {
    if let Some(login) = spec.access.superuser() {
        let query = format!(
            "select user, host from mysql.user where user = {} order by host <> '%', 2",
            sql::literal(login)
        );
        let account = session.texts::<2>(&query).await?.into_iter().next();
        return Ok(account.ok_or_else(|| "the server has no such account".to_owned()));
    }
    let mighty = accounts(session, &spec.name).await?.into_iter().filter(|account| account.opens);
    let mighty: BTreeSet<String> = mighty.map(|account| account.login).collect();
    let (database, owns) =
        (sql::literal(&spec.name), OWNS.map(|right| format!("{right}_priv = 'Y'")).join(" and "));
    let query = format!(
        "select user, host from mysql.db where {database} like db and host <> '' and {owns} order by host <> '%', 1, 2"
    );
    let mut owners = [session.texts::<2>(&query).await?, taken].concat();
    owners.retain(|[login, _]| {
        !mighty.contains(login)
            && match spec.access.application.as_str() {
                "" => {
                    !is_temporary(login)
                        && !spec.infrastructure.iter().any(|declared| declared.login == *login)
                }
                named => named == login,
            }
    });
    let logins = Vec::from_iter(owners.iter().map(|[login, _]| login.as_str()).collect::<BTreeSet<_>>());
    Ok(match (owners.first(), logins.len()) {
        (Some(owner), 1) => Ok(owner.clone()),
        (Some(_), _) => Err(format!(
            "{} could be the application's account; name it: application = \"LOGIN\"",
            logins.join(" or ")
        )),
        (None, _) => Err(format!("no account of the application has {} on {}.*", OWNS.join(", "), spec.name)),
    })
}

/// Makes `login` require TLS if the application's account does.
async fn copy_need_for_tls(session: &MariadbSession, application: &[String; 2], login: &str) -> Answer<()> {
    let [user, host] = application.each_ref().map(|text| sql::literal(text));
    let needs =
        format!("select count(*) from mysql.user where user = {user} and host = {host} and ssl_type <> ''");
    if session.value(&needs).await? != "0" {
        session.run(&format!("alter user {} require ssl", sql::account(login))).await?;
    }
    Ok(())
}
