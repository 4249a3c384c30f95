//! A drain during a hold. Once no member serves, every second of it is taken from the budget, so it is cut short.

use crate::balancer::{
    Admin, Balancer, ServerReading,
    drain::{self, Drained, Watch},
    requests::Requests,
};
use lockkeeper_agent::host::Failure;
use lockkeeper_core::{
    spec::{BalancerSpec, Hold},
    time::Millis,
};
use std::{collections::BTreeSet, time::Duration};
use tokio::time::{Instant, sleep};

const LOOK_EVERY: Duration = Duration::from_millis(200);

/// Before the outage, for at most `wait`: lets the responses end that are under way now. It returns what it has learnt of those that
/// stay open.
pub(in crate::balancer) async fn let_downloads_end(
    balancer: &dyn Balancer,
    spec: &BalancerSpec,
    wait: Millis,
) -> Requests {
    let (mut requests, end) = (Requests::default(), Instant::now() + wait.into());
    let mut left: Option<BTreeSet<String>> = None;
    loop {
        let asked = Instant::now();
        let Some(open) = balancer.requests(&members(spec)).await else { return requests };
        requests.update(open, asked);
        let mut downloads = requests.downloads(asked);
        downloads.retain(|id| left.as_ref().is_none_or(|left| left.contains(id)));
        if downloads.is_empty() || Instant::now() >= end {
            requests.overdue = downloads;
            return requests;
        }
        left = Some(downloads);
        pause_since(asked).await;
    }
}

/// Like [`drain::drain`]. Once requests wait, what would never end is ended at once, and the rest at [`Hold::drain_limit`].
pub(in crate::balancer) async fn drain(
    balancer: &dyn Balancer,
    spec: &BalancerSpec,
    hold: Hold,
    (server, wait): (&str, Millis),
    requests: Requests,
) -> Result<Drained, Failure> {
    let mut open = OpenRequests { balancer, server, requests, ended: BTreeSet::new(), watch: Watch::begin() };
    let mut ordinary = Box::pin(drain::drain(balancer, server, wait));
    let admin = tokio::select! {
        drained = &mut ordinary => return drained,
        admin = open.until_nobody_serves(spec) => admin?,
    };
    if admin != Admin::Maint {
        // Clients with the server's cookie have reached it until now.
        ordinary = Box::pin(drain::drain(balancer, server, wait));
        drain::insist(balancer, server, Some(Admin::Maint), &mut open.watch).await?;
    }
    let drained = tokio::select! {
        drained = ordinary => Some(drained?),
        ended = open.end_the_endless(Instant::now() + hold.drain_limit(wait).into()) => ended.map(|()| None)?,
    };
    let ended_for_hold = open.ended.len() as u64;
    if let Some(drained) = drained {
        return Ok(Drained { ended_for_hold, ..drained });
    }
    let left = drain::insist(balancer, server, None, &mut open.watch).await?.sessions;
    balancer.end_sessions(server).await?;
    // nginx may repeat a request that was cut, which is then ended again.
    let rest = drain::drain(balancer, server, Millis(0)).await?;
    Ok(Drained { ended_for_hold: ended_for_hold + left, forced: 0, ..rest })
}

fn members(spec: &BalancerSpec) -> Vec<&str> {
    spec.servers.values().map(String::as_str).collect()
}

/// A busy balancer takes a while to list its requests.
async fn pause_since(asked: Instant) {
    sleep((asked.elapsed() * 2).max(LOOK_EVERY)).await;
}

struct OpenRequests<'a> {
    balancer: &'a dyn Balancer,
    server: &'a str,
    requests: Requests,
    ended: BTreeSet<String>,
    watch: Watch,
}

impl OpenRequests<'_> {
    /// Returns the state that the server has then.
    async fn until_nobody_serves(&mut self, spec: &BalancerSpec) -> Result<Admin, Failure> {
        let servers = [&[self.server], &members(spec)[..]].concat();
        loop {
            sleep(self.balancer.poll()).await;
            self.watch.check()?;
            let all = self.balancer.read_all(&servers).await.unwrap_or_default();
            if let Some(own) = all.first().filter(|_| !all.iter().any(ServerReading::is_trusted)) {
                return Ok(own.admin);
            }
        }
    }

    async fn end_the_endless(&mut self, limit: Instant) -> Result<(), Failure> {
        while Instant::now() < limit {
            let asked = Instant::now();
            if let Some(open) = self.balancer.requests(&[self.server]).await {
                self.requests.update(open, asked);
                let endless = self.requests.endless(asked);
                self.watch.check()?;
                // Counted first, because the drain may see them gone before this returns.
                self.ended.extend(endless.iter().map(|request| request.id.clone()));
                if let Err(failure) = self.balancer.end_requests(&endless).await {
                    tracing::warn!(%failure, "idle connections could not be ended yet");
                }
            }
            pause_since(asked).await;
            self.watch.check()?;
        }
        Ok(())
    }
}
