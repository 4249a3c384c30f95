//! What the kinds share whose servers are set by the members' own agents. Each member reports at a URL that takes no commands.

use super::{Admin, ServerReading};
use crate::{HostCode, http};
use lockkeeper_agent::host::{Failure, Work};
use lockkeeper_core::rollout::health_url::MEMBER_EXCLUDED;
use serde::de::DeserializeOwned;
use std::{
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr},
    time::Duration,
};
use tokio::net::TcpListener;

/// On the given address if this host has it, else on all.
pub(super) async fn listen(ip: Option<IpAddr>, port: u16) -> std::io::Result<TcpListener> {
    if let Some(ip) = ip {
        match TcpListener::bind((ip, port)).await {
            Err(error) if error.kind() == std::io::ErrorKind::AddrNotAvailable => {}
            bound => return bound,
        }
    }
    let any = [IpAddr::from(Ipv6Addr::UNSPECIFIED), Ipv4Addr::UNSPECIFIED.into()]
        .map(|ip| SocketAddr::new(ip, port));
    // On Windows an IPv6 socket takes no IPv4 connections.
    TcpListener::bind(&any[usize::from(cfg!(windows))..]).await
}

pub(super) async fn get(
    url: &str,
    limit: Duration,
    ask: http::HttpRequest<'_>,
) -> Result<http::HttpResponse, String> {
    let url = http::parse(url).ok_or("not a URL")?;
    tokio::time::timeout(limit, http::exchange(&url, ask))
        .await
        .map_err(|_| format!("no answer within {} s", limit.as_secs()))?
}

/// A member's report; none if something else answers there.
pub(super) async fn report<R: DeserializeOwned>(url: &str, limit: Duration) -> Result<Option<R>, Failure> {
    let answer = get(url, limit, http::HttpRequest::default()).await;
    let answer = answer.map_err(|why| HostCode::HealthUrl.failure(format!("{url}: {why}")))?;
    Ok(serde_json::from_slice(&answer.body).ok())
}

/// A member that does not report counts as down, and says why.
pub(super) fn or_down(readings: Vec<Result<ServerReading, Failure>>) -> Vec<ServerReading> {
    let down = |failure: Failure| ServerReading {
        status: failure.message(),
        ..ServerReading::plain(Admin::Ready, false, 0)
    };
    readings.into_iter().map(|reading| reading.unwrap_or_else(down)).collect()
}

/// The states of those that report. An error only if none does.
pub(super) fn states(readings: Vec<Result<ServerReading, Failure>>) -> Result<Vec<Option<Admin>>, Failure> {
    if let Some(Err(failure)) = readings.first().filter(|_| readings.iter().all(Result::is_err)) {
        return Err(failure.clone());
    }
    Ok(readings.into_iter().map(|reading| Some(reading.ok()?.admin)).collect())
}

/// Whether the member of a drain is excluded and does not report. Its host may be off.
pub(super) fn is_gone(work: &Work, failure: &Failure) -> bool {
    work.inputs.contains_key(MEMBER_EXCLUDED) && failure.code == HostCode::HealthUrl.as_str()
}

pub(super) fn only_its_agent(server: &str) -> Failure {
    HostCode::BalancerRefused.failure(format!("only the agent on {server} changes its state"))
}
