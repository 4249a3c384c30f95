//! Sessions that were opened a moment ago. A step looks, marks, acts and looks again within milliseconds, and a login costs
//! more than all that is asked then.
//!
//! Only a login finds out to which server an address leads now, so a session is not taken up again once [`FRESH`] has passed
//! since its login. That is about as long as one act keeps its session anyway. One that is kept in the application's database
//! is ended like anybody's when that gets another name.

use super::{
    ledger::{LEDGER, Server},
    session::{Instance, Login, Purpose, Session, Spare},
};
use crate::Answer;
use std::{
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};
use tokio::time::{Instant, sleep_until, timeout};

/// How long after its login a session may be taken up again.
const FRESH: Duration = Duration::from_secs(1);

/// At most one session for each server, database and login.
#[derive(Debug, Clone)]
pub struct RecentSessions {
    fresh: Duration,
    kept: Arc<Mutex<Vec<Kept>>>,
}

#[derive(Debug)]
struct Kept {
    database: String,
    user: String,
    until: Instant,
    spare: Spare,
}

impl Kept {
    fn is_of(&self, instance: &Instance, database: &str, login: &Login) -> bool {
        self.spare.instance == *instance && self.database == database && self.user == login.user
    }
}

impl Default for RecentSessions {
    fn default() -> Self {
        Self::fresh_for(FRESH)
    }
}

impl RecentSessions {
    /// With another limit than a second.
    pub fn fresh_for(fresh: Duration) -> Self {
        Self { fresh, kept: Arc::default() }
    }

    /// A session that may work the ledger: the kept one if it still answers, or else a new one, which is kept in its place.
    pub(super) async fn server(&self, instance: &Instance, login: &Login) -> Answer<Server> {
        if let Some((session, standby)) = self.again(instance, LEDGER, login).await {
            return Ok(Server { session, instance: instance.clone(), has_ledger: true, standby });
        }
        let began = Instant::now();
        let server = Server::open(instance, login, Purpose::Ledger).await?;
        // Any other database would hide a ledger that is made meanwhile.
        if server.has_ledger {
            self.keep(&server.session, LEDGER, login, began);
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
        self.keep(&session, database, login, began);
        Ok(session)
    }

    /// Ends the sessions that are kept in `database`.
    pub(crate) fn leave(&self, database: &str) {
        self.kept().retain(|kept| kept.database != database);
    }

    fn keep(&self, session: &Session, database: &str, login: &Login, began: Instant) {
        let until = began + self.fresh;
        let mut kept = self.kept();
        kept.retain(|kept| !kept.is_of(&session.instance, database, login));
        kept.push(Kept {
            database: database.to_owned(),
            user: login.user.clone(),
            until,
            spare: session.spare(),
        });
        let all = self.clone();
        tokio::spawn(async move {
            sleep_until(until).await;
            all.kept().retain(|kept| kept.until > until);
        });
    }

    /// The kept session, and whether its server replays another one.
    async fn again(&self, instance: &Instance, database: &str, login: &Login) -> Option<(Session, bool)> {
        // After a freeze of this process the timer may not have run yet.
        let usable = |kept: &&Kept| kept.is_of(instance, database, login) && Instant::now() < kept.until;
        let session = self.kept().iter().find(usable)?.spare.take()?;
        // What is wrong with a server that fails here is for a new login to tell.
        let standby = timeout(self.fresh, session.is_in_recovery()).await.ok()?.ok()?;
        Some((session, standby))
    }

    fn kept(&self) -> MutexGuard<'_, Vec<Kept>> {
        // The list is whole after every statement.
        self.kept.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
