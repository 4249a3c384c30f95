//! A drain during a hold. Once no member serves, every second of it is taken from the budget, so it is cut short.

use super::streams::Streams;
use crate::balancer::{
    Admin, Balancer, Haproxy, ServerReading,
    drain::{self, Drained, Watch},
};
use lockkeeper_agent::host::Failure;
use lockkeeper_core::{
    spec::{BalancerSpec, Hold},
    time::Millis,
};
use std::time::Duration;
use tokio::time::{Instant, sleep};

const LOOK_EVERY: Duration = Duration::from_millis(200);

/// Like [`drain::drain`]. While requests wait, what is open is ended at [`Hold::drain_limit`], or as soon as only long-lived
/// connections are left.
pub async fn drain(
    balancer: &dyn Balancer,
    spec: &BalancerSpec,
    hold: Hold,
    server: &str,
    wait: Millis,
) -> Result<Drained, Failure> {
    let mut open = OpenRequests { balancer, server, streams: Streams::default(), watch: Watch::begin() };
    let enough = async {
        open.until_nobody_serves(spec).await?;
        let limit = Instant::now() + hold.drain_limit(wait).into();
        open.until_answered(limit).await.map(|()| limit)
    };
    let limit = tokio::select! {
    drained = drain::drain(balancer, server, wait) => return drained,
    limit = enough => limit?,
    };
    // Clients with the server's cookie have reached it until now.
    drain::insist(balancer, server, Some(Admin::Maint), &mut open.watch).await?;
    open.until_answered(limit.max(Instant::now() + drain::LAST_WAIT.into())).await?;
    let forced = drain::insist(balancer, server, None, &mut open.watch).await?.sessions;
    balancer.end_sessions(server).await?;
    // nginx may repeat a request that was cut, which is then ended again.
    let rest = drain::drain(balancer, server, Millis(0)).await?;
    Ok(Drained { ended_for_hold: forced, forced: 0, ..rest })
}

struct OpenRequests<'a> {
    balancer: &'a dyn Balancer,
    server: &'a str,
    streams: Streams,
    watch: Watch,
}

impl OpenRequests<'_> {
    async fn until_nobody_serves(&mut self, spec: &BalancerSpec) -> Result<(), Failure> {
        let servers: Vec<&str> = spec.servers.values().map(String::as_str).collect();
        loop {
            sleep(LOOK_EVERY).await;
            self.watch.check()?;
            if self
                .balancer
                .read_all(&servers)
                .await
                .is_ok_and(|all| !all.iter().any(ServerReading::is_trusted))
            {
                return Ok(());
            }
        }
    }

    async fn until_answered(&mut self, limit: Instant) -> Result<(), Failure> {
        loop {
            let asked = Instant::now();
            if asked >= limit || self.has_none().await {
                return Ok(());
            }
            // A busy HAProxy takes a while to list its streams.
            sleep((asked.elapsed() * 2).max(LOOK_EVERY)).await;
            self.watch.check()?;
        }
    }

    /// nginx does not tell what a connection carries.
    async fn has_none(&mut self) -> bool {
        let Some(haproxy) = self.balancer.as_kind::<Haproxy>() else { return false };
        haproxy.read(self.server).await.is_ok_and(|reading| reading.sessions == 0)
            || haproxy.streams().await.is_ok_and(|dump| {
                self.streams.only_long_lived(&dump, haproxy.backend(), self.server, Instant::now())
            })
    }
}
