//! Runs the new release on the migrated copy, and judges what users would get from it.

use super::{
    open,
    run::{CommandDir, Outcome, Run, append},
    written,
};
use crate::{
    HostCode,
    exec::{
        End, Job,
        apart::Apart,
        examination::{self, Examination, Examined},
        spool::read_json,
        transcript,
    },
    system::blocking,
};
use lockkeeper_agent::host::Failure;
use lockkeeper_core::plan::{
    action::OnAgentLoss,
    trial::{PageStatus, StartState, TrialStart},
};
use std::{path::PathBuf, time::Duration};

/// For a page of the running release.
const PAGE_WITHIN: Duration = Duration::from_secs(10);

const CUT: &str = "== at the end the database was cut off on purpose, to test the health check\n";

impl Run<'_> {
    pub(super) async fn start(&self, sandbox: Apart, start: &TrialStart) -> Outcome<()> {
        let job = match self.start_job(&sandbox, start).await? {
            Ok(job) => {
                let until = job.until.clone().unwrap_or_else(|| start.until.clone());
                Job { timeout: start.within, on_agent_loss: OnAgentLoss::Kill, ..job }.until(Some(until))
            }
            Err(why) => {
                self.not_started(&format!("{why}; name a command as trial.start"));
                return Ok(());
            }
        };
        self.report(|report| report.start = Some(StartState::Starting));
        self.copy.admit_application();
        let (dir, layers) = (self.directory("start", "start of the new release")?, self.layers());
        let logs = blocking(move || Ok(written::Logs::of(layers))).await.map_err(open)?;
        let examination = Some(self.examination(start).await);
        let sandbox = Apart { switches: start.switches.clone(), daemon: true, examination, ..sandbox };
        let result = self.run(sandbox, &dir, &job).await?;
        if let (End::NotStarted(why), Some(argv)) = (&result.end, &self.order.setup.settings.start) {
            self.report(|report| report.start = None);
            return Err(open(HostCode::NotApart.failure(format!("trial.start: {}: {why}", argv.join(" ")))));
        }
        let examined = read_json(&dir.path.join(examination::FILE)).map_err(|error| open(error.into()))?;
        let examined: Examined = examined.unwrap_or_default();
        let shown = PathBuf::from(&start.until.log);
        let logged = blocking(move || Ok(logs.added(&shown))).await.map_err(open)?;
        let cut = if examined.needs_database.is_some() { CUT } else { "" };
        append(&dir.path.join(transcript::FILE), &(logged + &examined.smoke_output + cut));
        self.verdict(&dir, result.without_output().judge("the new release", &[]), examined)
    }

    /// Asks the running release for its pages.
    async fn examination(&self, start: &TrialStart) -> Examination {
        let settings = &self.order.setup.settings;
        let mut pages = Vec::new();
        for path in settings.page_paths() {
            let old = examination::status(&start.until.probes, &path, PAGE_WITHIN).await;
            // Not every application speaks HTTP.
            pages.extend((old.is_some() || settings.pages.is_some()).then_some(PageStatus {
                path,
                old,
                new: None,
            }));
        }
        Examination { pages, smoke: settings.smoke.clone(), smoke_user: settings.smoke_user.clone() }
    }

    fn verdict(&self, dir: &CommandDir, healthy: Result<(), Failure>, examined: Examined) -> Outcome<()> {
        let Examined { cannot_fail, busy, took, pages, smoke, needs_database, .. } = examined;
        if cannot_fail && healthy.is_ok() {
            self.report(|report| report.start = None);
            return Err(open(HostCode::NotApart.failure(
                "the health check passes while the application is not running, so it proves nothing; use one that \
                 asks the application",
            )));
        }
        let broken = pages
            .iter()
            .find(|page| page.is_broken())
            .map(|page| HostCode::CommandFailed.failure(page.text()));
        self.report(|report| {
            report.start = Some(if healthy.is_ok() { StartState::Healthy } else { StartState::Unhealthy });
            (report.start_took, report.pages, report.check_needs_database) = (took, pages, needs_database);
            report.smoke = smoke.as_ref().map(Result::is_ok);
        });
        let smoke_is_missing =
            matches!(&smoke, Some(Err(failure)) if failure.code == HostCode::CommandNotStarted.as_str());
        let result = healthy.and(broken.map_or(Ok(()), Err)).and(smoke.unwrap_or(Ok(())));
        match self.judged(dir, result) {
            Err((_, failure)) if busy => {
                let text = format!(
                    "{}; it was still at work, so raise ready.within or wait for less load",
                    failure.text
                );
                Err(open(Failure { text, ..failure }))
            }
            Err((_, failure)) if smoke_is_missing => Err(open(failure)),
            judged => judged,
        }
    }
}
