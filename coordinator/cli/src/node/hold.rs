//! Watches the holds of the active rollout. Idle while there is none.

use lockkeeper_adapters::balancer::HoldWatch;
use lockkeeper_agent::settings::Settings;
use lockkeeper_proto::port::Group;
use std::{collections::BTreeMap, sync::Arc, time::Duration};

const LOOK_EVERY: Duration = Duration::from_millis(250);

pub async fn watch(settings: Settings, group: Arc<dyn Group>) {
    let (mut views, mut watches) = (group.follow(), BTreeMap::new());
    // A log that is still being replayed shows holds and halts of the past.
    if views.wait_for(|view| view.quorum).await.is_err() {
        return;
    }
    loop {
        let view = views.borrow_and_update().clone();
        let holds =
            view.state.rollout.as_ref().map(|rollout| rollout.holds_for(&settings.name)).unwrap_or_default();
        let mut looks = Vec::new();
        for mut open in holds {
            // An agent that is cut off may not know that the hold is over.
            open.in_force &= view.quorum;
            let key = (open.balancer.clone(), open.round);
            let watch = watches.remove(&key).map_or_else(|| HoldWatch::new(&settings.data, &open), Ok);
            looks.extend(watch.ok().map(|mut watch| async move {
                if let Err(failure) = watch.look(&open).await {
                    tracing::debug!(%failure, "cannot watch the hold");
                }
                (key, watch)
            }));
        }
        watches = futures::future::join_all(looks).await.into_iter().collect();
        if !watches.is_empty() {
            tokio::time::sleep(LOOK_EVERY).await;
        } else if views.changed().await.is_err() {
            return;
        }
    }
}
