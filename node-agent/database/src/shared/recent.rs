//! Sessions that were opened a moment ago. A step looks, marks, acts and looks again within milliseconds, and a login costs
//! more than all that is asked then.
//!
//! Only a login finds out to which server an address leads now, so a session is not taken up again once [`FRESH`] has passed
//! since its login. That is about as long as one act keeps its session anyway. One that is kept in the application's database
//! is ended like anybody's when that gets another name.

use super::instance::{Instance, Login};
use std::{
    any::Any,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};
use tokio::time::{Instant, sleep_until};

/// How long after its login a session may be taken up again.
const FRESH: Duration = Duration::from_secs(1);

/// At most one session for each server, database and login.
#[derive(Debug, Clone)]
pub struct RecentSessions {
    pub(crate) fresh: Duration,
    kept: Arc<Mutex<Vec<Kept>>>,
}

#[derive(Debug)]
struct Kept {
    instance: Instance,
    database: String,
    user: String,
    until: Instant,
    /// The connection, in the engine's own type.
    spare: Box<dyn Any + Send>,
}

impl Kept {
    fn is_of(&self, instance: &Instance, database: &str, login: &Login) -> bool {
        self.instance == *instance && self.database == database && self.user == login.user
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

    /// Ends the sessions that are kept in `database`.
    pub(crate) fn leave(&self, database: &str) {
        self.kept().retain(|kept| kept.database != database);
    }

    /// Keeps the connection of a login that `began` then, in place of an earlier one.
    pub(crate) fn keep(
        &self,
        (instance, database): (&Instance, &str),
        login: &Login,
        began: Instant,
        spare: Box<dyn Any + Send>,
    ) {
        let until = began + self.fresh;
        let mut kept = self.kept();
        kept.retain(|kept| !kept.is_of(instance, database, login));
        kept.push(Kept {
            instance: instance.clone(),
            database: database.to_owned(),
            user: login.user.clone(),
            until,
            spare,
        });
        let all = self.clone();
        tokio::spawn(async move {
            sleep_until(until).await;
            all.kept().retain(|kept| kept.until > until);
        });
    }

    /// What `take` makes of the kept connection, if that is still fresh.
    pub(crate) fn take<Spare: Any, T>(
        &self,
        (instance, database): (&Instance, &str),
        login: &Login,
        take: fn(&Spare) -> Option<T>,
    ) -> Option<T> {
        // After a freeze of this process the timer may not have run yet.
        let usable = |kept: &&Kept| kept.is_of(instance, database, login) && Instant::now() < kept.until;
        take(self.kept().iter().find(usable)?.spare.downcast_ref()?)
    }

    fn kept(&self) -> MutexGuard<'_, Vec<Kept>> {
        // The list is whole after every statement.
        self.kept.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
