//! Between the steps that begin and end a hold: ends it when its budget is spent or the rollout halts, and measures it.

use super::hold::Holder;
use crate::{
    balancer::{
        Admin, Haproxy,
        hold::{self, Saved, Totals},
    },
    clock,
    exec::spool::{read_json, write_json},
};
use lockkeeper_agent::host::Failure;
use lockkeeper_core::{
    ids::BalancerName,
    rollout::hold::{HoldFigures, OpenHold},
    spec::{BalancerSpec, Hold},
    time::BootTime,
};
use serde::{Deserialize, Serialize};
use std::path::{Path, PathBuf};

/// What one agent has measured of a hold in HAProxy. Times are Unix milliseconds.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
struct Measured {
    id: String,
    /// A reload resets the totals.
    pid: String,
    before: Totals,
    /// Since when requests may have been waiting.
    since: Option<u64>,
    /// Of rounds that are over.
    longest: u64,
}

impl Measured {
    fn load(file: &Path, id: &str) -> Option<Self> {
        read_json::<Self>(file).ok()?.filter(|measured| measured.id == id)
    }

    fn longest(&self) -> u64 {
        self.longest.max(self.since.map_or(0, |since| clock::wall_ms().saturating_sub(since)))
    }
}

pub(super) fn file(data: &Path, balancer: &BalancerName) -> PathBuf {
    data.join("hold").join(format!("{balancer}.json"))
}

/// None if this agent did not see the hold begin, or HAProxy was reloaded since.
pub(super) async fn figures(
    file: &Path,
    id: &str,
    haproxy: &Haproxy,
    spec: &BalancerSpec,
) -> Option<HoldFigures> {
    let pid = haproxy.info("Pid").await.ok()?;
    let measured = Measured::load(file, id).filter(|measured| measured.pid == pid)?;
    let now = Totals::of(&haproxy.stat().await.ok()?, spec);
    let (held, failed) =
        (now.held.checked_sub(measured.before.held)?, now.failed.checked_sub(measured.before.failed)?);
    Some(HoldFigures { held, longest_wait_ms: if held == 0 { 0 } else { measured.longest() }, failed })
}

/// Watches one round of one hold.
pub struct HoldWatch {
    holder: Holder,
    hold: Hold,
    file: PathBuf,
    /// Since when no member has served.
    outage: Option<BootTime>,
    /// The wall clock at the previous look.
    looked: u64,
    /// It acts once, so that an agent that is cut off cannot end a later round.
    ended: bool,
}

impl HoldWatch {
    /// `data` is the agent's data directory.
    pub fn new(data: &Path, open: &OpenHold) -> Result<Self, Failure> {
        let (holder, hold) = Holder::of(&open.spec)?;
        Ok(Self {
            holder,
            hold,
            file: file(data, &open.balancer),
            outage: None,
            looked: clock::wall_ms(),
            ended: false,
        })
    }

    /// To be called a few times a second, with the rollout's present state.
    pub async fn look(&mut self, open: &OpenHold) -> Result<(), Failure> {
        let haproxy = match &self.holder {
            Holder::Nginx(nginx) => return nginx.steer_gate(open.halted, open.per_request).await,
            Holder::Haproxy(_) if self.ended => return Ok(()),
            Holder::Haproxy(haproxy) => haproxy,
        };
        let previous = std::mem::replace(&mut self.looked, clock::wall_ms());
        let (saved, stat) = (Saved::parse(&open.captured)?, haproxy.stat().await?);
        let servers: Vec<&str> =
            saved.limits.iter().map(|(server, _)| server.as_str()).chain([Hold::SERVER]).collect();
        let readings = haproxy.read_all(&servers).await?;
        let serving: Vec<_> =
            saved.limits.iter().zip(&readings).filter(|(_, reading)| reading.is_trusted()).collect();
        let holds = serving.is_empty() && readings.last().is_some_and(|hold| hold.admin == Admin::Ready);
        self.outage = holds.then(|| self.outage.unwrap_or_else(clock::boot));

        // HAProxy's `retries` are the limit of each request.
        let over_budget = |since| !open.per_request && clock::boot().since(since) >= self.hold.budget;
        let spent = self.outage.is_some_and(|since| open.halted || over_budget(since));
        // No step will lift the pace of a member that is back.
        let throttled =
            !open.goes_on && serving.iter().any(|((server, own), _)| stat.count(server, "slim") != *own);
        if spent || throttled {
            hold::release(haproxy, &saved, self.hold).await?;
            tracing::warn!(balancer = %open.balancer, halted = open.halted, "requests are no longer held");
            self.ended = true;
        }

        let old = Measured::load(&self.file, &open.id);
        let mut measured = match &old {
            Some(old) => old.clone(),
            None if holds => return Ok(()),
            None => {
                let (pid, before) = (haproxy.info("Pid").await?, Totals::of(&stat, &open.spec));
                Measured { id: open.id.clone(), pid, before, ..Measured::default() }
            }
        };
        if holds {
            measured.since.get_or_insert(previous);
        }
        if self.ended {
            (measured.longest, measured.since) = (measured.longest(), None);
        } else if !holds && serving.is_empty() && measured.since.is_some() {
            // Another agent has ended it; the last requests notice within a second.
            (measured.longest, measured.since) = (measured.longest() + 1000, None);
        }
        if old.as_ref() != Some(&measured) {
            write_json(&self.file, &measured)?;
        }
        Ok(())
    }
}
