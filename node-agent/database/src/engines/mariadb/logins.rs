//! How an account is locked, unlocked, made and dropped.

use super::{
    Flavor, Maria, mysql,
    principals::{self, Lockout},
    privileges,
    session::MariadbSession,
    sql,
};
use crate::{
    Answer, DatabaseCode,
    advisory::{
        fencing_table::AccountLock,
        logins::{Account, Logins},
    },
};
use async_trait::async_trait;
use lockkeeper_core::{cluster::DatabaseSpec, ids::ClusterId};
use std::collections::BTreeSet;

/// Accounts that are not locked.
const UNLOCKED: &str = "
    select concat(user, '@', host) from mysql.global_priv
    where coalesce(json_value(priv, '$.account_locked'), '0') = '0' and json_value(priv, '$.is_role') is null";

/// What stops working when the account it acts as is gone.
const MADE_BY: &str = "
    select concat('view ', table_schema, '.', table_name) from information_schema.views where definer = {who}
    union all select concat(lower(routine_type), ' ', routine_schema, '.', routine_name)
              from information_schema.routines where definer = {who}
    union all select concat('trigger ', trigger_schema, '.', trigger_name) from information_schema.triggers where definer = {who}
    union all select concat('event ', event_schema, '.', event_name) from information_schema.events where definer = {who}";

#[async_trait]
impl Logins for Maria {
    const KEPT: &'static str = "kept, cannot log in, as it is the definer of views or routines";

    async fn accounts(session: &MariadbSession, database: &str) -> Answer<Vec<Account>> {
        principals::accounts(session, database).await
    }

    async fn enabled(session: &MariadbSession) -> Answer<BTreeSet<String>> {
        let unlocked = session.flavor().pick(UNLOCKED, mysql::accounts::UNLOCKED);
        Ok(session.column(unlocked).await?.into_iter().collect())
    }

    async fn is_off(session: &MariadbSession, login: &str) -> Answer<Option<bool>> {
        let locked = session
            .column(&format!(
                "select {} from {} where user = {} and host = '%'",
                session.flavor().locked(),
                session.flavor().accounts(),
                sql::literal(login)
            ))
            .await?;
        Ok(locked.first().map(|locked| locked != "0"))
    }

    fn off(account: &str) -> String {
        format!("alter user {} account lock", sql::account(account))
    }

    fn on(account: &str) -> String {
        format!("alter user {} account unlock", sql::account(account))
    }

    /// Locks accounts that have nothing else on the server. From the others what they have on the database is taken.
    async fn keep_out(
        act: &AccountLock<'_, Self>,
        group: &ClusterId,
        database: &str,
        accounts: &BTreeSet<String>,
    ) -> Answer<()> {
        let session = act.session();
        let mut apart = BTreeSet::new();
        for name in accounts {
            match Lockout::of(name, database) {
                (account, Lockout::Take) => drop(apart.insert(account)),
                (account, Lockout::Lock | Lockout::Cannot) => session.run(&Self::off(account)).await?,
            }
        }
        let whom = principals::grantees(session, database, &apart).await?;
        privileges::take(act, group, database, &whom).await
    }

    async fn settled(session: &MariadbSession, database: &str, accounts: &BTreeSet<String>) -> Answer<()> {
        let apart =
            accounts.iter().map(|name| Lockout::of(name, database)).filter(|(_, way)| *way == Lockout::Take);
        let login = |(account, _): (&str, Lockout)| {
            account.rsplit_once('@').map_or(account, |(login, _)| login).to_owned()
        };
        let logins = apart.map(login).collect();
        super::galera::synchronize_peers(session).await?;
        for peer in &session.peers {
            peer.unless_gone(session, privileges::settled(&peer.session, database, &logins)).await?;
        }
        privileges::settled(session, database, &logins).await
    }

    async fn end_stalled_logins(session: &MariadbSession) -> Answer<()> {
        if session.is_mysql() { mysql::end_stalled_logins(session).await } else { Ok(()) }
    }

    async fn let_in(
        act: &AccountLock<'_, Self>,
        group: &ClusterId,
        database: &str,
        accounts: &BTreeSet<String>,
    ) -> Answer<()> {
        for name in accounts {
            if let (account, Lockout::Lock) = Lockout::of(name, database) {
                act.session().run(&Self::on(account)).await?;
            }
        }
        privileges::give_back(act, group, database).await
    }

    /// Whatever the fencing table still lists as revoked counts as missing, for any account.
    async fn missing(
        session: &MariadbSession,
        group: &ClusterId,
        database: &str,
        wanted: &BTreeSet<String>,
    ) -> Answer<BTreeSet<String>> {
        let enabled = Self::enabled(session).await?;
        let locked = wanted.iter().filter(|name| {
            let (account, way) = Lockout::of(name, database);
            way == Lockout::Lock && !enabled.contains(account)
        });
        let mut missing: BTreeSet<String> = locked.cloned().collect();
        if !privileges::noted(session, group, database).await?.is_empty() {
            missing.insert(format!("privileges on {database}"));
            missing
                .extend(wanted.iter().filter(|name| Lockout::of(name, database).1 == Lockout::Take).cloned());
        }
        Ok(missing)
    }

    fn cannot(account: &str) -> Option<String> {
        let (account, way) = Lockout::of(account, "");
        (way == Lockout::Cannot).then(|| format!("{account} (by privileges on several databases)"))
    }

    fn is_apart(account: &str, database: &str) -> bool {
        Lockout::of(account, database).1 == Lockout::Take
    }

    /// The migration gets the role that `owner` names, besides all privileges on the database. That role must not be able
    /// to lift the lockout.
    async fn harmless_owner(session: &MariadbSession, spec: &DatabaseSpec) -> Answer<()> {
        let owner = &spec.owner;
        if owner.is_empty() {
            return Ok(());
        }
        match principals::role_opens(session, &spec.name, owner).await? {
            Some(false) => Ok(()),
            Some(true) => Err(DatabaseCode::MightyOwner.refuse(format!(
                "the role {owner} may unlock accounts: a login that has it could lift the lockout"
            ))),
            None => Err(DatabaseCode::Statement
                .refuse(format!("the owner {owner:?} of {} is not a role of the server", spec.name))),
        }
    }

    fn made(spec: &DatabaseSpec, login: &str, verifier: &str) -> Vec<String> {
        if Flavor::declared(spec) == Flavor::MySql {
            return mysql::accounts::create(spec, login, verifier);
        }
        let account = sql::account(login);
        let like = format!(
            "{account} identified via mysql_native_password using {} with max_user_connections {} account lock",
            sql::literal(verifier),
            spec.access.connections()
        );
        let mut statements = vec![
            format!("create user if not exists {like}"),
            format!("alter user {like}"),
            format!("grant all privileges on {}.* to {account}", sql::pattern(&spec.name)),
        ];
        if !spec.owner.is_empty() {
            let role = sql::literal(&spec.owner);
            statements.push(format!("grant {role} to {account}"));
            statements.push(format!("set default role {role} for {account}"));
        }
        statements
    }

    async fn unmake(session: &MariadbSession, _spec: &DatabaseSpec, login: &str) -> Answer<String> {
        let who = sql::literal(&format!("{login}@%"));
        let made = session.column(&MADE_BY.replace("{who}", &who)).await?;
        if made.is_empty() {
            session.run(&format!("drop user if exists {}", sql::account(login))).await?;
            return Ok("dropped".to_owned());
        }
        // They act with its privileges, so it keeps those that they can need.
        for privilege in session.flavor().definer_privileges() {
            let _never_given =
                session.try_rows(&format!("revoke {privilege} on *.* from {}", sql::account(login))).await?;
        }
        Ok(format!("kept locked, as it is the definer of: {}", made.join(", ")))
    }
}
