//! The gate: a process that lets connections wait while no member serves, and then joins each to a member.
//!
//! It reads all of a waiting request, so it sees its client leave and then delivers nothing. It passes bytes on as they are, because a
//! balancer may speak FastCGI or TLS to the members. It keeps the budget and watches the members by itself, so it needs no agent.
//! This file is the agent's side; the two share nothing but two small files.

mod members;
pub(crate) mod process;
mod waiting;

pub(super) use members::Members;

use super::files;
use crate::{
    HostCode,
    spawn::{
        background, proc,
        spool::{private_dirs, read_json, write_json},
    },
};
use lockkeeper_agent::host::Failure;
use lockkeeper_core::{ids::Token, rollout::hold::HoldFigures, spec::Hold};
use serde::{Deserialize, Serialize};
use std::{
    path::{Path, PathBuf},
    time::Duration,
};
use tokio::time::{Instant, sleep};

/// No more requests wait in one gate.
pub(super) const CAPACITY_MAX: u64 = 20_000;

/// What the agent tells the gate. Removing the file closes it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
struct Orders {
    opening: Opening,
    members: Members,
    /// How many requests may wait. Further ones are refused at once.
    capacity: u64,
    /// Nobody waits any more.
    halted: bool,
    /// Whether each request has the whole budget.
    per_request: bool,
    /// Whether the balancer may have dropped requests that never reached the gate.
    overflowed: bool,
}

/// The hold for which a gate is opened.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(super) struct Opening {
    pub id: String,
    /// Each has a budget of its own.
    pub round: Token,
    pub hold: Hold,
    /// Where large requests wait, in files without a name.
    pub directory: PathBuf,
}

/// What the gate tells the agent.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(super) struct Report {
    id: String,
    process: proc::ProcessIdentity,
    pub port: u16,
    pub waiting: u64,
    figures: HoldFigures,
}

/// The place of one gate, by the file of its orders.
pub(super) struct Gate(pub PathBuf);

fn report_file(orders: &Path) -> PathBuf {
    orders.with_extension("report")
}

impl Gate {
    fn orders(&self) -> Option<Orders> {
        read_json(&self.0).ok()?
    }

    /// None unless it is open and runs.
    pub fn report(&self) -> Option<Report> {
        let (orders, report): (_, Report) = (self.orders()?, read_json(&report_file(&self.0)).ok()??);
        (orders.opening.id == report.id && report.process.lives()).then_some(report)
    }

    /// Starts it, or gives the running one a new budget.
    pub async fn open(
        &self,
        program: &Path,
        opening: Opening,
        members: Members,
        capacity: u64,
    ) -> Result<(), Failure> {
        private_dirs(&opening.directory)?;
        let old = self.orders().filter(|old| old.opening.id == opening.id);
        let (per_request, overflowed) = old.map(|old| (old.per_request, old.overflowed)).unwrap_or_default();
        write_json(&self.0, &Orders { opening, members, capacity, halted: false, per_request, overflowed })?;
        let (log, begin) = (self.0.with_extension("log"), Instant::now());
        if self.report().is_none() {
            let arguments = ["step-runner".as_ref(), "--gate".as_ref(), self.0.as_os_str()];
            background::start(program, &arguments, &log).map_err(files::failed(program))?;
        }
        while self.report().is_none() {
            if begin.elapsed() > Duration::from_secs(20) {
                return Err(
                    HostCode::HoldSetup.failure(format!("the gate did not start; see {}", log.display()))
                );
            }
            sleep(Duration::from_millis(50)).await;
        }
        Ok(())
    }

    /// Passes the rollout's state on. Once the balancer has `overflowed`, the figures stay unknown.
    pub fn steer(&self, halted: bool, per_request: bool, overflowed: bool) -> Result<(), Failure> {
        let Some(old) = self.orders() else { return Ok(()) };
        let new = Orders { halted, per_request, overflowed: old.overflowed || overflowed, ..old.clone() };
        if new == old { Ok(()) } else { Ok(write_json(&self.0, &new)?) }
    }

    /// Waits until it has passed its requests on, and closes it. Returns its figures, if they are complete.
    pub async fn close(&self) -> Result<Option<HoldFigures>, Failure> {
        let Some(orders) = self.orders() else { return Ok(None) };
        let end = Instant::now() + orders.opening.hold.pace_limit().max(Hold::PACE_MAX).into();
        let report = loop {
            // Long enough for a fresh report.
            sleep(Duration::from_millis(250)).await;
            match self.report() {
                Some(report) if report.waiting > 0 && Instant::now() < end => {}
                report => break report,
            }
        };
        let is_complete = self.orders().is_some_and(|orders| !orders.overflowed);
        for file in [&self.0, &report_file(&self.0), &self.0.with_extension("log")] {
            files::remove(file)?;
        }
        Ok(report.filter(|_| is_complete).map(|report| report.figures))
    }
}
