//! Work that is not a request: waits for a member's running jobs, runs the site's commands around a stop, and keeps what was cut off.

use crate::{
    HostCode,
    exec::{Job, direct},
    spawn::spool::{read_optional, write_json},
    steps::{Steps, run::what},
};
use lockkeeper_agent::host::{Done, Failure, Postcheck, Work};
use lockkeeper_core::{
    ids::{RolloutId, StepId},
    output::quoted,
    plan::action::{ActionKind, CommandSpec, Jobs, ServiceAction},
    rollout::jobs::{JOBS_SEEN, Occasion, RunningJobs},
    step::release::NOTE,
};
use serde::{Deserialize, Serialize};
use std::{collections::BTreeSet, time::Duration};
use tokio::time::{Instant, sleep, timeout};

const POLL: Duration = Duration::from_secs(1);

/// A query or command that fails so often in a row cannot tell.
const TRIES: u32 = 3;

/// In an outage, users wait for the answer.
const COUNT_WITHIN: Duration = Duration::from_secs(30);

const RECORD: &str = "jobs.json";

/// A file of the attempt, which exists once its wait has found a job.
const SEEN: &str = "seen.json";

/// What the last wait has left running. It outlives the attempt, since a repeated stop finds nothing any more.
#[derive(Serialize, Deserialize)]
struct Record {
    step: (RolloutId, StepId),
    jobs: RunningJobs,
}

impl Steps {
    /// The step `wait-for-jobs`. It fails if the profile's query or command does, because nothing is lost by stopping here.
    pub(crate) async fn wait_for_jobs(&self, work: &Work, action: &ServiceAction) -> Result<String, Failure> {
        let end = Instant::now() + Duration::from(action.job_wait().unwrap_or_default());
        let units = self.units_behind(work, &action.service).await;
        let mut all_along: Option<BTreeSet<String>> = None;
        loop {
            let count = self.count_jobs(work, action.jobs.as_deref(), TRIES).await?;
            let mut running = BTreeSet::new();
            if let Some(units) = &units {
                running.extend(units.running_jobs().await?);
            }
            if all_along.is_none() && (count > 0 || !running.is_empty()) {
                write_json(&self.attempt(work).file(SEEN), &true)?;
            }
            let overdue = all_along.get_or_insert_with(|| running.clone());
            overdue.retain(|unit| running.contains(unit));
            let now = RunningJobs { units: running, count, unknown: false };
            if now.is_empty() || Instant::now() >= end {
                self.count_exits_anew(work, &action.service).await;
                self.keep_jobs(work, RunningJobs { units: overdue.clone(), ..now.clone() })?;
                return Ok(if now.is_empty() {
                    "no job is running".to_owned()
                } else {
                    format!("still running: {now}")
                });
            }
            sleep(POLL).await;
        }
    }

    pub(crate) fn jobs_awaited(&self, work: &Work) -> Result<Postcheck, Failure> {
        let attempt = self.attempt(work);
        let mut done = attempt.done("the wait has ended".to_owned())?;
        done.outputs.extend(attempt.file(SEEN).exists().then(|| (JOBS_SEEN.to_owned(), true.to_string())));
        Ok(Postcheck::Proven(done))
    }

    /// What precedes a stop: the site's command, and the last wait for jobs. Returns lines for people.
    pub(super) async fn finish_jobs(&self, work: &Work, action: &ServiceAction) -> Result<String, Failure> {
        let (jobs, occasion) = (action.jobs.as_deref(), Occasion::of(&work.inputs));
        let command =
            jobs.and_then(|jobs| jobs.before_stop.as_ref()).filter(|_| occasion != Occasion::Failure);
        let mut told = self.run_around_stop(work, command).await?;
        let (overdue, waits) = match occasion {
            // The command may have paused a queue that was never empty.
            Occasion::Planned { overdue } => (overdue.units, overdue.count == 0 || command.is_some()),
            Occasion::Rollback => (BTreeSet::new(), true),
            Occasion::Failure => (BTreeSet::new(), false),
        };
        let of_timers = async {
            let Some(units) = self.units_behind(work, &action.service).await else {
                return Ok(Default::default());
            };
            units.before_stop(jobs.map_or(units.wait, |jobs| jobs.wait), &overdue).await
        };
        let counted = async {
            let end = Instant::now() + jobs.filter(|_| waits).map_or(Duration::ZERO, |jobs| jobs.wait.into());
            loop {
                match self.count_jobs(work, jobs, if waits { TRIES } else { 1 }).await {
                    Ok(1..) if Instant::now() < end => sleep(POLL).await,
                    count => return count,
                }
            }
        };
        let (of_timers, count) = tokio::join!(of_timers, counted);
        let (lines, units) = of_timers?;
        told += &lines;
        if let Err(failure) = &count {
            told += &format!("the running jobs could not be counted: {failure}\n");
        }
        let found = RunningJobs {
            units: units.into_iter().collect(),
            unknown: count.is_err(),
            count: count.unwrap_or(0),
        };
        self.note_cut_off(work, found);
        Ok(told)
    }

    /// A worker that does not end in time is usually finishing a job.
    pub(super) fn note_killed(&self, work: &Work, workers: Vec<String>) {
        self.note_cut_off(
            work,
            RunningJobs { units: workers.into_iter().collect(), ..RunningJobs::default() },
        );
    }

    /// Adds to what this stop has cut off. The stop goes on if that cannot be written.
    fn note_cut_off(&self, work: &Work, mut jobs: RunningJobs) {
        if !jobs.is_empty() {
            let earlier = self.kept_jobs(work).unwrap_or_default();
            jobs.units.extend(earlier.units);
            jobs.count = jobs.count.max(earlier.count);
            jobs.unknown |= earlier.unknown;
            if let Err(failure) = self.keep_jobs(work, jobs.clone()) {
                tracing::warn!(%failure, %jobs, "what was cut off cannot be recorded");
            }
        }
    }

    /// Runs `after_start`. Returns lines for people.
    pub(super) async fn after_start(&self, work: &Work) -> Result<String, Failure> {
        let jobs = work.expected.as_ref().and_then(|expected| expected.service.jobs.as_ref());
        self.run_around_stop(work, jobs.and_then(|jobs| jobs.after_start.as_ref())).await
    }

    /// Adds what this step has left running or cut off to its result.
    pub(crate) fn report_jobs(&self, work: &Work, done: &mut Done) {
        let Some(jobs) = self.kept_jobs(work).filter(|jobs| !jobs.is_empty()) else { return };
        done.outputs
            .extend(serde_json::to_string(&jobs).ok().map(|json| (RunningJobs::key(work.step), json)));
        if work.action.kind() == ActionKind::StopService {
            done.evidence += &format!("\n{NOTE}cut off while running: {jobs}");
        }
    }

    fn keep_jobs(&self, work: &Work, jobs: RunningJobs) -> Result<(), Failure> {
        Ok(write_json(&self.settings.of_service(RECORD), &Record { step: (work.rollout, work.step), jobs })?)
    }

    fn kept_jobs(&self, work: &Work) -> Option<RunningJobs> {
        let record: Record = read_optional(&self.settings.of_service(RECORD)).ok()??;
        (record.step == (work.rollout, work.step)).then_some(record.jobs)
    }

    /// In a rollback, a failure is only told.
    async fn run_around_stop(&self, work: &Work, command: Option<&CommandSpec>) -> Result<String, Failure> {
        let Some(command) = command else { return Ok(String::new()) };
        match self.printed_by(work, command, Job::of_site).await {
            Ok(_) => Ok(format!("{} succeeded.\n", what(command))),
            Err(failure) if matches!(Occasion::of(&work.inputs), Occasion::Planned { .. }) => Err(failure),
            Err(failure) => Ok(format!("{NOTE}{}; run it by hand if it is needed.\n", failure.text)),
        }
    }

    async fn printed_by(
        &self,
        work: &Work,
        command: &CommandSpec,
        job: fn(&CommandSpec, Vec<String>) -> Job,
    ) -> Result<String, Failure> {
        let result = direct::whole(&job(&self.values(work).command(command)?, Vec::new())).await?;
        result.check_exit(&what(command), &command.success).map(|()| result.stdout)
    }

    async fn count_jobs(&self, work: &Work, jobs: Option<&Jobs>, mut tries: u32) -> Result<u64, Failure> {
        let Some(jobs) = jobs else { return Ok(0) };
        loop {
            tries -= 1;
            match self.count_once(work, jobs).await {
                Err(failure) if tries > 0 && failure.code != HostCode::CommandTimedOut.as_str() => {
                    sleep(POLL).await
                }
                count => return count,
            }
        }
    }

    async fn count_once(&self, work: &Work, jobs: &Jobs) -> Result<u64, Failure> {
        let mut count: u64 = 0;
        if let Some(command) = &jobs.command {
            let printed = self.printed_by(work, command, Job::of_application).await?;
            count = printed.lines().filter(|line| !line.trim().is_empty()).map(|_| 1).sum();
        }
        if !jobs.query.is_empty() {
            let late = |_| Err(HostCode::CommandTimedOut.failure("the query for running jobs has timed out"));
            let found =
                timeout(COUNT_WITHIN, self.query_jobs(work, &jobs.query)).await.unwrap_or_else(late)?;
            count = count.saturating_add(found);
        }
        Ok(count)
    }

    /// The answer of the first database in which the query works.
    async fn query_jobs(&self, work: &Work, query: &str) -> Result<u64, Failure> {
        let mut failures = Vec::new();
        for (name, database) in self.engines.all(&work.targets)? {
            match database.query_value(query).await {
                Ok(value) => match value.trim().parse() {
                    Ok(count) => return Ok(count),
                    Err(_) => failures.push(format!("; {name}: {:?} is not a number", quoted(&value))),
                },
                Err(failure) => failures.push(format!("; {name}: {}", failure.message())),
            }
        }
        Err(HostCode::CommandFailed
            .failure(format!("the query for running jobs has failed{}", failures.concat())))
    }
}
