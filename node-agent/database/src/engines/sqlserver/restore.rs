//! Databases made from a set beside the live one: under a new name, never over one that is there.

use super::{
    Found, SqlServer, fencing_table,
    media::{Medium, unreadable},
    session::SqlServerSession,
    snapshot,
    sql::{literal, name},
};
use crate::{Answer, DatabaseCode, backup::set::BackupSet, lockout::sessions::SAMPLE_GAP};
use lockkeeper_core::ids::ClusterId;

/// Longest name of a database, in characters; all of ours are ASCII.
pub(super) const NAME_MAX: usize = 128;

/// What a restore does not bring back: whose it is, whom it trusts, and its broker. Statistics are no longer made beside the sessions once
/// a database had to be closed for another name.
const PROPERTIES: &str = "
    select coalesce(suser_sname(owner_sid), N''), convert(nvarchar(1), is_trustworthy_on), convert(nvarchar(1), is_db_chaining_on),
           convert(nvarchar(1), is_broker_enabled), convert(nvarchar(1), is_auto_update_stats_async_on)
    from sys.databases where name = ";

/// Ends one who is in a database of ours: only sessions of Lockkeeper are. Until the server notices that an agent is gone it goes on
/// with its restore, and the database cannot be dropped.
const END_ONE: &str = "
    declare @id int = (select top 1 l.request_session_id from sys.dm_tran_locks l
        join sys.dm_exec_sessions s on s.session_id = l.request_session_id
        where l.resource_type = 'DATABASE' and l.resource_database_id = db_id({literal})
            and l.request_session_id <> @@spid and s.is_user_process = 1);
    if @id is not null begin declare @kill nvarchar(20) = N'kill ' + convert(nvarchar(10), @id); exec (@kill) end";

/// How often a drop is tried again: a session that is ended first undoes what it did.
const ROUNDS: u32 = 100;

/// Statements that give a restored database what its backup does not hold, with `{database}` for its quoted name.
pub(super) async fn properties(session: &SqlServerSession, database: &str) -> Answer<Vec<String>> {
    let found = session.texts::<5>(&format!("{PROPERTIES}{}", literal(database))).await?;
    let Some([owner, trusted, chained, broker, statistics]) = found.into_iter().next() else {
        return Err(DatabaseCode::QueryShape.refuse("the server does not say whose the database is"));
    };
    let mut statements = Vec::new();
    if !owner.is_empty() {
        statements.push(format!("alter authorization on database::{{database}} to {}", name(&owner)));
    }
    for (is, option) in [
        (trusted, "trustworthy on"),
        (chained, "db_chaining on"),
        // It waits for every session in the database, which is locked.
        (broker, "enable_broker with rollback immediate"),
        (statistics, "auto_update_statistics_async on"),
    ] {
        if is == "1" {
            statements.push(format!("alter database {{database}} set {option}"));
        }
    }
    Ok(statements)
}

/// Reads every page and every structure of a database; the first fault is an error.
pub(super) async fn check_pages(session: &SqlServerSession, database: &str) -> Answer<()> {
    let checked = session.run(&format!("dbcc checkdb ({}) with no_infomsgs", literal(database))).await;
    checked.map_err(|no| unreadable(no, &[DatabaseCode::Statement]))
}

impl SqlServer {
    /// Makes the database `beside`, which must not be there; when that fails it is dropped again.
    pub(super) async fn restore_as(
        &self,
        found: &Found,
        set: &BackupSet,
        beside: &str,
        group: &ClusterId,
    ) -> Answer<()> {
        if beside.len() > NAME_MAX {
            return Err(DatabaseCode::LoginName.refuse(format!("{beside} is too long for a database's name")));
        }
        let (medium, session) = (Medium::of(&set.manifest.make)?, &found.server.session);
        medium.there(session).await?;
        let parts = medium.parts(session).await?;
        fencing_table::announce(&found.server, &found.login, group, beside).await?;
        let made = medium.restore(session, beside, &parts).await;
        if made.is_err() {
            self.clear(found, beside, group).await;
        }
        made
    }

    /// Drops a copy that is of no use. What cannot be dropped now is swept by the next attempt, and must not hide why.
    pub(super) async fn clear(&self, found: &Found, beside: &str, group: &ClusterId) {
        if let Err(left) = self.drop_beside(found, beside, group).await {
            tracing::warn!(database = %self.name, %beside, %left, "a copy stays until the next attempt");
        }
    }

    /// Drops what this group left beside this database, whoever crashed over it.
    pub(super) async fn sweep_scratch(&self, found: &Found, group: &ClusterId) -> Answer<()> {
        // A snapshot is a set, and no scratch.
        let all = fencing_table::beside(&found.server, group).await?;
        for beside in all.iter().filter(|beside| !beside.starts_with(snapshot::PREFIX)) {
            self.drop_beside(found, beside, group).await?;
        }
        Ok(())
    }

    /// Drops a database of ours, and forgets it.
    pub(super) async fn drop_beside(&self, found: &Found, beside: &str, group: &ClusterId) -> Answer<()> {
        drop_ours(&found.server.session, beside).await?;
        fencing_table::forget_beside(&found.server, group, beside).await
    }
}

/// Ends whoever has stayed in a database of ours.
pub(super) async fn end_sessions(session: &SqlServerSession, database: &str) -> Answer<()> {
    let inside = format!(
        "select distinct convert(nvarchar(10), request_session_id) from sys.dm_tran_locks \
         where resource_type = 'DATABASE' and request_session_id <> @@spid and resource_database_id = db_id({})",
        literal(database)
    );
    for _ in session.column(&inside).await? {
        drop(session.try_rows(&END_ONE.replace("{literal}", &literal(database))).await?);
    }
    Ok(())
}

/// Drops a database of ours, if it is there.
pub(super) async fn drop_ours(session: &SqlServerSession, database: &str) -> Answer<()> {
    let (quoted, text) = (name(database), literal(database));
    let end = END_ONE.replace("{literal}", &text);
    let dropped = format!("if db_id({text}) is not null drop database {quoted}");
    let mut left = ROUNDS;
    loop {
        // Whoever is in it may go by itself meanwhile; if not, the drop tells.
        drop(session.try_rows(&end).await?);
        match session.run(&dropped).await {
            Err(refusal) if refusal.code == DatabaseCode::Statement && left > 0 => left -= 1,
            answer => return answer,
        }
        tokio::time::sleep(SAMPLE_GAP).await;
    }
}
