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
        examination::{self, Examination, Examined},
    },
    spawn::{End, spool::read_json, transcript},
};
use lockkeeper_agent::host::Failure;
use lockkeeper_core::plan::{
    action::OnAgentLoss,
    trial::{StartState, TrialStart, written_tables},
};
use lockkeeper_core::wording;
use std::{collections::BTreeMap, path::PathBuf};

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
        let mut marks = Vec::new();
        for run in self.with_others() {
            marks.push((run, run.copy.write_marks().await.ok()));
        }
        self.copy.admit_application();
        let (dir, layers) = (self.directory("start", "start of the new release")?, self.layers());
        let logs = blocking(move || Ok(written::Logs::of(layers))).await.map_err(open)?;
        let examination = Some(self.examination(start).await);
        let sandbox = Apart { switches: start.switches.clone(), daemon: true, examination, ..sandbox };
        let result = self.run(sandbox, &dir, &job).await?;
        if let (End::NotStarted(why), Some(argv)) = (&result.end, &self.order.setup.settings.start) {
            self.report(|report| report.start = None);
            return Err(open(
                HostCode::NotApart.failure(format!("trial.start: {}: {why}", wording::command(argv))),
            ));
        }
        let examined = read_json(&dir.path.join(examination::FILE)).map_err(|error| open(error.into()))?;
        let examined: Examined = examined.unwrap_or_default();
        let shown = PathBuf::from(&start.until.log);
        let logged = blocking(move || Ok(logs.added(&shown))).await.map_err(open)?;
        let cut = if examined.needs_database.is_some() { CUT } else { "" };
        append(&dir.path.join(transcript::FILE), &(logged + &examined.smoke_output + cut));
        self.verdict(&dir, result.without_output().check_exit("the new release", &[]), examined)?;
        for (run, marks) in marks {
            run.note_start_writes(marks).await;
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
        match self.with_verdict(dir, result) {
            Err((_, failure)) if busy => {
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
