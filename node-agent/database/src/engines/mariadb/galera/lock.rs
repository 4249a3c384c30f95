//! Named locks across a cluster. GET_LOCK covers one node, so its owner then checks all others: of two agents that lock on
//! different nodes, at least one sees the other.

use super::sync::synchronize;
use crate::{Answer, DatabaseCode, engines::mariadb::session::MariadbSession, lockout::sessions::SAMPLE_GAP};
use std::time::Duration;
use tokio::time::{Instant, sleep};

const VIEW: &str = "
    (select cast(variable_value as unsigned) from information_schema.global_status where variable_name = 'WSREP_CLUSTER_CONF_ID')";

/// Whether the lock that the SQL expression `name` names is free on all other nodes within `seconds`.
pub async fn free_elsewhere(session: &MariadbSession, name: &str, seconds: u32) -> Answer<bool> {
    let deadline = Instant::now() + Duration::from_secs(seconds.into());
    let query = format!("select is_free_lock({name})");
    for peer in &session.peers {
        while peer.unless_gone(session, peer.session.value(&query)).await?.is_some_and(|free| free != "1") {
            if Instant::now() >= deadline {
                return Ok(false);
            }
            // The server ends an idle session that holds the fencing table's lock.
            session.run("do 0").await?;
            sleep(SAMPLE_GAP).await;
        }
    }
    Ok(true)
}

/// After taking the lock: waits for what its last owner wrote, and notes the membership.
pub async fn locked(session: &MariadbSession) -> Answer<()> {
    if session.node.is_none() {
        return Ok(());
    }
    session.run(&format!("set @lockkeeper_view = {VIEW}")).await?;
    synchronize(session).await.map(drop)
}

/// Refuses if the node may have left the cluster and rejoined since [`locked`], which takes two changes of membership. Others
/// would not have seen its lock meanwhile.
pub async fn never_left(session: &MariadbSession) -> Answer<()> {
    let query = format!("select {VIEW} in (@lockkeeper_view, @lockkeeper_view + 1)");
    if session.node.is_none() || session.value(&query).await? == "1" {
        return Ok(());
    }
    Err(DatabaseCode::NodesNotInSync
        .refuse("the members of the Galera cluster changed repeatedly during this operation"))
}
