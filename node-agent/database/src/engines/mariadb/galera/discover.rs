//! Finds the nodes of a cluster: the listed instances, and the addresses that they announce.

use super::status::{Status, is_complete};
use crate::{
    Answer, DatabaseCode, Refusal,
    advisory::session::{Protocol, Purpose},
    engines::mariadb::{Maria, session::MariadbSession, sql},
    shared::{
        instance::{Instance, Login},
        purpose::STATEMENT_LIMIT,
    },
};
use futures::{StreamExt, stream::FuturesUnordered};
use std::time::Duration;
use tokio::time::timeout;

/// How long other addresses are awaited once all members have answered. A dead host would delay every step by a connect timeout.
const GRACE: Duration = Duration::from_millis(500);

/// An event is enabled only on the node where it was created.
const EVENTS: &str =
    "select count(*) from information_schema.events where event_schema = {database} and status = 'ENABLED'";

/// A node that answered.
pub struct GaleraNode {
    pub instance: Instance,
    pub session: MariadbSession,
    pub status: Status,
    /// Whether events of the database are enabled here.
    pub runs_events: bool,
}

/// Each node once, the best to work on first, and the addresses that did not answer.
pub struct Cluster {
    pub nodes: Vec<GaleraNode>,
    pub silent: Vec<(Instance, Refusal)>,
}

/// What answers at an address, or at all of them.
pub enum Discovered<T> {
    Standalone(Instance, Box<MariadbSession>),
    Galera(T),
}

impl Cluster {
    pub fn statuses(&self) -> Vec<&Status> {
        self.nodes.iter().map(|node| &node.status).collect()
    }

    /// An announced address replaces a listed one, which may be a proxy that picks another node next time.
    fn add(&mut self, node: GaleraNode) {
        let announced = node.status.addresses().iter().any(|at| at.to_string() == node.status.address);
        let same = |known: &&mut GaleraNode| {
            known.status.server == node.status.server && known.status.member == node.status.member
        };
        match self.nodes.iter_mut().find(same) {
            Some(known) if announced => *known = node,
            Some(_) => {}
            None => self.nodes.push(node),
        }
    }
}

/// Connects to everything at once.
pub async fn discover(
    listed: &[Instance],
    login: &Login,
    database: &str,
    purpose: Purpose,
) -> Answer<Discovered<Cluster>> {
    let mut asked = listed.to_vec();
    let mut pending = FuturesUnordered::new();
    for instance in listed {
        pending.push(probe(instance.clone(), login, database, purpose));
    }
    let mut cluster = Cluster { nodes: Vec::new(), silent: Vec::new() };
    let mut unanswered = asked.clone();
    loop {
        let next = if is_complete(&cluster.statuses()) {
            timeout(GRACE, pending.next()).await.unwrap_or(None)
        } else {
            pending.next().await
        };
        let Some((instance, answer)) = next else { break };
        unanswered.retain(|other| *other != instance);
        match answer {
            Ok(Discovered::Galera(node)) => {
                for address in node.status.addresses() {
                    let address = Instance { tls: instance.tls.clone(), ..address };
                    if !asked.contains(&address) {
                        asked.push(address.clone());
                        pending.push(probe(address, login, database, purpose));
                    }
                }
                cluster.add(node);
            }
            Ok(Discovered::Standalone(at, session)) if asked.len() == 1 => {
                return Ok(Discovered::Standalone(at, session));
            }
            Ok(Discovered::Standalone(..)) if listed.contains(&instance) => {
                return Err(DatabaseCode::Unsupported.refuse(format!(
                    "{instance} is one of {} instances, but no Galera node. Failover to an asynchronous replica \
                     is not supported: list only the server that takes writes",
                    listed.len()
                )));
            }
            Ok(Discovered::Standalone(..)) => {
                let refusal =
                    DatabaseCode::Unreachable.refuse(format!("another server answers at {instance}"));
                cluster.silent.push((instance, refusal));
            }
            Err(refusal) => cluster.silent.push((instance, refusal)),
        }
    }
    cluster.silent.extend(unanswered.into_iter().map(|instance| (instance.clone(), no_answer(&instance))));
    // A wrong password says more than a node that is down.
    cluster
        .silent
        .sort_by_key(|(instance, refusal)| (refusal.code == DatabaseCode::Unreachable, instance.to_string()));
    if let ([], Some((_, refusal))) = (cluster.nodes.as_slice(), cluster.silent.first()) {
        return Err(refusal.clone());
    }
    // All agents choose alike, and a node that restarts does not take the work back. Only the events' node dumps them as enabled.
    cluster.nodes.sort_by_key(|GaleraNode { status, runs_events, .. }| {
        (
            !status.has_quorum,
            status.read_only,
            !status.is_synced(),
            !runs_events,
            status.started,
            status.server.clone(),
        )
    });
    Ok(Discovered::Galera(cluster))
}

fn no_answer(instance: &Instance) -> Refusal {
    DatabaseCode::Unreachable.refuse(format!("{instance} did not answer"))
}

async fn probe(
    instance: Instance,
    login: &Login,
    database: &str,
    purpose: Purpose,
) -> (Instance, Answer<Discovered<GaleraNode>>) {
    let answer = timeout(STATEMENT_LIMIT, connect(instance.clone(), login, database, purpose)).await;
    let answer = answer.unwrap_or_else(|_elapsed| Err(no_answer(&instance)));
    (instance, answer)
}

async fn connect(
    instance: Instance,
    login: &Login,
    database: &str,
    purpose: Purpose,
) -> Answer<Discovered<GaleraNode>> {
    let session = Maria::open(&instance, None, login, purpose).await?.ok_or_else(|| no_answer(&instance))?;
    let Some(status) = Status::read(&session, &instance).await? else {
        return Ok(Discovered::Standalone(instance, Box::new(session)));
    };
    let runs_events = status.is_synced() && session.value(&sql::about(EVENTS, database)).await? != "0";
    Ok(Discovered::Galera(GaleraNode { instance, session, status, runs_events }))
}
