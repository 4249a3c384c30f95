//! Holding requests in HAProxy.
//!
//! The backup server `hold` refuses connections, so HAProxy picks a server again every second until a member is back or its `retries`
//! are used up. Nothing has been sent by then. A low `maxconn` on the members paces the release. A frontend's `maxconn` is never set:
//! 0 there crashes HAProxy 2.6.

mod drain;
pub mod setup;
pub(super) mod uploads;

pub(super) use drain::{drain, let_downloads_end};

use super::{
    Admin, Haproxy, ServerReading,
    haproxy::{answer::Stat, streams},
};
use crate::HostCode;
use lockkeeper_agent::host::Failure;
use lockkeeper_core::spec::{BalancerSpec, Hold, pace::Pace};
use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, fmt, time::Duration};
use tokio::time::{Instant, sleep};

/// Within this time every held request has tried again.
const RETRY: Duration = Duration::from_millis(1200);

/// How often the limits are adjusted while no new long-lived connection is seen.
const ADJUST_EVERY: Duration = Duration::from_millis(500);

/// How long members that have worked off the queue may take to pass HAProxy's checks again.
const RECOVERY: Duration = Duration::from_secs(15);

/// A `maxconn` that no server reaches, and how long the queues may take to empty under it.
pub(crate) const HIGH_LIMIT: u64 = 1_000_000;
const EMPTY_WITHIN: Duration = Duration::from_secs(15);

/// The settings that a hold changes, written as `hold=maint n1=0 n2=100`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Saved {
    /// States of the maintenance server and the hold's servers, in the order in which they are reverted.
    pub states: Vec<(String, Admin)>,
    /// `maxconn` of the members' servers; 0 is no limit.
    pub limits: Vec<(String, u64)>,
}

impl Saved {
    pub async fn of(haproxy: &Haproxy, spec: &BalancerSpec) -> Result<Self, Failure> {
        let states = spec
            .maintenance
            .iter()
            .cloned()
            .chain([Hold::SERVER.to_owned()])
            .chain(uploads::has_lines(haproxy).await?.then(|| Hold::UPLOADS.to_owned()))
            .map(|server| (server, Admin::Maint));
        let limits = spec.servers.values().map(|server| (server.clone(), 0));
        Self { states: states.collect(), limits: limits.collect() }.read_again(haproxy).await
    }

    /// The present values of the same settings.
    pub async fn read_again(mut self, haproxy: &Haproxy) -> Result<Self, Failure> {
        let servers: Vec<&str> = self.states.iter().map(|(server, _)| server.as_str()).collect();
        let readings = haproxy.read_all(&servers).await?;
        for ((_, state), reading) in self.states.iter_mut().zip(readings) {
            *state = reading.admin;
        }
        let stat = haproxy.stat().await?;
        for (server, limit) in &mut self.limits {
            if stat.text(server, "svname").is_empty() {
                let text =
                    format!("{}: no such server; a hold needs fixed server names", haproxy.name_of(server));
                return Err(HostCode::BalancerNoServer.failure(text));
            }
            *limit = stat.count(server, "slim");
        }
        Ok(self)
    }

    /// Reads what was captured.
    pub fn parse(text: &str) -> Result<Self, Failure> {
        let mut saved = Self::default();
        for word in text.split(' ') {
            let (server, value) = word.split_once('=').unwrap_or((word, ""));
            let server = super::haproxy::checked(server)?.to_owned();
            match value.parse() {
                Ok(limit) => saved.limits.push((server, limit)),
                Err(_) => saved.states.push((server, Admin::parse(value)?)),
            }
        }
        Ok(saved)
    }
}

impl fmt::Display for Saved {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let states = self.states.iter().map(|(server, state)| format!("{server}={state}"));
        let limits = self.limits.iter().map(|(server, limit)| format!("{server}={limit}"));
        f.write_str(&states.chain(limits).collect::<Vec<_>>().join(" "))
    }
}

/// HAProxy's totals since its start.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Totals {
    /// Requests that waited.
    pub held: u64,
    /// Requests that ended with 5xx, without a response, or at the maintenance server.
    pub failed: u64,
}

impl Totals {
    pub fn of(stat: &Stat, spec: &BalancerSpec) -> Self {
        let errors = |row: &str| stat.count(row, "hrsp_5xx") + stat.count(row, "hrsp_other");
        let pages =
            spec.maintenance.as_ref().map_or(0, |page| stat.count(page, "stot").saturating_sub(errors(page)));
        // In a `listen` section, what a rule refuses never reaches the backend's row.
        let refused =
            stat.count(Stat::FRONTEND, "hrsp_5xx").saturating_sub(stat.count(Stat::BACKEND, "hrsp_5xx"));
        // Each retry counts as a session of its own.
        let held = |server| stat.count(server, "stot").saturating_sub(stat.count(server, "wretr"));
        Self {
            held: held(Hold::SERVER) + held(Hold::UPLOADS),
            failed: errors(Stat::BACKEND) + pages + refused + stat.count(Hold::UPLOADS, "cli_abrt"),
        }
    }

    #[must_use]
    pub const fn plus(self, other: Self) -> Self {
        Self { held: self.held + other.held, failed: self.failed + other.failed }
    }

    #[must_use]
    pub const fn minus(self, before: Self) -> Self {
        Self {
            held: self.held.saturating_sub(before.held),
            failed: self.failed.saturating_sub(before.failed),
        }
    }
}

/// Never above the site's own limit.
fn capped(pace: u64, own: u64) -> u64 {
    if own == 0 { pace } else { pace.min(own) }
}

/// Limits a drained server for its return, unless the hold has ended.
pub async fn pace(haproxy: &Haproxy, server: &str, hold: Hold) -> Result<(), Failure> {
    if haproxy.read(Hold::SERVER).await?.admin != Admin::Ready {
        return Ok(());
    }
    haproxy.limit(server, capped(hold.pace.into(), haproxy.stat().await?.count(server, "slim"))).await
}

/// Lets the members work off the queue, ends the hold, and reverts their limits. The maintenance server stays as it is. May be repeated.
///
/// HAProxy's checks wait behind the released requests, and can time out. So the hold lasts until a member passes them again.
pub async fn release(haproxy: &Haproxy, saved: &Saved, hold: Hold) -> Result<(), Failure> {
    let members = Vec::from_iter(saved.limits.iter().map(|(server, _)| server.as_str()));
    let is_served = haproxy.read_all(&members).await?.iter().any(ServerReading::is_trusted);
    if !is_served {
        haproxy.set(Hold::SERVER, Admin::Maint).await?;
    }
    let begin = Instant::now();
    let (mut last_held, mut failing_since) = (begin, None);
    let (mut pace, mut window) = (Pace::new(hold.pace), None);
    let (mut adjust_at, mut long_lived) = (begin, BTreeMap::new());
    loop {
        // A reading that arrives late still shows the time when it was asked for.
        let has_retried = last_held.elapsed() >= RETRY;
        let stat = haproxy.stat().await?;
        let (queued, open) =
            (stat.sum("qcur") + stat.count(Stat::BACKEND, "qcur"), stat.count(Stat::BACKEND, "scur"));
        let all_placed = open <= stat.sum("scur") + queued || has_retried;
        let paced: Vec<_> =
            saved.limits.iter().filter(|(server, own)| stat.count(server, "slim") != *own).collect();
        let mut is_over = all_placed && (queued == 0 || paced.is_empty());
        if is_over && is_served && !haproxy.read_all(&members).await?.iter().any(ServerReading::serves) {
            last_held = Instant::now();
            is_over = failing_since.get_or_insert(last_held).elapsed() >= RECOVERY;
        }
        if is_over || begin.elapsed() >= Duration::from(hold.pace_limit()) {
            haproxy.set(Hold::SERVER, Admin::Maint).await?;
            return revert_limits(haproxy, &paced).await;
        }
        // Errors are no reason to send more.
        let answers = ["hrsp_2xx", "hrsp_3xx", "hrsp_4xx"].iter().map(|class| stat.sum(class)).sum::<u64>();
        let (since, before) = *window.get_or_insert((begin, answers));
        if since.elapsed() >= Duration::from(Pace::WINDOW) {
            pace.observe(answers.saturating_sub(before), queued);
            window = Some((Instant::now(), answers));
        }
        if queued > 0 && Instant::now() >= adjust_at {
            let dump = haproxy.streams().await.unwrap_or_default();
            let answered = streams::answered(&dump, haproxy.backend());
            adjust_at = Instant::now() + ADJUST_EVERY;
            for (server, own) in paced {
                // Long-lived connections never give their places back. While more of them come, places are added ever faster.
                let now = answered.get(server.as_str()).copied().unwrap_or(0);
                let new = now.saturating_sub(long_lived.insert(server, now).unwrap_or(0));
                if new > 0 {
                    adjust_at = Instant::now();
                }
                haproxy.limit(server, capped(pace.at_a_time + now + new, *own)).await?;
            }
        }
        sleep(Duration::from_millis(50)).await;
    }
}

/// A server without a limit takes nothing from a queue, and new requests line up behind what is left there. So the queues are emptied
/// under a high limit first; each change of it releases a few hundred requests.
async fn revert_limits(haproxy: &Haproxy, paced: &[&(String, u64)]) -> Result<(), Failure> {
    let (begin, servers) = (Instant::now(), Vec::from_iter(paced.iter().map(|(server, _)| server.as_str())));
    loop {
        for (server, own) in paced {
            haproxy.limit(server, capped(HIGH_LIMIT, *own)).await?;
        }
        let (readings, stat) = (haproxy.read_all(&servers).await?, haproxy.stat().await?);
        let has_queue = |server: &str| stat.count(server, "qcur") + stat.count(Stat::BACKEND, "qcur") > 0;
        if !paced
            .iter()
            .zip(&readings)
            .any(|((server, own), reading)| *own == 0 && reading.is_trusted() && has_queue(server))
        {
            break;
        }
        if begin.elapsed() >= EMPTY_WITHIN {
            let text = format!(
                "backend {} still queues requests; its servers keep maxconn {HIGH_LIMIT}",
                haproxy.backend()
            );
            return Err(HostCode::BalancerReadBack.failure(text));
        }
        sleep(Duration::from_millis(10)).await;
    }
    for (server, own) in paced {
        haproxy.limit(server, *own).await?;
    }
    Ok(())
}
