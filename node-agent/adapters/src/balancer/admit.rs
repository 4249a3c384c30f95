//! Putting a server back at a balancer whose checks need no help. HAProxy's do: see `haproxy::admit`.

use super::{
    Admin, Balancer, ServerReading,
    drain::{Watch, insist},
};
use lockkeeper_agent::host::Failure;

/// Sets the captured state, unless the server has it.
pub(super) async fn restore<B: Balancer + ?Sized>(
    balancer: &B,
    server: &str,
    captured: Admin,
) -> Result<ServerReading, Failure> {
    let mut watch = Watch::begin();
    let reading = insist(balancer, server, None, &mut watch).await?;
    if reading.admin == captured {
        return Ok(reading);
    }
    insist(balancer, server, Some(captured), &mut watch).await
}

/// Makes a server ready without HAProxy's check, for a site that has chosen so. Its health is left as HAProxy has it after
/// maintenance, so the first check that fails takes it out again. May be repeated.
pub async fn admit_at_once(balancer: &dyn Balancer, server: &str) -> Result<ServerReading, Failure> {
    insist(balancer, server, Some(Admin::Ready), &mut Watch::begin()).await
}
