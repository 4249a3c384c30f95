//! Giving back the privilege to connect.

use super::{
    ConnectedServers, Postgres, connect,
    fencing_table::FencedTransaction,
    session::PostgresSession,
    shared, sql,
    taken::{Taken, wanted},
};
use crate::{
    Answer,
    acts::{Opens, RevokedAccess},
    lockout::{captured::is_locked_out, fencing_table::FencingRows},
};
use async_trait::async_trait;
use lockkeeper_agent::host::Work;
use std::collections::BTreeSet;

/// Roles that may log in.
const CAN_LOG_IN: &str = "select rolname::text from pg_roles where rolcanlogin order by 1";

#[async_trait]
impl Opens for Postgres {
    async fn revoked_access(
        &self,
        work: &Work,
        found: &ConnectedServers,
        rows: &FencingRows,
    ) -> Answer<RevokedAccess> {
        let (session, name, wanted) = (&found.primary.session, &self.spec.name, wanted(work, rows)?);
        let mut missing = connect::missing(session, name, &wanted).await?;
        missing.extend(switched_off(session, &wanted).await?);
        let told = wanted.told();
        Ok(RevokedAccess {
            open: format!("{told} restored"),
            kept_out: format!("{missing:?} locked out"),
            still: format!("access to {name} is not restored for {missing:?}"),
            given: format!("access restored and verified: {told}"),
            missing,
        })
    }

    async fn give_back(
        &self,
        work: &Work,
        act: &FencedTransaction<'_>,
        missing: Vec<String>,
    ) -> Answer<(String, String)> {
        let (session, wanted) = (act.session(), wanted(work, &act.rows)?);
        if is_locked_out(work, &act.rows) {
            let off = switched_off(session, &wanted).await?;
            if !off.is_empty() {
                shared::lock(session).await?;
            }
            for role in &off {
                session.run(&format!("alter role {} login", sql::name(role))).await?;
            }
            connect::give_back(session, &self.spec.name, &wanted).await?;
        }
        let detail = format!("gave back {}; missing were {missing:?}", wanted.told());
        Ok((Taken { lent: BTreeSet::new(), ..wanted }.to_text()?, detail))
    }

    async fn start_jobs(&self, found: &ConnectedServers) -> Answer<()> {
        // Users are let in whatever becomes of this.
        if let Err(refusal) =
            async { super::timescale::start_jobs(&self.inspector(found).await?).await }.await
        {
            tracing::warn!(database = %self.name, %refusal, "TimescaleDB's jobs, if it has any, could not be started");
        }
        Ok(())
    }

    async fn refused_since(&self, found: &ConnectedServers, position: &str) -> Option<String> {
        super::refused::since(&found.primary.session, position, &self.spec.name).await
    }

    fn read_back(work: &Work, rows: &FencingRows) -> Answer<String> {
        match &work.captured {
            Some(text) => Taken::parse(text)?.to_log(),
            None => wanted(work, rows)?.to_log(),
        }
    }
}

/// Logins that were switched off and that still are.
async fn switched_off(session: &PostgresSession, wanted: &Taken) -> Answer<BTreeSet<String>> {
    let Some(logins) = &wanted.logins else { return Ok(BTreeSet::new()) };
    let enabled: BTreeSet<String> = session.column(CAN_LOG_IN, &[]).await?.into_iter().collect();
    Ok(logins.difference(&enabled).cloned().collect())
}
