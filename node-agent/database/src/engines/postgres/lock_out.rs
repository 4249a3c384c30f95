//! Keeping everybody out: in one transaction nobody may connect to the database any more.

use super::{
    ConnectedServers, Postgres, connect,
    fencing_table::FencedTransaction,
    principals,
    session::{Login, PostgresSession},
    taken::kept,
};
use crate::{
    Answer, DatabaseCode,
    acts::{LocksOut, Reach},
    lockout::{
        fencing_table::FencingRows,
        principals::{Sorted, no_leak, no_superusers, ours, sort},
    },
};
use async_trait::async_trait;
use lockkeeper_agent::host::Work;
use std::collections::BTreeSet;

/// Whether the session's login bypasses every lockout.
const IS_SUPERUSER: &str = "select current_setting('is_superuser')";

#[async_trait]
impl LocksOut for Postgres {
    async fn would_take(
        &self,
        work: &Work,
        found: &ConnectedServers,
        rows: &FencingRows,
        _sorted: Sorted,
    ) -> Answer<String> {
        let session = &found.primary.session;
        let mut taken = connect::would_take(session, &self.spec.name, kept(work, rows)?).await?;
        connect::add_superuser(session, &mut taken, self.spec.access.superuser()).await?;
        taken.to_log()
    }

    async fn keep_out(
        &self,
        work: &Work,
        found: &ConnectedServers,
        act: &FencedTransaction<'_>,
        migration_login: Option<&str>,
        writers: &BTreeSet<String>,
    ) -> Answer<(String, String)> {
        let (session, login) = (act.session(), &found.login);
        let sorted = self.sorted_by(session, login, writers, migration_login).await?;
        no_superusers(&sorted)?;
        let mut stay = principals::without_followers(session, sorted.stay).await?;
        if session.value(IS_SUPERUSER, &[]).await? != "on" {
            stay.insert(login.user.clone());
        }
        let mut taken = kept(work, &act.rows)?.unwrap_or_default();
        connect::add_superuser(session, &mut taken, self.spec.access.superuser()).await?;
        connect::take(session, &self.spec.name, &mut taken, &stay, migration_login).await?;
        // The lockout is not committed while somebody could still connect.
        no_leak(&self.sorted_by(session, login, writers, migration_login).await?)?;
        Ok((taken.to_text()?, format!("took {}", taken.told())))
    }

    /// Privileges reach a standby with the log; who still has them there would enter after a fail-over.
    async fn lock_out_everywhere(
        &self,
        found: &ConnectedServers,
        migration_login: Option<&str>,
    ) -> Answer<()> {
        // With a history it is the log that waits for them.
        for standby in found.standbys.iter().filter(|_| self.history.is_none()) {
            let writers = self.writers(found).await?;
            let there = self.sorted_by(&standby.session, &found.login, &writers, migration_login).await?;
            if let Some(role) = there.disable.first() {
                return Err(DatabaseCode::Primary.refuse(format!(
                    "{} has not yet replayed that {role} may not connect",
                    standby.instance
                )));
            }
        }
        Ok(())
    }

    async fn stop_jobs(&self, found: &ConnectedServers) -> Answer<()> {
        super::timescale::stop_jobs(&self.inspector(found).await?).await
    }

    async fn log_position(&self, found: &ConnectedServers) -> Option<String> {
        super::refused::position(&found.primary.session).await
    }

    fn taken(work: &Work, rows: &FencingRows) -> Answer<String> {
        Ok(format!("revoked: {}", kept(work, rows)?.unwrap_or_default().told()))
    }
}

impl Postgres {
    /// Everybody who could enter now, sorted, by a session that may be in the middle of an act.
    pub(super) async fn sorted_by(
        &self,
        session: &PostgresSession,
        admin: &Login,
        writers: &BTreeSet<String>,
        migration_login: Option<&str>,
    ) -> Answer<Sorted> {
        let connectors = self.within_reach(principals::connectors(session, &self.spec.name).await?);
        Ok(sort(connectors, writers, &self.spec.infrastructure, &ours(&admin.user, migration_login)))
    }
}
