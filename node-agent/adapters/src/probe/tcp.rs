//! A TCP connect that is accepted. Weak: the kernel accepts for a process that is stopped; an answer proves more.

use super::ProbeResult;
use lockkeeper_core::time::Millis;
use tokio::net::TcpStream;

/// Connects once and closes again.
pub async fn look(address: &str, timeout: Millis) -> ProbeResult {
    let (host, port) = lockkeeper_core::step::endpoint(address);
    let connect = async { TcpStream::connect((crate::http::container_address(host).await, port)).await };
    match tokio::time::timeout(timeout.into(), connect).await {
        Err(_) => ProbeResult::Missed(format!("tcp {address}: no answer within {timeout}")),
        Ok(Err(error)) => ProbeResult::Missed(format!("tcp {address}: {error}")),
        Ok(Ok(_)) => ProbeResult::Passed(format!("tcp {address}: accepted")),
    }
}
