//! What goes on in a database: who is there, what works there without a session, and whether anything was written.

use super::{
    Counting, LoginActivity,
    logins::{Account, Logins},
    session::AdvisorySession,
};
use crate::{
    Answer,
    acts::lock_wait::Blocker,
    lockout::sessions::{DatabaseSession, SAMPLES, Sessions},
};
use async_trait::async_trait;
use std::collections::BTreeSet;

/// Where a session works, as far as the server tells.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SessionLocation {
    /// In the database in question. It may be there by a privilege that was taken since.
    Here,
    /// In one of others.
    Elsewhere,
    /// In none, or the server does not tell.
    Anywhere,
}

/// What a counter of writes is about.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CounterScope<'a> {
    /// Tables, and what acts on them.
    Everything,
    /// Tables alone, without these: the unlock itself may recreate routines and triggers under another definer.
    Rows(&'a [String]),
}

#[async_trait]
pub trait Activity: Logins {
    /// Every session of the server but the one that asks.
    async fn everybody(session: &AdvisorySession<Self>) -> Answer<Vec<DatabaseSession>>;

    /// As [`Activity::everybody`], each with the place where it works.
    async fn placed(
        session: &AdvisorySession<Self>,
        _database: &str,
        _accounts: &[Account],
    ) -> Answer<Vec<(DatabaseSession, SessionLocation)>> {
        Ok(Self::everybody(session)
            .await?
            .into_iter()
            .map(|seen| (seen, SessionLocation::Anywhere))
            .collect())
    }

    /// What would write in `database` without a session of its own.
    async fn by_itself(
        session: &AdvisorySession<Self>,
        database: &str,
        accounts: &[Account],
    ) -> Answer<Vec<DatabaseSession>>;

    /// The sessions of others that `login` waits for in `database`, where the engine's adapter can tell.
    async fn blockers(
        _session: &AdvisorySession<Self>,
        _database: &str,
        _login: &str,
    ) -> Answer<Vec<Blocker>> {
        Ok(Vec::new())
    }

    /// Tells the server to end a session; that it is gone already is as good.
    async fn end(session: &AdvisorySession<Self>, seen: &DatabaseSession) -> Answer<()>;

    /// The transactions that are prepared in `database`, for people.
    async fn prepared(session: &AdvisorySession<Self>, database: &str) -> Answer<Vec<String>>;

    /// Equal texts: nothing was written in `database` in between, as long as the server did not forget anything.
    async fn counter(
        session: &AdvisorySession<Self>,
        database: &str,
        scope: CounterScope<'_>,
    ) -> Answer<String>;

    /// The tables whose writes that counter may miss, each with its size.
    async fn uncounted(_session: &AdvisorySession<Self>, _database: &str) -> Answer<Vec<(String, u64)>> {
        Ok(Vec::new())
    }

    /// A checksum of such a table of the session's database; none if it has none.
    async fn checksum(_session: &AdvisorySession<Self>, _table: &str) -> Answer<Option<String>> {
        Ok(None)
    }

    /// Whether the server counts writes by login.
    async fn counting(_session: &AdvisorySession<Self>) -> Answer<Counting> {
        Ok(Counting::Unavailable)
    }

    /// Switches that on or off, where it was [`Counting::Off`].
    async fn set_counting(_session: &AdvisorySession<Self>, _on: bool) -> Answer<()> {
        Ok(())
    }

    /// See [`Sessions::finish_logins`].
    async fn readings(_session: &AdvisorySession<Self>) -> Answer<u32> {
        Ok(SAMPLES)
    }

    /// What it has counted of `logins`; none if it does not count.
    async fn login_activity(
        _session: &AdvisorySession<Self>,
        _logins: &BTreeSet<String>,
    ) -> Answer<Option<LoginActivity>> {
        Ok(None)
    }

    /// Equal texts: the server did not forget in between what it knew of writes. Empty: it may forget at any time.
    async fn memory(session: &AdvisorySession<Self>) -> Answer<String>;

    /// Waits until a node has applied all that its cluster has committed. Returns a text that changes when the node restarts.
    async fn synchronize(session: &AdvisorySession<Self>) -> Answer<String> {
        Self::memory(session).await
    }
}

#[async_trait]
impl<E: Activity> Sessions for AdvisorySession<E> {
    /// A session can use every database that its login has access to, so those sessions count, as do those without an
    /// account. One that works in another database by other privileges does not: the lockout revokes only those on this
    /// database, and a write from there is noticed as a write.
    async fn inside(&self, database: &str) -> Answer<Vec<DatabaseSession>> {
        let accounts = E::accounts(self, database).await?;
        let outside = |seen: &DatabaseSession, place: SessionLocation| {
            let mut own = accounts.iter().filter(|account| account.login == seen.login).peekable();
            let apart = |account: &Account| {
                place == SessionLocation::Elsewhere && E::is_apart(&account.name, database)
            };
            place != SessionLocation::Here
                && own.peek().is_some()
                && !own.any(|account| account.enters && !apart(account))
        };
        let everybody = E::placed(self, database, &accounts).await?;
        let mut inside: Vec<DatabaseSession> = everybody
            .into_iter()
            .filter_map(|(seen, place)| (!outside(&seen, place)).then_some(seen))
            .collect();
        inside.extend(E::by_itself(self, database, &accounts).await?);
        for peer in &self.peers {
            inside.extend(peer.sessions(self, peer.session.inside(database)).await?);
        }
        Ok(inside)
    }

    async fn of_login(&self, login: &str) -> Answer<Vec<DatabaseSession>> {
        let mut all = E::everybody(self).await?;
        for peer in &self.peers {
            all.extend(peer.sessions(self, E::everybody(&peer.session)).await?);
        }
        Ok(all.into_iter().filter(|seen| seen.login == login).collect())
    }

    async fn end(&self, seen: &DatabaseSession) -> Answer<()> {
        super::nodes::end(self, seen).await
    }

    async fn finish_logins(&self, _database: &str) -> Answer<u32> {
        E::readings(self).await
    }

    async fn prepared(&self, database: &str) -> Answer<Vec<String>> {
        E::prepared(self, database).await
    }
}
