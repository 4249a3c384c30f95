//! Taking a server out so that no request is lost: drain, zero, maintenance, zero.
//!
//! Drain alone does not keep clients with the server's cookie away, so maintenance follows; it re-dispatches them. Zero is
//! what the balancer counts, never a time that has passed.

use super::{Admin, Balancer, ServerReading};
use crate::{clock, code::HostCode};
use lockkeeper_agent::host::Failure;
use lockkeeper_core::time::{BootTime, Millis};

/// What open sessions get at least once nobody reaches the server any more.
pub(super) const LAST_WAIT: Millis = Millis::from_secs(1);

/// How long beyond its wait a drain lasts for requests that came late. With [`FORCED_LIMIT`] and [`AGENT_ASKED`] it is below the
/// margin of the step's deadline.
const LATE_WAIT_MAX: Millis = Millis::from_secs(30);

/// After sessions were ended by force they are gone at once or something is wrong.
const FORCED_LIMIT: Millis = Millis::from_secs(10);

/// A gap between two readings longer than this means that this process was paused (stopped, or its machine asleep).
/// Another executor may act by now, so it does nothing more. Above the deadlines of one reading (three answers of HAProxy) and
/// of a setting with its read-back (two calls of a program).
const PAUSE_MAX: Millis = Millis::from_secs(15);

/// How long beyond its wait a drain bears a balancer that does not answer. Below the margin of the step's deadline, so that
/// people read what was not answered.
const SILENCE_MAX: Millis = Millis::from_secs(45);

/// How long maintenance must last where an agent-check is on, before the application is stopped. HAProxy asks an agent every 2 s
/// unless told otherwise, and one that says `ready` lets users in to whatever is there.
const AGENT_ASKED: Millis = Millis::from_secs(3);

/// How often a lost drain (by a reload, or by somebody) is set again before that is called a fight.
const SET_AGAIN_MAX: u32 = 5;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Drained {
    /// Sessions ended by force at the named deadline.
    pub forced: u64,
    /// Sessions that outlasted the deadline at a balancer that cannot end them.
    pub left_open: u64,
    /// Sessions ended earlier, because held requests were waiting.
    pub ended_for_hold: u64,
    /// How often the balancer had lost the setting meanwhile.
    pub set_again: u32,
}

/// Refuses to act on after a pause.
#[derive(Debug)]
pub(super) struct Watch {
    last: BootTime,
}

impl Watch {
    pub(super) fn begin() -> Self {
        Self { last: clock::boot() }
    }

    /// Called between two readings.
    pub(super) fn check(&mut self) -> Result<(), Failure> {
        let now = clock::boot();
        let gap = now.since(self.last);
        self.last = now;
        if gap > PAUSE_MAX {
            return Err(HostCode::ActingLate.failure(format!(
                "this host was paused for {gap} (more than {PAUSE_MAX}) while working on the balancer; the step was stopped"
            )));
        }
        Ok(())
    }
}

/// When a server last got a new session. Cookies pierce a drain, so on a busy server that is its last moment.
#[derive(Debug)]
struct Arrivals {
    sessions: u64,
    total: Option<u64>,
    last: BootTime,
}

impl Arrivals {
    const fn begin(reading: &ServerReading, now: BootTime) -> Self {
        Self { sessions: reading.sessions, total: reading.total, last: now }
    }

    /// Where the balancer tells no total, only a rising count shows an arrival.
    fn note(&mut self, reading: &ServerReading, now: BootTime) {
        let came = reading.total != self.total || reading.sessions > self.sessions;
        *self = Self::begin(reading, if came { now } else { self.last });
    }

    /// How much longer the open sessions may take, of a drain that began at `begin`.
    fn rest(&self, wait: Millis, begin: BootTime, now: BootTime) -> Millis {
        let left = |since: BootTime| Millis(wait.0.saturating_sub(now.since(since).0));
        left(self.last).min(Millis(left(begin).0 + LATE_WAIT_MAX.0)).max(LAST_WAIT)
    }
}

/// Whether a balancer did not answer, as while it reloads or restarts. What it was told then may have been done or not.
pub(super) fn is_silence(failure: &Failure) -> bool {
    failure.code == HostCode::BalancerUnreachable.as_str()
}

/// Reads a server, or sets it first, until the balancer answers. Without a limit of its own: the caller drops it at the step's
/// deadline.
pub(super) async fn insist<B: Balancer + ?Sized>(
    balancer: &B,
    server: &str,
    set: Option<Admin>,
    watch: &mut Watch,
) -> Result<ServerReading, Failure> {
    loop {
        watch.check()?;
        let answer = match set {
            Some(admin) => balancer.set(server, admin).await,
            None => balancer.read(server).await,
        };
        match answer {
            Err(failure) if is_silence(&failure) => {}
            answer => return answer,
        }
        tokio::time::sleep(balancer.poll()).await;
    }
}

/// Takes `server` out: a session that is still open `wait` after the last one came is ended by force, and told so. Comes back
/// when the balancer itself reports maintenance and zero. May be repeated.
pub async fn drain(balancer: &dyn Balancer, server: &str, wait: Millis) -> Result<Drained, Failure> {
    let wait = balancer.begin_drain(server, wait).await?;
    let mut drained = Drained::default();
    let mut watch = Watch::begin();
    let begin = clock::boot();
    let mut reading = insist(balancer, server, None, &mut watch).await?;
    let mut arrivals = Arrivals::begin(&reading, begin);
    if reading.admin != Admin::Maint {
        if reading.admin != Admin::Drain {
            insist(balancer, server, Some(Admin::Drain), &mut watch).await?;
        }
        // What is left after the wait is ended below, in maintenance: while it only drains, clients with a cookie come
        // back as fast as they are sent away.
        let note = |reading: &ServerReading| arrivals.note(reading, clock::boot());
        let _left = reached(balancer, server, Admin::Drain, wait, &mut drained, &mut watch, note).await?;
        reading = insist(balancer, server, Some(Admin::Maint), &mut watch).await?;
        arrivals.note(&reading, clock::boot());
    }
    if reading.sessions > 0 {
        let rest = arrivals.rest(wait, begin, clock::boot());
        if let Some(last) =
            reached(balancer, server, Admin::Maint, rest, &mut drained, &mut watch, |_| {}).await?
        {
            force(balancer, server, last.sessions, &mut drained, &mut watch).await?;
        }
    }
    if reading.agent {
        lasts(balancer, server, &mut drained, &mut watch).await?;
    }
    Ok(drained)
}

/// A reload may take it out of maintenance once, an agent does it again and again.
async fn lasts(
    balancer: &dyn Balancer,
    server: &str,
    drained: &mut Drained,
    watch: &mut Watch,
) -> Result<(), Failure> {
    let (mut begin, mut lost) = (clock::boot(), false);
    while clock::boot().since(begin) < AGENT_ASKED {
        let reading = insist(balancer, server, None, watch).await?;
        if !balancer.keeps(Admin::Maint, reading.admin) {
            if lost {
                return Err(HostCode::BalancerReadBack.failure(format!(
                    "{}: its agent-check or another tool takes it out of maintenance: {reading}",
                    balancer.name_of(server)
                )));
            }
            insist(balancer, server, Some(Admin::Maint), watch).await?;
            drained.set_again += 1;
            (begin, lost) = (clock::boot(), true);
        }
        tokio::time::sleep(balancer.poll()).await;
    }
    Ok(())
}

async fn force(
    balancer: &dyn Balancer,
    server: &str,
    left: u64,
    drained: &mut Drained,
    watch: &mut Watch,
) -> Result<(), Failure> {
    watch.check()?;
    if !balancer.end_sessions(server).await? {
        drained.left_open = left;
        return Ok(());
    }
    drained.forced += left;
    match reached(balancer, server, Admin::Maint, FORCED_LIMIT, drained, watch, |_| {}).await? {
        None => Ok(()),
        Some(last) => Err(HostCode::BalancerReadBack.failure(format!(
            "{}: sessions were ended by force, but {FORCED_LIMIT} later it reads: {last}",
            balancer.name_of(server)
        ))),
    }
}

/// Waits until the balancer counts zero, and keeps the setting meanwhile. `Some(last)` if `wait` passed before.
async fn reached(
    balancer: &dyn Balancer,
    server: &str,
    admin: Admin,
    wait: Millis,
    drained: &mut Drained,
    watch: &mut Watch,
    mut seen: impl FnMut(&ServerReading),
) -> Result<Option<ServerReading>, Failure> {
    let begin = clock::boot();
    loop {
        watch.check()?;
        match balancer.read(server).await.inspect(&mut seen) {
            Ok(reading) if !balancer.keeps(admin, reading.admin) => {
                drained.set_again += 1;
                if drained.set_again > SET_AGAIN_MAX {
                    let who = if reading.agent {
                        "its agent-check or another tool changes its state"
                    } else {
                        "another tool or person changes its state"
                    };
                    return Err(HostCode::BalancerReadBack.failure(format!(
                        "{}: {who}; it was set to {admin} {SET_AGAIN_MAX} times and reads: {reading}",
                        balancer.name_of(server)
                    )));
                }
                insist(balancer, server, Some(admin), watch).await?;
            }
            Ok(reading) if reading.sessions == 0 => return Ok(None),
            Ok(reading) if clock::boot().since(begin) >= wait => return Ok(Some(reading)),
            Ok(_) => {}
            // A reload closes the socket for a moment, a restart for longer.
            Err(failure) if clock::boot().since(begin) >= Millis(wait.0 + SILENCE_MAX.0) => {
                return Err(failure);
            }
            Err(_) => {}
        }
        tokio::time::sleep(balancer.poll()).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn after_a_pause_nothing_more_is_done() {
        let mut watch = Watch::begin();
        assert_eq!(watch.check(), Ok(()));
        let before = clock::boot().0 - PAUSE_MAX.0 - 1;
        let mut frozen = Watch { last: BootTime(before) };
        assert_eq!(frozen.check().unwrap_err().code, HostCode::ActingLate.as_str());
    }

    #[test]
    fn only_a_late_arrival_makes_a_drain_longer() {
        let reading = |sessions: u64, total| ServerReading {
            total,
            ..crate::balancer::program::reading(&format!("drain up {sessions}")).unwrap()
        };
        let second = |n: u64| BootTime(n * 1000);
        // Two sessions are open at first; `then` is read `at` a second of the drain, and the rest is asked for after `wait`.
        let rest = |wait: u64, total, at: u64, then: ServerReading| {
            let mut arrivals = Arrivals::begin(&reading(2, total), second(0));
            arrivals.note(&then, second(at));
            arrivals.note(&then, second(wait));
            arrivals.rest(Millis::from_secs(wait), second(0), second(wait))
        };
        assert_eq!(rest(10, Some(7), 9, reading(1, Some(7))), LAST_WAIT, "nobody came");
        assert_eq!(rest(10, Some(7), 9, reading(2, Some(8))), Millis::from_secs(9), "one went and one came");
        assert_eq!(rest(10, None, 4, reading(3, None)), Millis::from_secs(4), "by the count alone");
        assert_eq!(rest(10, None, 4, reading(1, None)), LAST_WAIT);
        assert_eq!(rest(600, Some(7), 599, reading(2, Some(8))), LATE_WAIT_MAX);
        let beyond = LATE_WAIT_MAX.0 + FORCED_LIMIT.0 + AGENT_ASKED.0;
        assert!(beyond < lockkeeper_core::plan::limits::DRAIN_MARGIN.0);
    }
}
