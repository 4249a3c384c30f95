//! Takes up the sessions of a moment ago; see [`RecentSessions`].

use super::{
    ledger::{LEDGER, Server},
    session::{Instance, Login, Purpose, Session, Spare},
};
use crate::{Answer, shared::recent::RecentSessions};
use tokio::time::{Instant, timeout};

impl RecentSessions {
    /// A session that may work the ledger: the kept one if it still answers, or else a new one, which is kept in its place.
    pub(super) async fn server(&self, instance: &Instance, login: &Login) -> Answer<Server> {
        if let Some((session, standby)) = self.again(instance, LEDGER, login).await {
            return Ok(Server { session, instance: instance.clone(), has_ledger: true, standby });
        }
        let began = Instant::now();
        let server = Server::open(instance, login, Purpose::Ledger).await?;
        // Any other database would hide a ledger that is made meanwhile.
        if server.has_ledger {
            self.keep((&server.session.instance, LEDGER), login, began, Box::new(server.session.spare()));
        }
        Ok(server)
    }

    /// The same for a session that reads the catalog of the application's `database`, which `open` would open.
    pub(super) async fn inspector(
        &self,
        (instance, database): (&Instance, &str),
        login: &Login,
        open: impl Future<Output = Answer<Session>>,
    ) -> Answer<Session> {
        if let Some((session, _standby)) = self.again(instance, database, login).await {
            return Ok(session);
        }
        let began = Instant::now();
        let session = open.await?;
        self.keep((&session.instance, database), login, began, Box::new(session.spare()));
        Ok(session)
    }

    /// The kept session, and whether its server replays another one.
    async fn again(&self, instance: &Instance, database: &str, login: &Login) -> Option<(Session, bool)> {
        let session = self.take((instance, database), login, Spare::take)?;
        // What is wrong with a server that fails here is for a new login to tell.
        let standby = timeout(self.fresh, session.is_in_recovery()).await.ok()?.ok()?;
        Some((session, standby))
    }
}
