//! How accounts are locked out and admitted one by one. The intent is written to the fencing table first, and the statement
//! that admits somebody comes last and is checked.

use super::{
    ConnectedServer, Engine,
    fencing_table::{AccountLock, FencingTable},
    logins::{Account, connectors, writers},
    session::AdvisorySession,
};
use crate::{
    Answer, DatabaseCode,
    acts::{Acting, Admits, Closes, LocksOut, LoginAdapter, MigrationLogin, Opens, Reach, RevokedAccess},
    lockout::{
        captured::{CapturedLogins, is_locked_out, taken, wanted},
        fencing_table::{FencingRows, GrantRow, GrantState, LockoutRow, LockoutState},
        principals::{Sorted, no_leak, no_superusers, ours, sort},
        sessions,
    },
};
use async_trait::async_trait;
use lockkeeper_agent::host::Work;
use std::collections::BTreeSet;

#[async_trait]
impl<E: Engine> LocksOut for LoginAdapter<E> {
    async fn would_take(
        &self,
        work: &Work,
        _found: &ConnectedServer<E>,
        rows: &FencingRows,
        sorted: Sorted,
    ) -> Answer<String> {
        taken(work, rows, sorted.disable)?.to_text()
    }

    async fn keep_out(
        &self,
        work: &Work,
        found: &ConnectedServer<E>,
        act: &AccountLock<'_, E>,
        migration_login: Option<&str>,
        _writers: &BTreeSet<String>,
    ) -> Answer<(String, String)> {
        let (session, database) = (act.session(), self.spec.name.as_str());
        let accounts = E::accounts(session, database).await?;
        let sorted = self.sort(found, &accounts, migration_login);
        no_superusers(&sorted)?;
        let mut captured = taken(work, &act.rows, sorted.disable.clone())?;
        captured.logins.extend(shared(act, work, &accounts).await?);
        let text = captured.to_text()?;
        // What is taken is known before it is taken.
        act.put_lockout(&LockoutRow {
            group: work.cluster.clone(),
            token: work.token,
            state: LockoutState::Locking,
            captured: text.clone(),
            live: String::new(),
        })
        .await?;
        E::keep_out(act, &work.cluster, database, &sorted.disable).await?;
        self.end_stalled_logins(session).await?;
        E::settled(session, database, &captured.logins).await?;
        no_leak(&self.sorted(found, migration_login).await?)?;
        Ok((text, format!("{} {:?}", E::WORDS.off, sorted.disable)))
    }

    fn taken(work: &Work, rows: &FencingRows) -> Answer<String> {
        let captured =
            rows.lockout(&work.cluster).map(|lockout| lockout.captured.as_str()).unwrap_or_default();
        Ok(format!("{}s locked out {captured}", E::LOGIN))
    }
}

#[async_trait]
impl<E: Engine> Admits for LoginAdapter<E> {
    async fn harmless_owner(&self, found: &ConnectedServer<E>) -> Answer<()> {
        E::harmless_owner(&found.server.session, &self.spec).await
    }

    async fn let_in(
        &self,
        work: &Work,
        found: &ConnectedServer<E>,
        act: &AccountLock<'_, E>,
        MigrationLogin { login, verifier, .. }: MigrationLogin<'_>,
        row: &GrantRow,
    ) -> Answer<String> {
        self.harmless_owner(found).await?;
        no_leak(&self.sorted(found, Some(login)).await?)?;
        let declared = self.account_of(&row.member).is_some();
        if declared {
            // An interrupted run of this step may have elevated it.
            if is_ours(work, &act.rows) {
                self.withdraw(work, act, login).await?;
            }
            migration_account(&E::accounts(act.session(), &self.spec.name).await?, login, &self.spec.name)?;
        // Logins bear no mark, so the fencing table says whose it is: it has the attempt before the login exists. Of
        // databases that are migrated together, the first has created the login.
        } else if self.spec.access.migrated_with.is_none()
            && act.rows.grant(&work.cluster, work.token).is_none()
            && E::is_off(act.session(), login).await?.is_some()
        {
            return Err(DatabaseCode::LoginName.refuse(format!(
                "the server has {} {login} that Lockkeeper did not create",
                E::WORDS.a_login
            )));
        }
        act.put_grant(&GrantRow { state: GrantState::Opening, ..row.clone() }, login).await?;
        if !declared {
            for statement in E::made(&self.spec, login, verifier) {
                act.session().run(&statement).await?;
            }
            E::lend(self, act.session(), work, login).await?;
        }
        act.still_ours().await?;
        let service = self.locked_service(work, &act.rows)?.map(E::on);
        for statement in [E::elevate(&self.spec, login), service].into_iter().flatten() {
            act.session().run(&statement).await?;
        }
        act.session().run(&E::on(login)).await?;
        Ok(String::new())
    }

    async fn can_log_in(&self, found: &ConnectedServer<E>, login: &str) -> Answer<bool> {
        Ok(E::is_off(&found.server.session, login).await? == Some(false))
    }

    async fn turn_out(
        &self,
        _work: &Work,
        found: &ConnectedServer<E>,
        act: AccountLock<'_, E>,
        login: &str,
        writers: &BTreeSet<String>,
    ) -> Answer<()> {
        let classifier = self.session_classifier(&found.login, writers, Some(login));
        // Ending the session ends the act.
        sessions::turn_out(act.session(), &self.spec.name, &classifier).await?;
        no_leak(&self.sorted(found, Some(login)).await?)
    }
}

#[async_trait]
impl<E: Engine> Closes for LoginAdapter<E> {
    async fn keep_migration_out(&self, work: &Work, act: &AccountLock<'_, E>, login: &str) -> Answer<()> {
        if is_ours(work, &act.rows) {
            self.withdraw(work, act, login).await?;
        }
        if is_ours(work, &act.rows) && E::is_off(act.session(), login).await? == Some(false) {
            act.session().run(&E::off(login)).await?;
        }
        self.end_stalled_logins(act.session()).await
    }

    async fn drop_migration_login(
        &self,
        work: &Work,
        act: &AccountLock<'_, E>,
        login: &str,
    ) -> Answer<String> {
        // Until its sessions were ended, a sysadmin could enable logins again.
        if E::demote(&self.spec, login).is_some() {
            self.keep_migration_out(work, act, login).await?;
        }
        if self.is_declared(login) {
            Ok(format!("kept {}", E::WORDS.off))
        } else if is_ours(work, &act.rows) {
            // A first start that stayed in service ends after the unlocking.
            if !is_locked_out(work, &act.rows) {
                E::hand_over(self, act.session(), &[login.to_owned()]).await?;
            }
            E::unmake(act.session(), &self.spec, login).await
        } else {
            Ok("never created".to_owned())
        }
    }

    async fn left_of_migration(
        &self,
        work: &Work,
        found: &ConnectedServer<E>,
        rows: &FencingRows,
        login: &str,
    ) -> Answer<Option<&'static str>> {
        Ok(match E::is_off(&found.server.session, login).await? {
            None => Some("gone"),
            Some(_) if !is_ours(work, rows) => Some("an unrelated login of the same name"),
            Some(off) if self.is_declared(login) => off.then_some(E::WORDS.off),
            Some(off) => off.then_some(E::KEPT),
        })
    }
}

#[async_trait]
impl<E: Engine> Opens for LoginAdapter<E> {
    async fn revoked_access(
        &self,
        work: &Work,
        found: &ConnectedServer<E>,
        rows: &FencingRows,
    ) -> Answer<RevokedAccess> {
        let (wanted, words) = (wanted(work, rows)?, E::WORDS);
        let missing = E::missing(&found.server.session, &work.cluster, &self.spec.name, &wanted).await?;
        Ok(RevokedAccess {
            open: format!("{}s {wanted:?} {}", E::LOGIN, words.on),
            kept_out: format!("{missing:?} {}", words.off),
            still: format!("{missing:?} are still {}", words.off),
            given: format!("{} {}s unlocked and verified: {wanted:?}", wanted.len(), E::LOGIN),
            missing: missing.into_iter().collect(),
        })
    }

    async fn give_back(
        &self,
        work: &Work,
        act: &AccountLock<'_, E>,
        missing: Vec<String>,
    ) -> Answer<(String, String)> {
        let (wanted, missing) = (wanted(work, &act.rows)?, missing.into_iter().collect());
        act.still_ours().await?;
        E::let_in(act, &work.cluster, &self.spec.name, &missing).await?;
        let attempts =
            act.rows.grants.iter().filter(|row| row.group == work.cluster && row.rollout == work.rollout);
        let logins: Answer<Vec<_>> = attempts.map(|row| self.login_of(row.token, &row.member)).collect();
        E::hand_over(self, act.session(), &logins?).await?;
        let detail = format!("{} {missing:?} of {wanted:?}", E::WORDS.on);
        Ok((CapturedLogins { logins: wanted }.to_text()?, detail))
    }

    fn read_back(work: &Work, rows: &FencingRows) -> Answer<String> {
        match &work.captured {
            Some(text) => CapturedLogins::parse(text)?.to_text(),
            None => CapturedLogins { logins: wanted(work, rows)? }.to_text(),
        }
    }
}

impl<E: Engine> LoginAdapter<E> {
    /// Not in a self-test: nobody knows whose they are.
    async fn end_stalled_logins(&self, session: &AdvisorySession<E>) -> Answer<()> {
        if self.confined_to.is_some() { Ok(()) } else { E::end_stalled_logins(session).await }
    }

    /// The service login, if this group's lockout disabled it and will enable it in the end.
    fn locked_service(&self, work: &Work, rows: &FencingRows) -> Answer<Option<&str>> {
        let Some(service) = self.service_login() else { return Ok(None) };
        Ok(taken(work, rows, BTreeSet::new())?.logins.contains(service).then_some(service))
    }

    /// Takes back what an attempt got by the cluster file's consent.
    async fn withdraw(&self, work: &Work, act: &AccountLock<'_, E>, login: &str) -> Answer<()> {
        let service = self.locked_service(work, &act.rows)?.map(E::off);
        for statement in [E::demote(&self.spec, login), service].into_iter().flatten() {
            act.session().run(&statement).await?;
        }
        Ok(())
    }

    /// Whether the migration's login is the site's own, which is neither created nor dropped.
    fn is_declared(&self, login: &str) -> bool {
        self.spec.access.migration_accounts.values().any(|account| account == login)
    }

    /// Whether every declared account could hold a grant, and is of no use to anybody without one.
    pub(crate) async fn could_hold(&self, found: &ConnectedServer<E>) -> Answer<String> {
        let accounts = E::accounts(&found.server.session, &self.spec.name).await?;
        for login in self.spec.access.migration_accounts.values() {
            if !migration_account(&accounts, login, &self.spec.name)?.locked {
                return Err(DatabaseCode::LoginName.refuse(format!(
                    "the migration account {login} can log in outside a migration attempt, so others may \
                     be using it: {}",
                    E::off(login)
                )));
            }
        }
        Ok(format!("{} accounts, all {}", self.spec.access.migration_accounts.len(), E::WORDS.off))
    }

    /// Accounts by what becomes of them.
    pub(super) fn sort(
        &self,
        found: &ConnectedServer<E>,
        accounts: &[Account],
        migration_login: Option<&str>,
    ) -> Sorted {
        let ours = ours(&found.login.user, migration_login);
        let writers = writers(accounts);
        let mut sorted =
            sort(self.within_reach(connectors(accounts)), &writers, &self.spec.infrastructure, &ours);
        if let Some(service) = migration_login.and(self.service_login())
            && sorted.disable.remove(service)
        {
            sorted.keep.push(format!("{service} (service_login)"));
        }
        let (services, others) =
            sorted.undeclared_superusers.into_iter().partition::<Vec<_>, _>(|account| E::is_service(account));
        sorted.undeclared_superusers = others;
        sorted.keep.extend(services.iter().map(|account| format!("{account} (a service of the server)")));
        sorted.undeclared_superusers.extend(sorted.disable.iter().filter_map(|account| E::cannot(account)));
        sorted
    }
}

/// Accounts with access to this database that the group's lockouts of other databases have locked already. Each lockout
/// must list all that it keeps out.
async fn shared<E: FencingTable>(
    act: &AccountLock<'_, E>,
    work: &Work,
    accounts: &[Account],
) -> Answer<BTreeSet<String>> {
    let mut elsewhere = BTreeSet::new();
    for captured in act.captured_elsewhere(&work.cluster).await? {
        elsewhere.extend(CapturedLogins::parse(&captured)?.logins);
    }
    let kept = accounts.iter().filter(|a| a.locked && a.enters && elsewhere.contains(&a.name));
    Ok(kept.map(|account| account.name.clone()).collect())
}

/// A declared account, unless it could not upgrade the database, or could do more.
fn migration_account<'a>(accounts: &'a [Account], login: &str, database: &str) -> Answer<&'a Account> {
    let refuse =
        |code: DatabaseCode, why: &str| Err(code.refuse(format!("the migration account {login} {why}")));
    match accounts.iter().find(|account| account.name == login) {
        None => refuse(DatabaseCode::LoginName, "has no login on the server (the name is case-sensitive)"),
        Some(account) if account.opens => refuse(DatabaseCode::MightyOwner, "could lift the lockout"),
        Some(account) if !account.writes => {
            refuse(DatabaseCode::LoginName, &format!("may not write in {database}"))
        }
        Some(account) => Ok(account),
    }
}

/// Whether this group ever created the attempt's login: only an admitted attempt names its migrating node.
fn is_ours(work: &Work, rows: &FencingRows) -> bool {
    rows.grant(&work.cluster, work.token).is_some_and(|row| !row.member.is_empty())
}
