//! Waits until nodes have applied what the cluster has committed. A commit only guarantees that they have received it.

use super::{discover::GaleraNode, status::STARTED};
use crate::{
    Answer, DatabaseCode, engines::mariadb::session::MariadbSession, shared::purpose::STATEMENT_LIMIT,
};
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout_at};

const POLL: Duration = Duration::from_millis(50);

const COMMITTED: &str = "select variable_value from information_schema.global_status where variable_name = 'WSREP_LAST_COMMITTED'";

/// Schema changes that came from other nodes. They go on after that node has died, and nothing commits until they end.
const APPLYING: &str = "
    select query_id from information_schema.processlist
    where user = 'system user' and info regexp '(^|[*]/|\\n)[[:space:]]*(alter|create|drop|rename|truncate|optimize)[[:space:]]'";

/// Waits until the node has committed transaction `target` and, if `schema_changes`, finished those that run now.
///
/// It polls, because a causal read that is given up keeps its connection on the server.
pub(super) async fn reach(
    node: &GaleraNode,
    target: u64,
    schema_changes: bool,
    deadline: Instant,
) -> Answer<()> {
    let wait =
        |why: &str| DatabaseCode::NodesNotInSync.refuse(format!("Galera node {} {why}", node.instance));
    let poll = async {
        let mut running = if schema_changes { node.session.column(APPLYING).await? } else { Vec::new() };
        let mut committed = node.status.committed;
        while !running.is_empty() || committed < target {
            if Instant::now() > deadline {
                return Err(if running.is_empty() {
                    wait(&format!("is {} transactions behind", target - committed))
                } else {
                    wait("is still applying a schema change")
                });
            }
            sleep(POLL).await;
            let now = node.session.column(APPLYING).await?;
            running.retain(|query| now.contains(query));
            committed = node.session.value(COMMITTED).await?.parse().unwrap_or(0);
        }
        Ok(())
    };
    match timeout_at(deadline + STATEMENT_LIMIT, poll).await {
        Ok(Err(refusal)) if refusal.code == DatabaseCode::Unreachable => Err(wait("stopped answering")),
        Ok(answer) => answer,
        Err(_elapsed) => Err(wait("stopped answering")),
    }
}

/// A causal read: returns once the node has applied all that was committed anywhere, with the time of its start.
pub async fn synchronize(session: &MariadbSession) -> Answer<String> {
    session.run("set session wsrep_sync_wait = 1").await?;
    let started = session.value(STARTED).await;
    session.run("set session wsrep_sync_wait = 0").await?;
    started
}

/// Returns once the other nodes, if any, have applied what this session changed.
pub async fn synchronize_peers(session: &MariadbSession) -> Answer<()> {
    for peer in &session.peers {
        peer.unless_gone(session, synchronize(&peer.session)).await?;
    }
    Ok(())
}
