//! An agent answers a moment before the log says what it can do. A script that plans right after starting it must not be refused.

use super::{Api, answer::group_status};
use lockkeeper_core::time::Millis;
use lockkeeper_proto::port::{Group as _, View};
use std::sync::Arc;
use tonic::Status;

/// Enough to catch up with the log and commit one entry on a busy machine.
const ANNOUNCED_WITHIN: Millis = Millis::from_secs(10);

impl Api {
    /// The present state, once every enrolled agent has announced itself or has had the time to.
    pub(super) async fn announced(&self) -> Result<Arc<View>, Status> {
        let all = |view: &View| view.state.nodes.values().all(|node| !node.agent_version.is_empty());
        let view = self.group.read().await.map_err(|e| group_status(&e))?;
        if all(&view) {
            return Ok(view);
        }
        let mut follow = self.group.follow();
        tokio::select! {
            biased;
            _ = follow.wait_for(|now| now.applied >= view.applied && all(now)) => {}
            () = self.clock.sleep(ANNOUNCED_WITHIN) => {}
        }
        self.group.read().await.map_err(|e| group_status(&e))
    }
}
