//! Between the steps that begin and end a hold: ends it when its budget is spent or the rollout halts, sets it again after a
//! reload, and measures it.

use super::hold::{HoldingBalancer, switch_on};
use crate::{
    balancer::{
        Admin, Haproxy,
        gate::Gate,
        haproxy::answer::Stat,
        hold::{self, Saved, Totals, uploads},
    },
    clock,
    spawn::spool::{read_json, write_json},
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
    /// The process that is counting. A reload starts another, with new totals.
    pid: String,
    /// Its totals when the hold began.
    before: Totals,
    /// Whether requests were being held before this agent first looked.
    #[serde(default)]
    late: bool,
    /// What that process would have added if it had been replaced at the last look.
    #[serde(default)]
    so_far: Totals,
    /// What earlier processes have added.
    #[serde(default)]
    carried: Totals,
    #[serde(default)]
    reloads: u64,
    /// Whether a reload has taken the hold away, and it has not been set again.
    #[serde(default)]
    lost: bool,
    /// Since when requests may have been waiting.
    since: Option<u64>,
    /// Of rounds that are over.
    longest: u64,
}

impl Measured {
    /// Carries the counts over if another process answers now.
    fn follow(&mut self, pid: String) {
        if pid != self.pid {
            self.carried = self.carried.plus(std::mem::take(&mut self.so_far));
            (self.pid, self.before, self.reloads, self.lost) =
                (pid, Totals::default(), self.reloads + 1, true);
        }
    }

    fn count(&mut self, stat: &Stat, spec: &BalancerSpec, holds: bool) {
        // A replaced process takes no commands, so the requests that wait in it never reach a member.
        let waiting =
            if holds { stat.count(Stat::BACKEND, "scur").saturating_sub(stat.sum("scur")) } else { 0 };
        self.so_far = Totals::of(stat, spec).minus(self.before).plus(Totals { held: 0, failed: waiting });
    }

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

/// None if this agent did not see the hold begin.
pub(super) async fn figures(
    file: &Path,
    id: &str,
    haproxy: &Haproxy,
    spec: &BalancerSpec,
) -> Option<HoldFigures> {
    let mut measured = Measured::load(file, id).filter(|measured| !measured.late)?;
    measured.follow(haproxy.info("Pid").await.ok()?);
    measured.count(&haproxy.stat().await.ok()?, spec, false);
    let Totals { held, failed } = measured.carried.plus(measured.so_far);
    let longest_wait_ms = if held == 0 { 0 } else { measured.longest() };
    Some(HoldFigures { held, longest_wait_ms, failed, reloads: measured.reloads, cut: 0 })
}

/// Watches one round of one hold.
pub struct HoldWatch {
    holding: HoldingBalancer,
    hold: Hold,
    file: PathBuf,
    /// That of HAProxy.
    gate: Gate,
    /// Since when no member has served.
    outage: Option<BootTime>,
    /// The wall clock at the previous look.
    looked: u64,
    /// Whether HAProxy was reloaded in this round.
    reloaded: bool,
    /// It acts once, so that an agent that is cut off cannot end a later round.
    ended: bool,
}

impl HoldWatch {
    /// `data` is the agent's data directory.
    pub fn new(data: &Path, open: &OpenHold) -> Result<Self, Failure> {
        let (holding, hold) = HoldingBalancer::of(&open.spec)?;
        Ok(Self {
            holding,
            hold,
            file: file(data, &open.balancer),
            gate: uploads::gate(data, &open.balancer),
            outage: None,
            looked: clock::wall_ms(),
            reloaded: false,
            ended: false,
        })
    }

    /// To be called a few times a second, with the rollout's present state.
    pub async fn look(&mut self, open: &OpenHold) -> Result<(), Failure> {
        let haproxy = match &self.holding {
            HoldingBalancer::Nginx(nginx) => return nginx.steer_gate(open.halted, open.per_request).await,
            HoldingBalancer::Haproxy(_) if self.ended => return Ok(()),
            HoldingBalancer::Haproxy(haproxy) => haproxy,
        };
        let previous = std::mem::replace(&mut self.looked, clock::wall_ms());
        let (saved, stat) = (Saved::parse(&open.captured)?, haproxy.stat().await?);
        let servers: Vec<&str> =
            saved.limits.iter().map(|(server, _)| server.as_str()).chain([Hold::SERVER]).collect();
        let readings = haproxy.read_all(&servers).await?;
        let serving: Vec<_> =
            saved.limits.iter().zip(&readings).filter(|(_, reading)| reading.is_trusted()).collect();
        let holds = serving.is_empty() && readings.last().is_some_and(|hold| hold.admin == Admin::Ready);

        // Asked last: if it is the same process as before, all that was read is its own.
        let pid = haproxy.info("Pid").await?;
        let old = Measured::load(&self.file, &open.id);
        let mut measured = old.clone().unwrap_or_else(|| {
            let before = Totals::of(&stat, &open.spec);
            Measured { id: open.id.clone(), pid: pid.clone(), before, late: holds, ..Measured::default() }
        });
        if pid == measured.pid {
            measured.count(&stat, &open.spec, holds);
        }
        measured.follow(pid);
        self.reloaded |= measured.lost;
        if measured.lost && open.in_force && !open.halted {
            switch_on(haproxy, &open.spec, &self.gate).await?;
            tracing::warn!(balancer = %open.balancer, "HAProxy was reloaded; requests are held again");
            measured.lost = false;
        }
        // After a reload the members seem to serve until they are drained again.
        self.outage = if holds {
            self.outage.or_else(|| Some(clock::boot()))
        } else {
            self.outage.filter(|_| self.reloaded)
        };

        // HAProxy's `retries` are the limit of each request.
        let over_budget = |since| !open.per_request && clock::boot().since(since) >= self.hold.budget;
        let spent = self.outage.is_some_and(|since| open.halted || over_budget(since));
        // No step will lift the pace of a member that is back.
        let throttled =
            !open.goes_on && serving.iter().any(|((server, own), _)| stat.count(server, "slim") != *own);
        let steered = self.gate.steer(spent || open.halted, open.per_request, false);
        if spent || throttled {
            hold::release(haproxy, &saved, self.hold).await?;
            tracing::warn!(balancer = %open.balancer, halted = open.halted, "requests are no longer held");
            self.ended = true;
        }

        if holds {
            measured.since.get_or_insert(previous);
        }
        if self.ended {
            (measured.longest, measured.since) = (measured.longest(), None);
        } else if !holds && !self.reloaded && serving.is_empty() && measured.since.is_some() {
            // Another agent has ended it; the last requests notice within a second.
            (measured.longest, measured.since) = (measured.longest() + 1000, None);
        }
        if old.as_ref() != Some(&measured) {
            write_json(&self.file, &measured)?;
        }
        steered
    }
}
