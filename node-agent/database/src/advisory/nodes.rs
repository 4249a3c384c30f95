//! A database whose nodes all take writes. Changes are made on one node; sessions, accounts and writes are read on each.

use super::{
    Activity, CounterScope,
    logins::{Account, Logins},
    session::{AdvisorySession, Protocol},
};
use crate::{
    Answer, DatabaseCode,
    lockout::sessions::{DatabaseSession, SAMPLE_GAP},
    shared::instance::Instance,
};
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};

/// How long a cluster may take to evict a dead node. Galera's defaults need 5 to 15 s.
pub const EVICTION: Duration = Duration::from_secs(20);

/// Limit of one question to a peer, whose session may allow statements of hours.
const ANSWER_LIMIT: Duration = Duration::from_secs(60);

const MEMBERSHIP_POLL: Duration = Duration::from_secs(2);

/// Precedes the per-node entries of a write counter.
const PER_NODE: &str = "per node ";

/// Another node of the cluster.
pub struct Peer<E: Protocol> {
    pub instance: Instance,
    pub session: AdvisorySession<E>,
    /// Identifies the server, also across restarts.
    pub server: String,
    /// A query that returns `0` on the other nodes once this one has left the cluster.
    pub membership: String,
}

impl<E: Protocol> Peer<E> {
    /// Awaits a `question` to this node. Returns `None` if it failed and the node has left the cluster of `main`.
    pub async fn unless_gone<T>(
        &self,
        main: &AdvisorySession<E>,
        question: impl Future<Output = Answer<T>>,
    ) -> Answer<Option<T>> {
        let mut question = Box::pin(timeout(ANSWER_LIMIT, question));
        let refusal = loop {
            match timeout(MEMBERSHIP_POLL, &mut question).await {
                Ok(Ok(Ok(answer))) => return Ok(Some(answer)),
                Ok(Ok(Err(refusal))) => break refusal,
                Ok(Err(_elapsed)) => break DatabaseCode::Unreachable.refuse("it stopped answering"),
                // A host that lost power closes no connection. Asking also keeps `main` from its idle timeout.
                Err(_elapsed) => {
                    if main.value(&self.membership).await? == "0" {
                        return Ok(None);
                    }
                }
            }
        };
        let deadline = Instant::now() + EVICTION;
        while main.value(&self.membership).await? != "0" {
            if refusal.code != DatabaseCode::Unreachable || Instant::now() > deadline {
                return Err(refusal.code.refuse(format!("node {}: {}", self.instance, refusal.text)));
            }
            sleep(SAMPLE_GAP).await;
        }
        Ok(None)
    }

    /// Awaits a list of this node's sessions, and marks them with [`Peer::suffix`].
    pub async fn sessions(
        &self,
        main: &AdvisorySession<E>,
        list: impl Future<Output = Answer<Vec<DatabaseSession>>>,
    ) -> Answer<Vec<DatabaseSession>> {
        let mut sessions = self.unless_gone(main, list).await?.unwrap_or_default();
        for seen in &mut sessions {
            seen.pid.push_str(&self.suffix());
            seen.state.push_str(&self.suffix());
        }
        Ok(sessions)
    }

    /// Appended to the id and state of its sessions: ids are unique on one node only.
    pub fn suffix(&self) -> String {
        format!(" on {}", self.instance)
    }
}

/// Ends a session on the node that has it.
pub async fn end<E: Activity>(session: &AdvisorySession<E>, seen: &DatabaseSession) -> Answer<()> {
    let mut peers = session.peers.iter();
    let ended = match peers.find_map(|peer| Some((peer, seen.pid.strip_suffix(&peer.suffix())?))) {
        Some((peer, pid)) => {
            let seen = DatabaseSession { pid: pid.to_owned(), ..seen.clone() };
            peer.unless_gone(session, E::end(&peer.session, &seen)).await.map(drop)
        }
        None => E::end(session, seen).await,
    };
    match ended {
        // A session cannot be killed while its change is being replicated. The caller lists it again.
        Err(refusal) if refusal.code == DatabaseCode::Admin && session.node.is_some() && !seen.is_idle() => {
            Ok(())
        }
        other => other,
    }
}

/// The accounts of all nodes. One that differs between nodes appears in each variant, so the most permissive counts.
pub async fn accounts<E: Logins>(session: &AdvisorySession<E>, database: &str) -> Answer<Vec<Account>> {
    let mut all = E::accounts(session, database).await?;
    for peer in &session.peers {
        let there = peer.unless_gone(session, E::accounts(&peer.session, database)).await?;
        for account in there.unwrap_or_default() {
            if !all.contains(&account) {
                all.push(account);
            }
        }
    }
    Ok(all)
}

/// [`Activity::counter`], with an entry for each node of a cluster. Compare by [`same_counter`].
pub async fn counter<E: Activity>(
    session: &AdvisorySession<E>,
    database: &str,
    scope: CounterScope<'_>,
) -> Answer<String> {
    let Some(server) = &session.node else { return E::counter(session, database, scope).await };
    let mut entries = vec![entry(server, session, database, scope).await?];
    for peer in &session.peers {
        entries.extend(peer.unless_gone(session, entry(&peer.server, &peer.session, database, scope)).await?);
    }
    entries.sort_unstable();
    Ok(format!("{PER_NODE}{}", entries.join(",")))
}

/// A restart changes the entry: the node has forgotten its writes, and may have missed some.
async fn entry<E: Activity>(
    server: &str,
    session: &AdvisorySession<E>,
    database: &str,
    scope: CounterScope<'_>,
) -> Answer<String> {
    let state = [E::synchronize(session).await?, E::counter(session, database, scope).await?];
    Ok(format!("{server}:{}", &blake3::hash(state.join("/").as_bytes()).to_hex()[..16]))
}

/// [`Activity::memory`]. In a cluster restarts show in the counter, so this only says whether a node may forget at any time.
pub async fn memory<E: Activity>(session: &AdvisorySession<E>) -> Answer<String> {
    let own = E::memory(session).await?;
    if session.node.is_none() || own.is_empty() {
        return Ok(own);
    }
    for peer in &session.peers {
        if peer.unless_gone(session, E::memory(&peer.session)).await?.is_some_and(|there| there.is_empty()) {
            return Ok(String::new());
        }
    }
    Ok("cluster".to_owned())
}

/// Whether nothing was written between two counters. Every node applies every write, so one unchanged node is enough.
pub fn same_counter(before: &str, now: &str) -> bool {
    match (before.split_once(PER_NODE), now.split_once(PER_NODE)) {
        (Some((prefix, before)), Some((prefix_now, now))) => prefix == prefix_now && overlap(before, now),
        _ => before == now,
    }
}

/// Whether two comma-separated lists share an entry.
pub fn overlap(one: &str, other: &str) -> bool {
    one.split(',').any(|entry| !entry.is_empty() && other.split(',').any(|known| known == entry))
}

#[cfg(test)]
mod tests {
    use super::same_counter;

    #[test]
    fn one_unchanged_node_shows_that_nothing_was_written() {
        assert!(same_counter("per node a:1,b:2,c:3", "per node a:9,c:3"));
        assert!(!same_counter("per node a:1,b:2", "per node a:7,b:8"));
        assert!(!same_counter("per node a:1", "per node b:1"));
        assert!(!same_counter("/per node a:1", "cluster/per node a:1"));
        assert!(!same_counter("7 objects in state a", "per node a:1"));
    }
}
