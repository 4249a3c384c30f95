//! The session on the ledger that was opened a moment ago. A step looks, marks, acts and looks again within milliseconds, and
//! a login costs more than all that is asked then.
//!
//! Only a login finds out to which server an address leads now, so a session is not taken up again once [`FRESH`] has passed
//! since its login. That is about as long as one act keeps its session anyway. Sessions in the application's database are never
//! kept: they would stand in the way of its copy and of its renaming.

use super::{
    ledger::Server,
    session::{Instance, Login, Purpose, Spare},
};
use crate::database::Answer;
use std::{
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};
use tokio::time::{Instant, sleep_until, timeout};

/// How long after its login a session may be taken up again.
const FRESH: Duration = Duration::from_secs(1);

/// At most one session for each server and login.
#[derive(Debug, Clone)]
pub struct RecentSessions {
    fresh: Duration,
    kept: Arc<Mutex<Vec<Kept>>>,
}

#[derive(Debug)]
struct Kept {
    user: String,
    until: Instant,
    spare: Spare,
}

impl Kept {
    fn is_of(&self, instance: &Instance, login: &Login) -> bool {
        self.spare.instance == *instance && self.user == login.user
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
        if let Some(server) = self.again(instance, login).await {
            return Ok(server);
        }
        let until = Instant::now() + self.fresh;
        let server = Server::open(instance, login, Purpose::Ledger).await?;
        // Any other database would hide a ledger that is made meanwhile.
        if server.has_ledger {
            let mut kept = self.kept();
            kept.retain(|kept| !kept.is_of(instance, login));
            kept.push(Kept { user: login.user.clone(), until, spare: server.session.spare() });
            let all = self.clone();
            tokio::spawn(async move {
                sleep_until(until).await;
                all.kept().retain(|kept| kept.until > until);
            });
        }
        Ok(server)
    }

    async fn again(&self, instance: &Instance, login: &Login) -> Option<Server> {
        // After a freeze of this process the timer may not have run yet.
        let usable = |kept: &&Kept| kept.is_of(instance, login) && Instant::now() < kept.until;
        let session = self.kept().iter().find(usable)?.spare.take()?;
        // What is wrong with a server that fails here is for a new login to tell.
        let standby = timeout(self.fresh, session.is_in_recovery()).await.ok()?.ok()?;
        Some(Server { session, instance: instance.clone(), has_ledger: true, standby })
    }

    fn kept(&self) -> MutexGuard<'_, Vec<Kept>> {
        // The list is whole after every statement.
        self.kept.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
