//! The agent's side of the [`gate`]. Its server line comes with the last drain and goes with the first admission, so it costs no reload.

use super::{
    Nginx, files,
    gate::{self, Orders, Report},
    instance::Instance,
};
use crate::{
    HostCode,
    spawn::{
        background,
        spool::{read_json, write_json},
    },
};
use lockkeeper_agent::host::Failure;
use lockkeeper_core::{ids::Token, rollout::hold::HoldFigures, spec::Hold};
use std::{
    path::{Path, PathBuf},
    time::Duration,
};
use tokio::time::{Instant, sleep};

impl Nginx {
    fn orders_file(&self, instance: &Instance) -> PathBuf {
        instance.directory.join(format!(".{}.gate", self.upstream))
    }

    /// The report of the gate, if it is open and runs.
    pub(super) fn gate(&self, instance: &Instance) -> Option<Report> {
        let file = self.orders_file(instance);
        let (orders, report): (Orders, Report) =
            (read_json(&file).ok()??, read_json(&gate::report_file(&file)).ok()??);
        (orders.id == report.id && report.process.lives()).then_some(report)
    }

    /// Whether requests would be held.
    pub async fn has_gate(&self) -> Result<bool, Failure> {
        Ok(self.gate(self.instance().await?).is_some())
    }

    /// Starts the gate, or gives the running one a new budget.
    pub async fn open_gate(&self, program: &Path, id: &str, round: Token, hold: Hold) -> Result<(), Failure> {
        let instance = self.instance().await?;
        let file = self.orders_file(instance);
        let per_request =
            read_json::<Orders>(&file).ok().flatten().is_some_and(|old| old.id == id && old.per_request);
        write_json(
            &file,
            &Orders {
                id: id.to_owned(),
                round,
                hold,
                halted: false,
                per_request,
                servers: self.loaded_file(instance),
            },
        )?;
        let (log, begin) = (file.with_extension("log"), Instant::now());
        if self.gate(instance).is_none() {
            let arguments = ["step-runner".as_ref(), "--gate".as_ref(), file.as_os_str()];
            background::start(program, &arguments, &log).map_err(files::failed(program))?;
        }
        while self.gate(instance).is_none() {
            if begin.elapsed() > Duration::from_secs(20) {
                return Err(
                    HostCode::HoldSetup.failure(format!("the gate did not start; see {}", log.display()))
                );
            }
            sleep(Duration::from_millis(50)).await;
        }
        self.change(None).await
    }

    /// While the rollout is halted, nobody waits.
    pub async fn steer_gate(&self, halted: bool, per_request: bool) -> Result<(), Failure> {
        let file = self.orders_file(self.instance().await?);
        match read_json::<Orders>(&file)? {
            Some(orders) if (orders.halted, orders.per_request) != (halted, per_request) => {
                Ok(write_json(&file, &Orders { halted, per_request, ..orders })?)
            }
            _ => Ok(()),
        }
    }

    /// Waits until the gate has passed its requests on, and closes it.
    pub async fn close_gate(&self) -> Result<Option<HoldFigures>, Failure> {
        let instance = self.instance().await?;
        let (file, begin) = (self.orders_file(instance), Instant::now());
        let limit = read_json::<Orders>(&file)
            .ok()
            .flatten()
            .map_or(Hold::PACE_MAX, |orders| orders.hold.pace_limit());
        let report = loop {
            // Long enough for a fresh report.
            sleep(Duration::from_millis(250)).await;
            match self.gate(instance) {
                Some(report)
                    if report.waiting > 0 && begin.elapsed() < Duration::from(limit.max(Hold::PACE_MAX)) => {}
                report => break report,
            }
        };
        [&file, &gate::report_file(&file), &file.with_extension("log")]
            .into_iter()
            .try_for_each(|file| files::remove(file))?;
        self.change(None).await?;
        Ok(report.map(|report| report.figures))
    }

    /// Whether a location passes requests to this upstream, and none would end the longest wait.
    pub(super) async fn is_prepared_to_hold(&self) -> Result<bool, Failure> {
        let configuration = self.instance().await?.tested().await?;
        let timeouts = configuration.read_timeouts(&self.upstream);
        Ok(configuration.passes_http_to(&self.upstream)
            && timeouts.into_iter().all(|(_, seconds)| seconds > Hold::AUTO.configured_seconds()))
    }

    /// Time-outs of locations that use this upstream, if they would end a wait before the budget does.
    pub async fn hold_warnings(&self, hold: Hold) -> Result<Vec<String>, Failure> {
        let (configuration, budget) = (self.instance().await?.tested().await?, hold.configured_seconds());
        let short =
            configuration.read_timeouts(&self.upstream).into_iter().filter(|(_, seconds)| *seconds <= budget);
        Ok(short
            .map(|(name, seconds)| {
                let remedy = if hold.auto && configuration.passes_http_to(&self.upstream) {
                    format!("lockkeeper setup adds `{}`", lockkeeper_setup::nginx::hold_line(&name))
                } else {
                    format!("write `{name} {}s;`", 2 * budget)
                };
                format!("held requests fail after {seconds} s, whatever the plan says; {remedy}")
            })
            .collect())
    }
}
