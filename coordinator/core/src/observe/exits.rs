//! Whether a worker or a timer's job keeps failing, by the exits that systemd or Docker has recorded.
//!
//! Such a process is active most of the time even if it never works, and one that works may exit on purpose. So its state at one
//! moment tells little. All times are unix milliseconds on the member's own clock.

use crate::time::Millis;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// So many failures in a row are no accident.
const IN_A_ROW: usize = 3;

/// A rollout waits so long after a failure to see whether another follows.
const DOUBT: Millis = Millis::from_secs(20);

/// A process may have been failing for want of the member that the rollout has just started. It gets so long to notice that one.
const RECOVERY: Millis = Millis::from_secs(5);

/// A worker that has run so long since its last failure has recovered. A job that has not succeeded for so long has not.
const LASTING: Millis = Millis::from_secs(600);

/// How far before an upgrade failures show that they are not the new release's.
const LOOK_BACK: Millis = Millis::from_secs(24 * 3600);

/// When exits are part of a health check.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ExitWatch {
    /// During a rollout, which last made progress at this time.
    Rollout { progress: u64 },
    /// While the result of one is watched.
    Afterwards,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Exit {
    pub at: u64,
    /// How it failed, in the manager's words; none if it succeeded.
    pub failure: Option<String>,
}

/// What is known of one service or container.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ExitHistory {
    pub name: String,
    /// Whether a timer starts it for a while. Otherwise it should be running.
    pub is_job: bool,
    /// How often its manager has restarted it since it was started by hand.
    pub restarts: usize,
    /// The newest first.
    pub exits: Vec<Exit>,
    /// No log has the exits, so only the last one is known.
    pub is_partial: bool,
}

/// What tells a release's failures from earlier ones.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExitBaseline {
    /// When the release was started.
    pub since: u64,
    /// What failed before the rollout too.
    pub failed_before: BTreeSet<String>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ExitVerdict {
    /// It has just failed, and may yet recover.
    Doubtful(String),
    Failing(String),
}

impl ExitHistory {
    fn after(&self, time: u64) -> impl Iterator<Item = &Exit> {
        self.exits.iter().filter(move |exit| exit.at > time)
    }

    /// Whether it has been restarted again and again since `time`, however it has exited.
    pub fn keeps_exiting(&self, time: u64) -> bool {
        self.after(time).count().min(self.restarts) >= IN_A_ROW
    }

    fn verdict(&self, since: u64, watch: ExitWatch, now: u64) -> Option<ExitVerdict> {
        let failures = Vec::from_iter(self.after(since).take_while(|exit| exit.failure.is_some()));
        let (last, first) = (failures.first()?, failures.last()?);
        let age = |exit: &Exit| Millis(now.saturating_sub(exit.at));
        // A stop by hand may be logged as a failure too.
        let count = if self.is_job { failures.len() } else { failures.len().min(self.restarts + 1) };
        let times = if count == 1 { "once".to_owned() } else { format!("{count} times in a row") };
        let how = last.failure.as_deref().unwrap_or_default();
        let text = format!("{} has failed {times} since this release was started ({how})", self.name);
        let is_failing = match watch {
            ExitWatch::Rollout { progress } => count >= IN_A_ROW && last.at > progress + RECOVERY.0,
            ExitWatch::Afterwards if self.is_job => {
                count >= IN_A_ROW || self.is_partial || age(first) >= LASTING
            }
            ExitWatch::Afterwards => count >= IN_A_ROW && age(last) < LASTING,
        };
        if is_failing {
            return Some(ExitVerdict::Failing(text));
        }
        (watch != ExitWatch::Afterwards && age(last) < DOUBT).then_some(ExitVerdict::Doubtful(text))
    }
}

impl ExitBaseline {
    /// The baseline of a rollout that finds `all`, where this one is that of the rollout before.
    #[must_use]
    pub fn next(&self, all: &[ExitHistory], now: u64) -> Self {
        let has_failed = |one: &&ExitHistory| {
            let Some(last) = one.after(self.since).next() else {
                // Either it has not run since, or nothing tells why it was restarted.
                return (one.is_job && self.failed_before.contains(&one.name)) || one.restarts >= IN_A_ROW;
            };
            let recent = one.after(self.since.max(now.saturating_sub(LOOK_BACK.0)));
            (one.is_job && last.failure.is_some())
                || recent.filter(|exit| exit.failure.is_some()).count() >= IN_A_ROW
        };
        Self {
            since: now,
            failed_before: all.iter().filter(has_failed).map(|one| one.name.clone()).collect(),
        }
    }

    /// The worst that holds of one of `all`; none if the release works as well as before.
    pub fn verdict(&self, all: &[ExitHistory], watch: ExitWatch, now: u64) -> Option<ExitVerdict> {
        let new = all.iter().filter(|one| !self.failed_before.contains(&one.name));
        new.filter_map(|one| one.verdict(self.since, watch, now))
            .min_by_key(|verdict| matches!(verdict, ExitVerdict::Doubtful(_)))
    }
}
