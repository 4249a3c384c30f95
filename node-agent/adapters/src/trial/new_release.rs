//! Runs the new release on the migrated copy, and checks what users would get from it.

use super::{
    open,
    run::{CommandDir, Outcome, Run, append},
    written,
};
use crate::{
    HostCode,
    exec::Job,
    files::blocking,
    probe::page,
    sandbox::{
        Apart,
        examination::{self, Examination, Examined, Worker},
    },
    spawn::{End, spool::read_json, transcript},
};
use lockkeeper_agent::host::Failure;
use lockkeeper_core::plan::{
    action::OnAgentLoss,
    trial::{PageStatus, StartState, TrialStart, written_tables},
};
use lockkeeper_core::{time::Millis, wording};
use std::{collections::BTreeMap, path::PathBuf};

const CUT: &str = "== at the end the database was cut off on purpose, to test the health check\n";

/// One start of a release.
pub(super) struct Started {
    dir: CommandDir,
    end: End,
    healthy: Result<(), Failure>,
    pub examined: Examined,
}

impl Started {
    /// Whether its health check, its pages and the smoke test have passed.
    pub(super) fn result(&self) -> Result<(), Failure> {
        let broken = self.examined.pages.iter().find(|page| page.is_broken());
        let pages = broken.map_or(Ok(()), |page| Err(HostCode::CommandFailed.failure(page.text())));
        self.healthy.clone().and(pages).and(self.examined.smoke.clone().unwrap_or(Ok(())))
    }
}

/// A start in which workers have failed. The old release has to show whether they work in a sandbox at all.
pub(super) struct FailedWorkers {
    started: Started,
    pub workers: Vec<Worker>,
}

impl Run<'_> {
    pub(super) async fn start(&self, sandbox: &Apart, start: &TrialStart) -> Outcome<Option<FailedWorkers>> {
        let job = match self.start_job(sandbox, start).await? {
            Ok(job) => job,
            Err(why) => {
                self.not_started(&format!("{why}; name a command as trial.start"));
                return Ok(None);
            }
        };
        self.report(|report| report.start = Some(StartState::Starting));
        let mut marks = Vec::new();
        for run in self.with_others() {
            marks.push((run, run.copy.write_marks().await.ok()));
        }
        self.copy.admit_application();
        let first =
            self.launch(sandbox, (start, job), "the new release", self.examination(start).await).await?;
        if let (End::NotStarted(why), Some(argv)) = (&first.end, &self.order.setup.settings.start) {
            self.report(|report| report.start = None);
            return Err(open(
                HostCode::NotApart.failure(format!("trial.start: {}: {why}", wording::command(argv))),
            ));
        }
        self.verdict(&first)?;
        drop(first);
        for (run, marks) in marks {
            run.note_start_writes(marks).await;
        }
        self.start_a_second_time(sandbox, start).await
    }

    /// What a release does at its start may work only once. Its workers run now, so that their writes are not taken for its own.
    async fn start_a_second_time(
        &self,
        sandbox: &Apart,
        start: &TrialStart,
    ) -> Outcome<Option<FailedWorkers>> {
        let mut workers = self.workers(start).await;
        let has_started_twice = self.upgrades().any(|step| step.until.is_some());
        if has_started_twice && workers.is_empty() {
            return Ok(None);
        }
        let what = "the new release, started a second time,";
        let Ok(started) = self.start_again(sandbox, start, what, &workers).await? else { return Ok(None) };
        if started.result().is_err() {
            self.report(|report| report.start = Some(StartState::Unhealthy));
        }
        self.assess(&started)?;
        workers.retain(|worker| started.examined.workers.get(&worker.unit).is_some_and(Result::is_err));
        Ok((!workers.is_empty()).then_some(FailedWorkers { started, workers }))
    }

    /// Starts a release, and asks for the pages of the first start. The inner error says why it cannot be started.
    pub(super) async fn start_again(
        &self,
        sandbox: &Apart,
        start: &TrialStart,
        what: &str,
        workers: &[Worker],
    ) -> Outcome<Result<Started, String>> {
        let mut start = start.clone();
        start.until.settle = Millis(0);
        let pages = self.report(|report| report.pages.iter().map(PageStatus::before).collect());
        let examination = Examination {
            pages: pages.unwrap_or_default(),
            workers: workers.to_vec(),
            ..Examination::default()
        };
        match self.start_job(sandbox, &start).await? {
            Ok(job) => self.launch(sandbox, (&start, job), what, examination).await.map(Ok),
            Err(why) => Ok(Err(why)),
        }
    }

    async fn launch(
        &self,
        sandbox: &Apart,
        (start, job): (&TrialStart, Job),
        what: &str,
        examination: Examination,
    ) -> Outcome<Started> {
        let until = job.until.clone().unwrap_or_else(|| start.until.clone());
        let job = Job { timeout: start.within, on_agent_loss: OnAgentLoss::Kill, ..job }.until(Some(until));
        let title = format!("start of {}", what.trim_end_matches(','));
        let (dir, layers) = (self.directory("start", &title)?, self.layers());
        let logs = blocking(move || Ok(written::Logs::of(layers))).await.map_err(open)?;
        let (switches, examination) = (start.switches.clone(), Some(examination));
        let sandbox = Apart { switches, daemon: true, examination, shares_data: None, ..sandbox.clone() };
        let result = self.run(sandbox, &dir, &job).await?.without_output();
        let examined = read_json(&dir.path.join(examination::FILE)).map_err(|error| open(error.into()))?;
        let examined: Examined = examined.unwrap_or_default();
        let shown = PathBuf::from(&start.until.log);
        let logged = blocking(move || Ok(logs.added(&shown))).await.map_err(open)?;
        let cut = if examined.needs_database.is_some() { CUT } else { "" };
        append(&dir.path.join(transcript::FILE), &(logged + &examined.output + cut));
        Ok(Started { dir, healthy: result.check_exit(what, &[]), end: result.end, examined })
    }

    /// A worker fails the trial if the same one of the `old` release has worked.
    pub(super) fn assess_workers(&self, failed: &FailedWorkers, old: &Examined) -> Outcome<()> {
        for (unit, result) in &failed.started.examined.workers {
            match result {
                Ok(()) => {}
                Err(_) if old.workers.get(unit) == Some(&Ok(())) => {
                    return self.with_verdict(&failed.started.dir, result.clone());
                }
                Err(failure) => {
                    let note = format!(
                        "{}, but the old release's was not seen to work in the sandbox either",
                        failure.message()
                    );
                    self.report(|report| report.notes.push(note));
                }
            }
        }
        Ok(())
    }

    /// Reports the tables that the release has written since `before`. Whatever cannot be told is not exempt.
    async fn note_start_writes(&self, before: Option<BTreeMap<String, String>>) {
        let settings = &self.order.setup.settings;
        let marks = before.zip(self.copy.write_marks().await.ok());
        let tables = match marks.map(|(before, after)| written_tables(&before, &after)) {
            Some(Some(tables)) if settings.smoke.is_empty() || tables.is_empty() => Ok(tables),
            Some(Some(_)) => Err("its own writes cannot be told from those of trial.smoke"),
            Some(None) => Err("it has written to too many tables"),
            None => Err("its writes could not be read"),
        };
        self.report(|report| match tables {
            Ok(tables) => report.start_writes = tables,
            Err(_) if settings.exempt_tables.is_some() => {}
            Err(why) => report.notes.push(format!(
                "rows that the new release writes at its start will prevent an automatic rollback, because {why}; name their tables in trial.exempt_tables"
            )),
        });
    }

    /// Asks the running release for its pages.
    async fn examination(&self, start: &TrialStart) -> Examination {
        let settings = &self.order.setup.settings;
        let mut pages = page::survey(&start.until.probes, &settings.page_paths(&start.until.probes)).await;
        // Not every application speaks HTTP.
        pages.retain(|page| page.old.is_some() || settings.pages.is_some());
        let (smoke, smoke_user) = (settings.smoke.clone(), settings.smoke_user.clone());
        Examination { pages, smoke, smoke_user, cuts_database: true, workers: Vec::new() }
    }

    fn verdict(&self, first: &Started) -> Outcome<()> {
        let Started { healthy, examined, .. } = first;
        if examined.cannot_fail && healthy.is_ok() {
            self.report(|report| report.start = None);
            return Err(open(HostCode::NotApart.failure(
                "the health check passes while the application is not running, so it proves nothing; use one that \
                 asks the application",
            )));
        }
        self.report(|report| {
            report.start = Some(if healthy.is_ok() { StartState::Healthy } else { StartState::Unhealthy });
            (report.start_took, report.check_needs_database) = (examined.took, examined.needs_database);
            (report.pages, report.smoke) =
                (examined.pages.clone(), examined.smoke.as_ref().map(Result::is_ok));
        });
        self.assess(first)
    }

    fn assess(&self, started: &Started) -> Outcome<()> {
        let Examined { busy, smoke, .. } = &started.examined;
        let smoke_is_missing =
            matches!(smoke, Some(Err(failure)) if failure.code == HostCode::CommandNotStarted.as_str());
        match self.with_verdict(&started.dir, started.result()) {
            Err((_, failure)) if *busy => {
                let text = format!(
                    "{}; it was still at work, so raise ready.within or wait for less load",
                    failure.message()
                );
                Err(open(Failure { text, ..failure }))
            }
            Err((_, failure)) if smoke_is_missing => Err(open(failure)),
            verdict => verdict,
        }
    }
}
