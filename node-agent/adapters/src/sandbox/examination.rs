//! What the runner in a sandbox finds out about a release besides its health check.

use crate::{
    exec::{Job, direct},
    probe::{self, ProbeResult, Surroundings},
    spawn::{End, transcript::masked},
    template::Values,
};
use lockkeeper_agent::host::Failure;
use lockkeeper_core::{
    plan::{
        action::Probe,
        trial::{PageStatus, origin},
    },
    time::Millis,
};
use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, fs, time::Duration};
use tokio::time::{sleep, timeout};

/// Holds the [`Examined`], in the job's directory.
pub const FILE: &str = "examined.json";

const SMOKE_WITHIN: Millis = Millis::from_secs(300);

/// For so long workers and the jobs of timers are watched.
const WORKERS_WATCHED: Millis = Millis::from_secs(8);

/// How often, and how far apart, the health check has to pass without the database.
const CUT_ROUNDS: (u32, Duration) = (5, Duration::from_millis(400));

/// A round that takes longer is waiting for the database.
const ROUND_WITHIN: Duration = Duration::from_secs(5);

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Examination {
    /// With the statuses of the running release.
    pub pages: Vec<PageStatus>,
    /// Empty for none.
    pub smoke: Vec<String>,
    /// Its declared account; empty for none.
    #[serde(default)]
    pub smoke_user: String,
    /// Whether the health check is tried without the database.
    pub cuts_database: bool,
    pub workers: Vec<Worker>,
}

/// A further service of the application, or the job of one of its timers.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Worker {
    pub unit: String,
    pub argv: Vec<String>,
    pub env: BTreeMap<String, String>,
}

impl Worker {
    /// Its failure, and what it has printed. One that is still at work has not failed.
    async fn watch(&self) -> (Result<(), Failure>, String) {
        let job = Job { env: self.env.clone(), ..Job::look(self.argv.clone(), WORKERS_WATCHED) };
        match direct::run(&job).await {
            Ok(ran) => {
                let printed = format!("== {}\n{}{}", self.unit, ran.stdout, ran.stderr);
                let is_at_work = ran.end == End::TimedOut;
                (if is_at_work { Ok(()) } else { ran.without_output().check_exit(&self.unit, &[]) }, printed)
            }
            Err(failure) => (Err(failure), String::new()),
        }
    }
}

#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Examined {
    /// The health check passed before anything was started.
    pub cannot_fail: bool,
    /// The application was still at work when its time to start was over.
    pub busy: bool,
    /// From its start until its health check had passed.
    pub took: Option<Millis>,
    /// With the statuses of both releases.
    pub pages: Vec<PageStatus>,
    pub smoke: Option<Result<(), Failure>>,
    /// Of the smoke test and the workers.
    pub output: String,
    /// By unit.
    pub workers: BTreeMap<String, Result<(), Failure>>,
    /// Whether the health check failed without the database.
    pub needs_database: Option<bool>,
}

/// Whether all probes pass now. Unknown if one of them is not about the running application.
pub(crate) async fn passes(probes: &[Probe]) -> Option<bool> {
    let (values, databases, marks) = (Values::default(), BTreeMap::new(), BTreeMap::new());
    let around = Surroundings { values: &values, databases: &databases, marks: &marks };
    for probe in probes.iter().filter(|probe| probe.is_repeatable()) {
        if !matches!(timeout(ROUND_WITHIN, probe::look(probe, &around)).await, Ok(ProbeResult::Passed(_))) {
            return Some(false);
        }
    }
    probes.iter().all(Probe::is_repeatable).then_some(true)
}

impl Examination {
    /// Examines an application that has passed `probes`. `cut` takes the database away, and gives it back.
    pub(crate) async fn run(&self, probes: &[Probe], cut: impl Fn(bool), found: &mut Examined) {
        let origin = origin(probes).unwrap_or_default();
        found.pages.clone_from(&self.pages);
        if probe::page::compare(probes, &mut found.pages).await.is_some() {
            return;
        }
        if !self.smoke.is_empty() {
            let mut job = Job::as_user(&self.smoke_user, &self.smoke, SMOKE_WITHIN);
            job.env.insert("LOCKKEEPER_TRIAL_URL".to_owned(), origin);
            let ran = direct::run(&job).await;
            let printed = ran.iter().map(|ran| format!("== trial.smoke\n{}{}", ran.stdout, ran.stderr));
            found.output = masked(printed.collect::<String>().as_bytes());
            if found
                .smoke
                .insert(ran.and_then(|ran| ran.without_output().check_exit("trial.smoke", &[])))
                .is_err()
            {
                return;
            }
        }
        let watched = futures::future::join_all(self.workers.iter().map(Worker::watch)).await;
        for (worker, (result, printed)) in self.workers.iter().zip(watched) {
            found.workers.insert(worker.unit.clone(), result);
            found.output += &masked(printed.as_bytes());
        }
        if self.cuts_database && probes.iter().any(Probe::is_repeatable) {
            cut(true);
            found.needs_database = Some(fails_soon(probes).await);
            cut(false);
        }
    }
}

async fn fails_soon(probes: &[Probe]) -> bool {
    let (rounds, pause) = CUT_ROUNDS;
    for _ in 0..rounds {
        sleep(pause).await;
        if passes(probes).await == Some(false) {
            return true;
        }
    }
    false
}

/// Whether another process of the sandbox is running, or waiting for a processor or a disk, most of the time.
pub(crate) async fn is_busy() -> bool {
    const SAMPLES: u32 = 20;
    let entries = |directory: std::path::PathBuf| fs::read_dir(directory).into_iter().flatten().flatten();
    let is_other = |process: &fs::DirEntry| {
        process.file_name().to_string_lossy().parse().is_ok_and(|pid: u32| pid != std::process::id())
    };
    let is_at_work = |thread: fs::DirEntry| {
        let stat = fs::read_to_string(thread.path().join("stat")).unwrap_or_default();
        stat.rsplit_once(") ").is_some_and(|(_, state)| state.starts_with(['R', 'D']))
    };
    let mut busy = 0;
    for _ in 0..SAMPLES {
        let others = entries("/proc".into()).filter(is_other);
        busy += u32::from(others.flat_map(|process| entries(process.path().join("task"))).any(is_at_work));
        sleep(Duration::from_millis(50)).await;
    }
    2 * busy > SAMPLES
}
