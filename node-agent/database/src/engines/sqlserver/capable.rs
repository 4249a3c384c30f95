//! Tries what a rollout needs of the server, by real but harmless operations. The upgrade is too late to learn that the
//! administrator may not create logins.

use super::{
    Found, MsSql, SqlServer, neighbours, restore::drop_ours, session::SqlServerSession, snapshot, sql,
    sysadmin, writes,
};
use crate::{
    Answer, DatabaseCode, acts::Checks, advisory::Catalog as _, lockout::salted, shared::purpose::Purpose,
};
use async_trait::async_trait;
use lockkeeper_core::cluster::BackupMethod;

/// What logins and databases of a check are called before their random part.
const PREFIX: &str = "lk_check_";

/// What a check that crashed left: databases of ours that are older than an hour. A check takes seconds. A snapshot
/// comes before its database.
const LEFT: &str = "
    select name from sys.databases where name like N'lk[_]check[_]%' and create_date < dateadd(hour, -1, getdate()) order by name desc";

/// Whether the server forgets its counters of writes whenever nobody is in the database.
const AUTO_CLOSE: &str = "select convert(nvarchar(1), is_auto_close_on) from sys.databases where name = ";

#[async_trait]
impl Checks for SqlServer {
    async fn try_out(&self, found: &Found, restores: bool) -> Vec<(&'static str, Answer<String>)> {
        let mut acts = vec![
            ("create and drop a login", make_login(&found.server.session).await),
            ("lock out all clients", self.can_lock_out(found).await),
            (
                "end a session",
                self.end_session(found, "select convert(nvarchar(10), @@spid)", "VIEW SERVER STATE").await,
            ),
            ("see every write", self.see_writes(&found.server.session).await),
            ("read the catalog", self.describe(found).await),
        ];
        if !self.spec.access.migration_accounts.is_empty() {
            acts.push(("enable the migration accounts", self.could_hold(found).await));
        }
        acts.push(("effect on other databases", neighbours::check(self, found).await));
        if sysadmin::is_accepted(&self.spec) {
            acts.push(("migrate as sysadmin", sysadmin::check(&found.server.session, &self.spec).await));
        }
        acts.extend(self.could_switch(found).await);
        let snapshots = self.spec.backup_method == BackupMethod::Snapshot;
        if snapshots {
            acts.push(("revert it to a snapshot", self.may_revert(found).await));
        }
        if restores {
            acts.push(("back up a database", back_up(&found.server.session, snapshots).await));
        }
        acts.push(("disk space for a copy", self.free(found).await));
        acts
    }
}

impl SqlServer {
    /// A backup is proven by it, when users are out.
    async fn describe(&self, found: &Found) -> Answer<String> {
        let session = self.inside(found, &self.spec.name, Purpose::ReadAll).await?;
        Ok(format!("{} lines of catalog", MsSql::description(&session).await?.lines()))
    }

    async fn see_writes(&self, session: &SqlServerSession) -> Answer<String> {
        let closes = format!("{AUTO_CLOSE}{}", sql::literal(&self.spec.name));
        if session.value(&closes).await? != "0" {
            return Err(DatabaseCode::Unsupported.refuse(format!(
                "{} has AUTO_CLOSE on: the server would forget what was written, and a good backup would be refused",
                self.spec.name
            )));
        }
        writes::counter(session, &self.spec.name, crate::advisory::CounterScope::Everything).await
    }
}

/// Switched off before anybody can use it. Its password is known to nobody.
async fn make_login(session: &SqlServerSession) -> Answer<String> {
    let login = sql::name(&format!("{PREFIX}{}", uuid::Uuid::now_v7().simple()));
    let verifier = salted::of_nobody();
    session
        .run(&format!(
            "begin transaction; create login {login} with password = {verifier} hashed, check_policy = off; \
             alter login {login} disable; commit"
        ))
        .await?;
    session.run(&format!("drop login {login}")).await?;
    Ok("a disabled test login was created and dropped".to_owned())
}

/// A database of our own, to nowhere: a file would stay with the server, which has no statement that deletes it.
async fn back_up(session: &SqlServerSession, snapshots: bool) -> Answer<String> {
    for name in session.column(LEFT).await? {
        drop_ours(session, &name).await?;
    }
    let name = format!("{PREFIX}{}", uuid::Uuid::now_v7().simple());
    let quoted = sql::name(&name);
    session.run(&format!("create database {quoted}")).await?;
    let done = if snapshots {
        snapshot::try_out(session, &name)
            .await
            .map(|()| "a snapshot of an empty database was created and dropped")
    } else {
        let backup = format!("backup database {quoted} to disk = N'NUL' with copy_only, checksum");
        session
            .run(&backup)
            .await
            .map(|()| "an empty database was backed up to NUL; a restore is tested only when the backup is verified")
    };
    drop_ours(session, &name).await?;
    done.map(str::to_owned)
}
