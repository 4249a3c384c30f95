//! Signs of life during long waits, on stderr: a spinner on a terminal, an occasional line elsewhere.

use crate::{
    out::{self, Style},
    render::moment::{reminders, span},
};
use indicatif::{ProgressBar, ProgressFinish};
use std::time::Duration;
use tokio::time::Instant;

const TICK: Duration = Duration::from_millis(200);

/// Shorter waits get no spinner.
const QUIET_MS: u64 = 1_000;

/// One wait. Dropping it removes the spinner.
pub struct Progress {
    label: String,
    started: Instant,
    spinner: Option<ProgressBar>,
    reminded: u64,
}

impl Progress {
    /// Starts the clock; prints nothing yet.
    pub fn start(label: impl Into<String>) -> Self {
        let spinner = || ProgressBar::new_spinner().with_finish(ProgressFinish::AndClear);
        let spinner = Style::detect(true).errors_terminal.then(spinner);
        Self { label: label.into(), started: Instant::now(), spinner, reminded: 0 }
    }

    /// Shows that the wait continues.
    pub fn tick(&mut self) {
        let elapsed = u64::try_from(self.started.elapsed().as_millis()).unwrap_or(u64::MAX);
        let text = format!("{}, {} so far", self.label, span(elapsed));
        match &self.spinner {
            Some(spinner) if elapsed >= QUIET_MS => {
                spinner.set_message(text);
                spinner.tick();
            }
            None if reminders(elapsed) > self.reminded => {
                self.reminded = reminders(elapsed);
                out::say(&text);
            }
            Some(_) | None => {}
        }
    }

    /// Prints a line that stays.
    pub fn say(&self, text: &str) {
        match &self.spinner {
            Some(spinner) => spinner.suspend(|| out::say(text)),
            None => out::say(text),
        }
    }
}

/// Shows progress until `work` ends.
pub async fn during<T>(label: impl Into<String>, work: impl Future<Output = T>) -> T {
    let mut progress = Progress::start(label);
    let mut work = Box::pin(work);
    loop {
        match tokio::time::timeout(TICK, &mut work).await {
            Ok(result) => return result,
            Err(_) => progress.tick(),
        }
    }
}
