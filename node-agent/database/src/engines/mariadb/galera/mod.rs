//! MariaDB Galera Cluster.
//!
//! All changes are made on one node, and Galera replicates them, including account locks and the fencing table. Sessions, named
//! locks and write statistics are local, so the session on that node carries one for each other node (`advisory::nodes`).

mod content;
mod discover;
mod lock;
mod status;
mod sync;

#[cfg(unix)]
pub(super) use content::trial_obstacle;
pub(super) use content::{ensure_uniform, is_node, rounded_sequences};
pub(super) use lock::{free_elsewhere, locked, never_left};
pub(super) use sync::{synchronize, synchronize_peers};

use super::{Found, Maria, fencing_table::identify, sql, topology};
use crate::{
    Answer, DatabaseCode,
    advisory::{
        fencing_table::AdminServer,
        nodes::{EVICTION, Peer, overlap},
    },
    shared::{
        instance::{Instance, Login},
        purpose::{CONNECT_LIMIT, Purpose},
    },
};
use discover::{Cluster, Discovered, GaleraNode, discover};
use lockkeeper_core::observe::{Replication, Standby};
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// Time between two searches for a cluster that is not ready.
const RETRY: Duration = Duration::from_millis(500);

/// How many servers fit into the fencing table's `fingerprint` column.
const REMEMBERED_SERVERS: usize = 7;

/// Finds the server to work on: the only one, or a node of a cluster. Reading needs a current node, changing needs them all.
pub(super) async fn find(
    listed: &[Instance],
    login: &Login,
    name: &str,
    purpose: Purpose,
) -> Answer<AdminServer<Maria>> {
    let changes = matches!(purpose, Purpose::FencingTable | Purpose::Restore);
    let deadline = Instant::now() + if changes { EVICTION } else { CONNECT_LIMIT };
    loop {
        let cluster = match discover(listed, login, name, purpose).await? {
            Discovered::Standalone(instance, session) => {
                if changes && session.is_mysql() {
                    topology::refuse_group(&session, &instance).await?;
                }
                return identify(*session, &instance, name).await;
            }
            Discovered::Galera(cluster) => cluster,
        };
        match await_ready(&cluster, changes, deadline).await {
            Ok(()) => return work_on(cluster, name).await,
            Err(refusal) if refusal.code == DatabaseCode::NodesNotInSync && Instant::now() < deadline => {
                sleep(RETRY).await
            }
            Err(refusal) => return Err(refusal),
        }
    }
}

async fn await_ready(cluster: &Cluster, changes: bool, deadline: Instant) -> Answer<()> {
    let statuses = cluster.statuses();
    if changes {
        let silent: Vec<&str> = cluster.silent.iter().map(|(_, refusal)| refusal.text.as_str()).collect();
        if let Err(refusal) = status::ensure_ready(&statuses, &silent) {
            // A dead node stays a member until the running schema change has ended, so that is the reason to report.
            for node in cluster.nodes.iter().filter(|node| node.status.is_synced()) {
                sync::reach(node, 0, true, deadline).await?;
            }
            return Err(refusal);
        }
    } else {
        status::ensure_quorum(&statuses)?;
    }
    let target = statuses.iter().filter(|node| node.has_quorum).map(|node| node.committed).max().unwrap_or(0);
    for node in cluster.nodes.iter().take(if changes { usize::MAX } else { 1 }) {
        sync::reach(node, target, changes, deadline).await?;
    }
    Ok(())
}

/// The first node, with the others as its peers. The database is identified by its cluster, whichever node that is.
async fn work_on(cluster: Cluster, name: &str) -> Answer<AdminServer<Maria>> {
    let servers: Vec<&str> =
        cluster.nodes.iter().take(REMEMBERED_SERVERS).map(|node| node.status.server.as_str()).collect();
    let fingerprint = servers.join(",");
    let mut nodes = cluster.nodes.into_iter();
    let GaleraNode { instance, mut session, status, .. } =
        nodes.next().ok_or_else(|| DatabaseCode::Unreachable.refuse("no Galera node answered"))?;
    session.node = Some(status.server);
    session.peers = nodes.filter(|node| node.status.is_synced()).map(peer).collect();
    let server = identify(session, &instance, name).await?;
    Ok(AdminServer { address: format!("galera:{}", status.cluster), fingerprint, ..server })
}

fn peer(GaleraNode { instance, session, status, .. }: GaleraNode) -> Peer<Maria> {
    let membership = format!(
        "select count(*) from mysql.wsrep_cluster_members where node_uuid = {}",
        sql::literal(&status.member)
    );
    Peer { instance, session, server: status.server, membership }
}

/// The cluster, with the working node as its primary and sequence numbers as positions. No node is promotable: none can take
/// writes without all that was committed.
pub(super) async fn replication(listed: &[Instance], found: &Found) -> Answer<Option<Replication>> {
    if found.server.session.node.is_none() {
        return Ok(None);
    }
    let Discovered::Galera(cluster) =
        discover(listed, &found.login, &found.server.name, Purpose::Inspect).await?
    else {
        return Ok(None);
    };
    let statuses = cluster.statuses();
    let working = status::ensure_quorum(&statuses)?;
    let others =
        statuses.iter().skip(1).map(|node| (node.address.clone(), node.has_quorum.then_some(node.committed)));
    // A node that answered at a listed address may announce one that cannot be reached from here.
    let down = cluster.silent.iter().filter(|(at, _)| listed.contains(at) || !status::is_complete(&statuses));
    let standbys = others.chain(down.map(|(at, _)| (at.to_string(), None)));
    Ok(Some(Replication {
        primary: working.address.clone(),
        position: working.committed,
        standbys: standbys.map(|(name, position)| Standby { name, position, ..Standby::default() }).collect(),
        ..Replication::default()
    }))
}

/// Whether the fencing table was last used on a server that is a node now. A clone keeps the cluster's UUID, but has other servers.
pub(super) fn is_known_cluster(server: &AdminServer<Maria>, address: &str, fingerprint: &str) -> bool {
    let before_galera = status::server_id(address, fingerprint);
    server.session.node.is_some()
        && [fingerprint, &before_galera].iter().any(|known| overlap(known, &server.fingerprint))
}
