//! Who could enter a database, and how an engine keeps a login out, lets it in, makes it and drops it.

use super::{
    fencing_table::{AccountLock, FencingTable},
    session::AdvisorySession,
};
use crate::{Answer, lockout::principals::Connector};
use async_trait::async_trait;
use lockkeeper_core::{cluster::DatabaseSpec, ids::ClusterId};
use std::collections::BTreeSet;

/// How an engine reads and changes logins. Statements run in the session that holds the fencing table's lock.
#[async_trait]
pub trait Logins: FencingTable {
    /// What is reported of a migration's login that is not dropped.
    const KEPT: &'static str;

    /// Every account of the server, with what it may do in `database`.
    async fn accounts(session: &AdvisorySession<Self>, database: &str) -> Answer<Vec<Account>>;

    /// Accounts that are not kept out of the server.
    async fn enabled(session: &AdvisorySession<Self>) -> Answer<BTreeSet<String>>;

    /// Whether a login that we make is kept out; `None` when there is none.
    async fn is_off(session: &AdvisorySession<Self>, login: &str) -> Answer<Option<bool>>;

    /// Keeps an account out from now on.
    fn off(account: &str) -> String;

    /// Lets an account in again.
    fn on(account: &str) -> String;

    /// Keeps accounts out of `database` for the group, by the names that [`Logins::accounts`] has for them.
    async fn keep_out(
        act: &AccountLock<'_, Self>,
        _group: &ClusterId,
        _database: &str,
        accounts: &BTreeSet<String>,
    ) -> Answer<()> {
        for account in accounts {
            act.session().run(&Self::off(account)).await?;
        }
        Ok(())
    }

    /// Waits for the end of what accounts began before they were locked out. `accounts` are all that the lockout covers,
    /// including those of an earlier try.
    async fn settled(
        _session: &AdvisorySession<Self>,
        _database: &str,
        _accounts: &BTreeSet<String>,
    ) -> Answer<()> {
        Ok(())
    }

    /// Ends logins that began before an account was locked and have stalled, where the session list does not show whose they are.
    async fn end_stalled_logins(_session: &AdvisorySession<Self>) -> Answer<()> {
        Ok(())
    }

    /// Gives back what [`Logins::keep_out`] took.
    async fn let_in(
        act: &AccountLock<'_, Self>,
        _group: &ClusterId,
        _database: &str,
        accounts: &BTreeSet<String>,
    ) -> Answer<()> {
        for account in accounts {
            act.session().run(&Self::on(account)).await?;
        }
        Ok(())
    }

    /// Those of `wanted` that are kept out, or gone.
    async fn missing(
        session: &AdvisorySession<Self>,
        _group: &ClusterId,
        _database: &str,
        wanted: &BTreeSet<String>,
    ) -> Answer<BTreeSet<String>> {
        Ok(wanted.difference(&Self::enabled(session).await?).cloned().collect())
    }

    /// Why an account cannot be kept out of one database without harm to others, for people.
    fn cannot(_account: &str) -> Option<String> {
        None
    }

    /// Whether an account has a way into `database` that has nothing to do with its work in others.
    fn is_apart(_account: &str, _database: &str) -> bool {
        false
    }

    /// Whether an account is that of a service of the server itself, as which nobody else can log in.
    fn is_service(_account: &str) -> bool {
        false
    }

    /// Refuses if the rights that come with the database would let the migration lift the lockout.
    async fn harmless_owner(session: &AdvisorySession<Self>, spec: &DatabaseSpec) -> Answer<()>;

    /// Statements that create the migration's login, disabled, with all it needs in the database. After a crash, some of
    /// that may exist already.
    fn made(spec: &DatabaseSpec, login: &str, verifier: &str) -> Vec<String>;

    /// Drops the migration's login, unless something would stop working without it. Returns what became of it.
    async fn unmake(session: &AdvisorySession<Self>, spec: &DatabaseSpec, login: &str) -> Answer<String>;
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Account {
    /// What it is called where it is kept out. MariaDB: `login@host`, with ` on DATABASE` if only that is taken from it.
    pub name: String,
    pub login: String,
    /// Whether it is kept out of the server.
    pub locked: bool,
    /// Whether it has any way into the database.
    pub enters: bool,
    /// Whether it can write there.
    pub writes: bool,
    /// Whether it could let others in.
    pub opens: bool,
}

/// Those who could log in and enter.
pub fn connectors(accounts: &[Account]) -> Vec<Connector> {
    let can = accounts.iter().filter(|account| !account.locked && account.enters);
    can.map(|a| Connector { account: a.name.clone(), login: a.login.clone(), superuser: a.opens }).collect()
}

/// Logins of whom at least one account could write. A session does not tell by which one it came in.
pub fn writers(accounts: &[Account]) -> BTreeSet<String> {
    accounts.iter().filter(|account| account.writes).map(|account| account.login.clone()).collect()
}
