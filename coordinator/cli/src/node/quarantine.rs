//! An agent in quarantine: no store, no vote, no port for peers, no application. It stands and says why, on the local
//! socket only, until it is told to stop.

use super::{NodeError, application::watch_over, isolated, run::local_socket, supervisor};
use lockkeeper_agent::{quarantine::Reason, settings::Settings};
use lockkeeper_coordinator::api::serve_refusal;
use lockkeeper_platform::signal::{SignalKind, signal};
use std::future::Future;
use tracing::{error, info};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Ended {
    /// By a signal.
    Told,
    /// The suspicion is gone.
    Released,
}

/// Stands until a signal comes or `released` is done.
pub async fn stand(
    settings: &Settings,
    reason: &Reason,
    released: impl Future<Output = ()>,
) -> Result<Ended, NodeError> {
    let text = reason.text();
    error!(code = reason.code(), name = %settings.name, "quarantine: {text}");
    let isolated = match isolated::around(settings, reason).await {
        Ok(kept) => Some(kept),
        // Whoever cannot cut its network takes no part all the same, and has an application to look after.
        Err(error) => {
            error!(%error, "this machine's network is not cut");
            None
        }
    };
    let (say, words) = tokio::sync::watch::channel(text);
    let cut = settings.isolation.configured && isolated.is_some();
    let mut watching = tokio::task::JoinSet::new();
    watching.spawn(watch_over(settings.clone(), reason.clone(), cut, say));
    let mut terminate = signal(SignalKind::terminate()).map_err(NodeError::Signals)?;
    let mut interrupt = signal(SignalKind::interrupt()).map_err(NodeError::Signals)?;
    let local = local_socket(settings)?;
    supervisor::ready();
    watching.spawn(supervisor::keep_telling(async || None));
    let (stop, mut stopping) = tokio::sync::watch::channel(false);
    let stopped = Box::pin(async move { drop(stopping.wait_for(|stop| *stop).await) });
    let serve = serve_refusal(local, reason.code(), words, stopped);
    let ended = tokio::select! {
        served = serve => {
            served.map_err(NodeError::Serve)?;
            Ended::Told
        }
        _ = terminate.recv() => Ended::Told,
        _ = interrupt.recv() => Ended::Told,
        () = released => {
            isolated::lifted(settings).await?;
            Ended::Released
        }
    };
    stop.send_replace(true);
    info!(?ended, "the quarantine ends");
    Ok(ended)
}
