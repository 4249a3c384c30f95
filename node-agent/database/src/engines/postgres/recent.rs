//! Takes up the sessions of a moment ago; see [`RecentSessions`].

use super::{
    fencing_table::{FENCING_DATABASE, ServerSession},
    session::{Instance, Login, PostgresSession, Purpose, Spare},
};
use crate::{Answer, shared::recent::RecentSessions};
use tokio::time::{Instant, timeout};

impl RecentSessions {
    /// A session for the fencing table: the cached one if it still answers, or else a new one, which replaces it.
    pub(super) async fn server(&self, instance: &Instance, login: &Login) -> Answer<ServerSession> {
        if let Some((session, standby)) = self.again(instance, FENCING_DATABASE, login).await {
            return Ok(ServerSession {
                session,
                instance: instance.clone(),
                has_fencing_table: true,
                standby,
            });
        }
        let began = Instant::now();
        let server = ServerSession::open(instance, login, Purpose::FencingTable).await?;
        // A session in any other database would not see a fencing database that is created meanwhile.
        if server.has_fencing_table {
            self.keep(
                (&server.session.instance, FENCING_DATABASE),
                login,
                began,
                Box::new(server.session.spare()),
            );
        }
        Ok(server)
    }

    /// The same for a session that reads the catalog of the application's `database`, which `open` would open.
    pub(super) async fn inspector(
        &self,
        (instance, database): (&Instance, &str),
        login: &Login,
        open: impl Future<Output = Answer<PostgresSession>>,
    ) -> Answer<PostgresSession> {
        if let Some((session, _standby)) = self.again(instance, database, login).await {
            return Ok(session);
        }
        let began = Instant::now();
        let session = open.await?;
        self.keep((&session.instance, database), login, began, Box::new(session.spare()));
        Ok(session)
    }

    /// The kept session, and whether its server replays another one.
    async fn again(
        &self,
        instance: &Instance,
        database: &str,
        login: &Login,
    ) -> Option<(PostgresSession, bool)> {
        let session = self.take((instance, database), login, Spare::take)?;
        // What is wrong with a server that fails here is for a new login to tell.
        let standby = timeout(self.fresh, session.is_in_recovery()).await.ok()?.ok()?;
        Some((session, standby))
    }
}
