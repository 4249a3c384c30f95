//! What a self-test has seen. Only failures quote servers and programs, and their texts pass the [`Mask`]. All others are fixed sentences.

use super::Mask;
use lockkeeper_agent::host::Failure;
use serde::Serialize;
use std::time::Duration;
use tokio::time::{Instant, timeout};

/// No check on a database of one row takes as long, so the run goes on to its clean-up.
const CHECK_LIMIT: Duration = Duration::from_secs(600);

/// A step reported success, but the self-test saw something else.
pub fn unexpected(text: impl Into<String>) -> Failure {
    Failure::new("LK7036", &text.into())
}

/// Something that a self-test created could not be removed.
pub fn left_behind(text: impl Into<String>) -> Failure {
    Failure::new("LK7037", &text.into())
}

/// Whoever waits for a run.
pub trait Observer: Send + Sync {
    fn begins(&self, _subject: &str, _check: &str) {}

    /// The run has to wait for another one.
    fn waits(&self, _subject: &str) {}

    /// Whether the run shall go to its clean-up. Asked between checks: a server would finish an abandoned statement, and what that
    /// creates could appear after the clean-up.
    fn is_interrupted(&self) -> bool {
        false
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum CheckOutcome {
    Passed,
    Failed,
    /// Nothing is known about it.
    NotTried,
    /// Upgrades of this engine have no such step.
    NotApplicable,
}

#[derive(Debug, Clone, Serialize)]
pub struct Check {
    /// One of [`super::check`], or of the checks for Windows.
    pub name: &'static str,
    pub outcome: CheckOutcome,
    /// Of a failure; otherwise empty.
    pub code: String,
    /// What was seen, or why nothing was.
    pub text: String,
    pub took_ms: u64,
}

/// The checks of one database's server, or of this host.
#[derive(Debug, Clone, Serialize)]
pub struct Section {
    /// The database's key in the cluster file, or `host`.
    pub subject: String,
    /// The engine's key, or `windows`.
    pub kind: &'static str,
    /// Of the server; empty if it was not reached.
    pub version: String,
    /// Those that the manual asks for and the login lacks, by the server's names for them.
    pub missing_privileges: Vec<String>,
    /// In the order in which they ran.
    pub checks: Vec<Check>,
}

impl Section {
    pub fn outcome(&self, name: &str) -> Option<CheckOutcome> {
        self.checks.iter().find(|check| check.name == name).map(|check| check.outcome)
    }
}

/// Runs checks, and writes a [`Section`].
pub struct Recorder<'o> {
    section: Section,
    mask: Mask,
    observer: &'o dyn Observer,
}

impl<'o> Recorder<'o> {
    pub fn new(subject: &str, kind: &'static str, mask: Mask, observer: &'o dyn Observer) -> Self {
        let section = Section {
            subject: mask.apply(subject),
            kind,
            version: String::new(),
            missing_privileges: Vec::new(),
            checks: Vec::new(),
        };
        Self { section, mask, observer }
    }

    /// Notes the version that `reported` contains. A server adds where and by whom it was built.
    pub fn version(&mut self, reported: &str) {
        let mut numbers = reported.split(|c: char| !c.is_ascii_digit() && c != '.');
        numbers.find(|number| number.contains('.')).unwrap_or_default().clone_into(&mut self.section.version);
    }

    pub fn missing(&mut self, privileges: Vec<String>) {
        self.section.missing_privileges = privileges;
    }

    /// Runs `act` as the check `name`, if all that it `needs` have passed and the run is not interrupted. Answers whether it passed.
    /// What `act` says of its success must not name anything of the site's.
    pub async fn check(
        &mut self,
        name: &'static str,
        needs: &[&str],
        act: impl Future<Output = Result<String, Failure>>,
    ) -> bool {
        if self.observer.is_interrupted() {
            self.skip(name, CheckOutcome::NotTried, "the self-test was interrupted");
        } else if let Some(needed) = needs.iter().find(|needed| !self.has_passed(needed)) {
            self.skip(name, CheckOutcome::NotTried, &format!("it needs {needed}, which did not pass"));
        } else {
            self.always(name, act).await;
        }
        self.has_passed(name)
    }

    /// The same in any case, for a clean-up.
    pub async fn always(&mut self, name: &'static str, act: impl Future<Output = Result<String, Failure>>) {
        self.observer.begins(&self.section.subject, name);
        let began = Instant::now();
        let too_long = |_| Err(unexpected(format!("it did not end within {} s", CHECK_LIMIT.as_secs())));
        let (outcome, code, text) = match timeout(CHECK_LIMIT, Box::pin(act)).await.unwrap_or_else(too_long) {
            Ok(text) => (CheckOutcome::Passed, String::new(), text),
            Err(failure) => (
                CheckOutcome::Failed,
                failure.code.clone(),
                self.mask.apply(&lockkeeper_core::output::plain(&failure.message())),
            ),
        };
        let took_ms = u64::try_from(began.elapsed().as_millis()).unwrap_or(u64::MAX);
        self.section.checks.push(Check { name, outcome, code, text, took_ms });
    }

    pub fn skip(&mut self, name: &'static str, outcome: CheckOutcome, why: &str) {
        let text = why.to_owned();
        self.section.checks.push(Check { name, outcome, code: String::new(), text, took_ms: 0 });
    }

    /// Asks until it is this run's turn. Answers false if the run is interrupted before.
    pub async fn wait_for_turn(
        &self,
        mut take_turn: impl AsyncFnMut() -> Result<bool, Failure>,
    ) -> Result<bool, Failure> {
        let began = Instant::now();
        let mut announced = false;
        while !take_turn().await? {
            if self.observer.is_interrupted() {
                return Ok(false);
            }
            if began.elapsed() > CHECK_LIMIT {
                let minutes = CHECK_LIMIT.as_secs() / 60;
                let text = format!("another self-test has held its lock for {minutes} minutes");
                return Err(Failure::new("LK7035", &text));
            }
            if !std::mem::replace(&mut announced, true) {
                self.observer.waits(&self.section.subject);
            }
            tokio::time::sleep(Duration::from_millis(250)).await;
        }
        Ok(true)
    }

    pub fn has_passed(&self, name: &str) -> bool {
        self.section.outcome(name) == Some(CheckOutcome::Passed)
    }

    pub fn finish(self) -> Section {
        self.section
    }
}
