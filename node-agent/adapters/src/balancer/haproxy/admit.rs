//! Putting a server back so that no client meets an application that is not there.
//!
//! `ready` straight after `maint` makes a server up without a single check, and so does `drain` straight after it: the
//! number for "up" is then a guess, and clients that hold the server's cookie pierce a drain. So: out of maintenance into
//! drain and down at once, where the checks run and nobody comes; wait for one that really passed; only then `ready`. How many in a row
//! bring a server up (`rise`) is for one that failed by itself: this one was proven a moment ago.
//! HAProxy has no single command for drain and down, and serves others between the two: a client with the cookie can still be
//! sent there in that moment. The rollout admits only what it has proven, and `option redispatch` saves the request if the
//! application died since; `docs/how-to/balancers.md` asks for it.
//!
//! Its checks rest while its name has no address too, and begin again in the same way: then it is put down once more. A server
//! that tracks another has no checks. It is let in at once, and gets users when the other one does.

use super::Haproxy;
use crate::{
    balancer::{
        Admin, Away, ServerReading,
        drain::{Watch, insist, is_silence},
    },
    code::HostCode,
};
use lockkeeper_agent::host::Failure;
use std::time::Duration;

/// How often the balancer is asked. It tells nobody when a check has passed, and users may be waiting for this member.
const POLL: Duration = Duration::from_millis(20);

/// Makes a server ready once HAProxy's own check has reached it. If the caller drops the future, the server stays in drain.
pub(super) async fn ready(balancer: &Haproxy, server: &str) -> Result<ServerReading, Failure> {
    let mut watch = Watch::begin();
    let reading = insist(balancer, server, None, &mut watch).await?;
    if reading.admin == Admin::Ready {
        return Ok(reading);
    }
    let mut seen = Seen::default();
    loop {
        watch.check()?;
        // Not to be asked for a moment: until the caller's deadline.
        if let Ok(reading) = balancer.read(server).await {
            match nearer(balancer, server, reading, &mut seen).await {
                Ok(None) => {}
                Err(failure) if is_silence(&failure) => {}
                Ok(Some(reading)) => return Ok(reading),
                Err(failure) => return Err(failure),
            }
        }
        tokio::time::sleep(POLL).await;
    }
}

/// What was seen of a server on its way in.
#[derive(Debug, Default)]
struct Seen {
    /// It was out of maintenance.
    out: bool,
    /// Its checks rested for want of an address.
    rested: bool,
}

/// The next act that a reading asks for; the last one tells how the server reads then.
async fn nearer(
    balancer: &Haproxy,
    server: &str,
    reading: ServerReading,
    seen: &mut Seen,
) -> Result<Option<ServerReading>, Failure> {
    match reading.admin {
        // A reload put it back, or somebody did.
        Admin::Ready => return Ok(Some(reading)),
        Admin::Maint if seen.out => {
            return Err(HostCode::BalancerReadBack.failure(format!(
                "{}: it was put into maintenance from outside while waiting for its health checks: {reading}",
                balancer.name_of(server)
            )));
        }
        Admin::Maint if reading.checked => balancer.drain_distrusted(server).await?,
        // Nothing would ever bring it up again.
        Admin::Maint => drop(balancer.set(server, Admin::Drain).await?),
        Admin::Drain if reading.away == Some(Away::Unresolved) => seen.rested = true,
        Admin::Drain if reading.checked && (seen.rested || !seen.out && !reading.tells_checks()) => {
            balancer.drain_distrusted(server).await?;
            seen.rested = false;
        }
        Admin::Drain if reading.follows() || reading.check_passed() => {
            return balancer.set(server, Admin::Ready).await.map(Some);
        }
        // The application was proven before; that the balancer reaches it too is all that is missing.
        Admin::Drain if seen.out && reading.reached() => return balancer.let_in(server).await.map(Some),
        Admin::Drain => {}
    }
    seen.out = true;
    Ok(None)
}
