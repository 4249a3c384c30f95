//! Notices writes of the logins that the lockout admits, where the server counts by login. Such counts cover all its databases.

use super::{ConnectedServer, Engine, fencing_table::AccountLock, session::AdvisorySession};
use crate::{
    Answer,
    acts::{LoginAdapter, SessionWatch, Watches},
};
use async_trait::async_trait;
use lockkeeper_agent::host::Work;
use lockkeeper_core::rollout::other_writes::OtherWrites;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// Whether a server counts writes by login.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Counting {
    On,
    /// We can switch it on.
    Off,
    /// It cannot, or we may not.
    Unavailable,
}

/// What some logins have done on one server.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LoginActivity {
    /// When the server began to count.
    pub epoch: String,
    /// By login, a number that rises with each write.
    pub writes: BTreeMap<String, u64>,
    /// By each of their scheduled events, when it last ran.
    pub events: BTreeMap<String, String>,
    /// A login with a statement or transaction under way, whose writes are counted at another time than they are committed.
    pub busy: Option<String>,
}

/// By server; none where it does not count.
type Readings = BTreeMap<String, Option<LoginActivity>>;

/// Each node of a cluster, or the only server.
fn servers<E: Engine>(session: &AdvisorySession<E>) -> Vec<(String, &AdvisorySession<E>)> {
    let peers = session.peers.iter().map(|peer| (peer.server.clone(), &peer.session));
    peers.chain([(session.node.clone().unwrap_or_default(), session)]).collect()
}

async fn read<E: Engine>(session: &AdvisorySession<E>, watch: &SessionWatch) -> Answer<Readings> {
    let mut readings = Readings::new();
    if !watch.covered.is_empty() {
        readings.insert(
            session.node.clone().unwrap_or_default(),
            E::login_activity(session, &watch.covered).await?,
        );
        for peer in &session.peers {
            let there = peer.unless_gone(session, E::login_activity(&peer.session, &watch.covered)).await?;
            readings.insert(peer.server.clone(), there.flatten());
        }
    }
    Ok(readings)
}

fn compare(before: Option<&LoginActivity>, now: Option<&LoginActivity>) -> OtherWrites {
    let forgotten = || {
        OtherWrites::Unknown(
            "the server was restarted, or its statistics were reset, during the lockout".to_owned(),
        )
    };
    let (Some(before), Some(now)) = (before, now) else { return forgotten() };
    let count = |of: &LoginActivity, login: &String| of.writes.get(login).copied().unwrap_or(0);
    let began_anew = before.epoch != now.epoch
        || before.writes.keys().any(|login| count(now, login) < count(before, login));
    let has_written = |login: &&String| count(now, login) > if began_anew { 0 } else { count(before, login) };
    // An event that runs once is dropped afterwards.
    let has_run =
        |event: &&String| now.events.get(*event).is_none_or(|last| Some(last) > before.events.get(*event));
    if let Some(login) = now.writes.keys().find(has_written) {
        OtherWrites::Seen(format!("{login} wrote on the database's server during the lockout"))
    } else if let Some(event) = before.events.keys().chain(now.events.keys()).find(has_run) {
        OtherWrites::Seen(format!("the event {event} may have run during the lockout"))
    } else if let Some(login) = before.busy.as_ref().or(now.busy.as_ref()) {
        OtherWrites::Seen(format!("{login} had a statement or transaction under way during the lockout"))
    } else if began_anew {
        forgotten()
    } else {
        OtherWrites::None
    }
}

#[async_trait]
impl<E: Engine> Watches for LoginAdapter<E> {
    async fn uncovered(
        &self,
        found: &ConnectedServer<E>,
        logins: BTreeSet<String>,
    ) -> Answer<BTreeSet<String>> {
        let counts = E::counting(&found.server.session).await? != Counting::Unavailable;
        Ok(if counts { BTreeSet::new() } else { logins })
    }

    async fn begin_watch(&self, act: &AccountLock<'_, E>, logins: BTreeSet<String>) -> Answer<SessionWatch> {
        let mut watch = SessionWatch { covered: logins, ..SessionWatch::default() };
        for (server, session) in servers(act.session()) {
            match E::counting(session).await? {
                Counting::Unavailable => watch.uncovered.append(&mut watch.covered),
                Counting::Off if !watch.covered.is_empty() => {
                    E::set_counting(session, true).await?;
                    watch.switched_on.insert(server);
                }
                Counting::Off | Counting::On => {}
            }
        }
        Ok(watch)
    }

    async fn end_watch(&self, _work: &Work, act: &AccountLock<'_, E>, watch: &SessionWatch) -> Answer<()> {
        for (server, session) in servers(act.session()) {
            if watch.switched_on.contains(&server) {
                E::set_counting(session, false).await?;
            }
        }
        Ok(())
    }

    async fn activity(&self, found: &ConnectedServer<E>, watch: &SessionWatch) -> Answer<String> {
        Ok(serde_json::to_string(&read(&found.server.session, watch).await?).unwrap_or_default())
    }

    async fn written_by_covered(
        &self,
        _work: &Work,
        found: &ConnectedServer<E>,
        watch: &SessionWatch,
        earlier: &str,
    ) -> Answer<OtherWrites> {
        let before: Readings = serde_json::from_str(earlier).unwrap_or_default();
        let now = read(&found.server.session, watch).await?;
        let on = |server| {
            compare(before.get(server).and_then(Option::as_ref), now.get(server).and_then(Option::as_ref))
        };
        Ok(before.keys().chain(now.keys()).map(on).fold(OtherWrites::None, OtherWrites::and))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reading(epoch: &str, writes: u64, event: Option<&str>) -> LoginActivity {
        let events = event.map(|last| ("app.purge".to_owned(), last.to_owned())).into_iter().collect();
        LoginActivity {
            epoch: epoch.into(),
            writes: [("root".to_owned(), writes)].into(),
            events,
            busy: None,
        }
    }

    #[test]
    fn only_counts_that_stood_still_show_that_nothing_was_written() {
        let before = reading("1", 7, Some("02:00"));
        let since = |now| compare(Some(&before), Some(&now));
        assert_eq!(since(before.clone()), OtherWrites::None);
        assert_eq!(
            since(reading("1", 7, Some(""))),
            OtherWrites::None,
            "a restore has created the event anew"
        );
        let busy = LoginActivity { busy: Some("root".into()), ..before.clone() };
        for now in [
            reading("1", 8, Some("02:00")),
            reading("2", 7, Some("02:00")),
            reading("1", 7, Some("03:00")),
            reading("1", 7, None),
            busy,
        ] {
            assert!(matches!(since(now.clone()), OtherWrites::Seen(_)), "{now:?}");
        }
        for now in [Some(reading("2", 0, Some("02:00"))), Some(reading("1", 0, Some("02:00"))), None] {
            assert!(matches!(compare(Some(&before), now.as_ref()), OtherWrites::Unknown(_)), "{now:?}");
        }
    }
}
