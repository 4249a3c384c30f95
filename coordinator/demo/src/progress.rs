//! Tells of a rollout until it ends.

use super::say::Say;
use anyhow::{Context as _, bail};
use lockkeeper_core::{
    ids::RolloutId,
    spec::OnFailure,
    view::{RolloutState, StatusView},
};
use std::{sync::Arc, time::Duration};
use tokio::{sync::watch, time::Instant};

/// For the whole rollout, also one with a fault in it; it takes some 6 s on two idle cores.
const PATIENCE: Duration = Duration::from_secs(600);

/// Without any news for this long nobody is left to give some.
const SILENCE: Duration = Duration::from_secs(60);

/// Follows `rollout` and answers the view in which it is over, or halted when nothing more is done about that. Past the
/// patience the last one is answered.
pub async fn until_end(
    mut views: watch::Receiver<Option<Arc<StatusView>>>,
    struck: watch::Receiver<bool>,
    rollout: RolloutId,
    on_failure: OnFailure,
    say: &dyn Say,
) -> anyhow::Result<Arc<StatusView>> {
    let deadline = Instant::now() + PATIENCE;
    let mut last: Option<Arc<StatusView>> = None;
    loop {
        let until = deadline.min(Instant::now() + SILENCE);
        let view = match tokio::time::timeout_at(until, views.changed()).await {
            Ok(Ok(())) => views.borrow_and_update().clone(),
            Ok(Err(_)) => bail!("the rollout is no longer being watched"),
            Err(_) => return last.context("no agent reported on the rollout"),
        };
        let Some(view) = view.filter(|v| v.rollout.as_ref().is_some_and(|r| r.id == rollout.0)) else {
            continue;
        };
        say.rollout(last.as_deref(), &view);
        let state = view.rollout.as_ref().map(|r| r.state);
        let turns_back = on_failure == OnFailure::Rollback
            && view.rollout.as_ref().is_some_and(|r| !r.goes_back && r.no_automatic_rollback.is_none());
        if state.is_some_and(RolloutState::is_final)
            || state == Some(RolloutState::Halted) && *struck.borrow() && !turns_back
        {
            return Ok(view);
        }
        last = Some(view);
    }
}
