//! Large requests in HAProxy's hold: the way to the gate, and what becomes of them without one.

use crate::balancer::{
    Admin, Balancer as _, Haproxy,
    gate::{Gate, Members},
    haproxy::streams,
};
use lockkeeper_agent::host::Failure;
use lockkeeper_core::{
    ids::BalancerName,
    spec::{BalancerKind, BalancerSpec, Hold},
};
use lockkeeper_setup::haproxy::{Backend, OUTAGE_MARK};
use std::path::Path;

/// `data` is the agent's data directory.
pub(in crate::balancer) fn gate(data: &Path, balancer: &BalancerName) -> Gate {
    Gate(data.join("hold").join(format!("{balancer}.gate")))
}

/// Whether the backend has the lines for large requests.
pub(super) async fn has_lines(haproxy: &Haproxy) -> Result<bool, Failure> {
    Ok(haproxy.stat().await?.text(Hold::UPLOADS, "bck") == "1")
}

/// What a gate on this host would watch; none if HAProxy could not reach it, or it the members.
pub(in crate::balancer) async fn members(haproxy: &Haproxy, spec: &BalancerSpec) -> Option<Members> {
    let BalancerKind::Haproxy { socket, backend } = spec.kind.clone() else { return None };
    let files = Vec::from_iter(haproxy.files().await?.into_iter().map(|(_, text)| text));
    let network = |process: &str| std::fs::read_link(format!("/proc/{process}/ns/net")).ok();
    let (servers, there) =
        (Vec::from_iter(spec.servers.values().cloned()), network(&haproxy.info("Pid").await.ok()?));
    let is_usable = Backend::of(&files, &backend)?.may_use_gate()
        && has_lines(haproxy).await.ok()?
        && there.is_none_or(|there| Some(there) == network("self"))
        && haproxy.places(&servers).await.ok()?.len() == servers.len();
    is_usable.then_some(Members::Haproxy { socket, backend, servers })
}

/// Lets the backend's rules see when no member serves. They then lead large requests to the gate if it runs, and refuse them if not.
pub(in crate::balancer) async fn switch_on(haproxy: &Haproxy, gate: &Gate) -> Result<(), Failure> {
    if !has_lines(haproxy).await? {
        return Ok(());
    }
    if let Some(report) = gate.report() {
        haproxy.point(Hold::UPLOADS, report.port).await?;
        haproxy.set(Hold::UPLOADS, Admin::Ready).await?;
    }
    haproxy.limit(Hold::SERVER, OUTAGE_MARK).await
}

/// The state of the gate's server is reverted with the others.
pub(in crate::balancer) async fn switch_off(haproxy: &Haproxy) -> Result<(), Failure> {
    if !has_lines(haproxy).await? {
        return Ok(());
    }
    haproxy.point(Hold::UPLOADS, 1).await?;
    haproxy.limit(Hold::SERVER, 0).await
}

/// Before a member is admitted: ends the large requests that wait in HAProxy itself, because their clients may have left. That is
/// where they are if the backend lacks the lines, or the gate has died. Returns how many.
pub(in crate::balancer) async fn end_unread(haproxy: &Haproxy, gate: &Gate) -> Result<usize, Failure> {
    if gate.report().is_some() || haproxy.read(Hold::SERVER).await?.admin != Admin::Ready {
        return Ok(0);
    }
    let unread = streams::unread(&haproxy.streams().await.unwrap_or_default(), haproxy.backend());
    haproxy.end_requests(&unread).await.map(|()| unread.len())
}
