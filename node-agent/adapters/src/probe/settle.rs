//! A proof that holds: all probes pass, tried each interval, without a break, for as long as was asked.
//!
//! A break starts the time anew, and so does a gap in which nobody looked. Knows nothing about deadlines: the caller
//! looks again until its own has passed.

use super::{ProbeResult, Surroundings, look};
use crate::clock;
use lockkeeper_agent::host::Failure;
use lockkeeper_core::{
    plan::action::Probe,
    time::{BootTime, Millis},
};
use std::time::Duration;

/// How long one call looks before it tells how far it is, so that people see what is missing.
const SLICE: Millis = Millis::from_secs(1);

/// Rounds are never closer than this, whatever the plan says: probes cost the application something.
const INTERVAL_MIN: Millis = Millis(10);

/// Until a round has passed, the pause is an eighth of the wait so far, and at least this: users may be waiting too.
const EAGER_MIN: Millis = Millis(50);

/// A gap between two rounds beyond the interval that still counts as looking without a break: scheduling, and the
/// caller's pause between two calls.
const GAP_MAX: Millis = Millis(1000);

/// How long all probes must hold, and how often they are tried.
#[derive(Debug, Clone, Copy)]
pub struct SettlePace {
    /// Without a break.
    pub settle: Millis,
    /// Between two rounds.
    pub interval: Millis,
}

/// How far a proof is; kept between calls for one attempt.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SettleProgress {
    /// When it was first looked at.
    begun: Option<BootTime>,
    /// All probes passed from here on.
    good_since: Option<BootTime>,
    /// End of the last round.
    last: Option<BootTime>,
    /// Rounds in a row that passed.
    rounds: u64,
    /// Breaks of a run that had begun.
    breaks: u64,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Finding {
    /// Held for the whole time; what the last round saw, one line a probe.
    Settled(String),
    NotYet(String),
    /// A probe can never pass any more.
    Never(Failure),
}

/// Looks for up to a second, or until it is settled. No probes prove nothing: the plan is wrong then, and it never passes.
pub async fn pursue(
    probes: &[Probe],
    pace: SettlePace,
    around: &Surroundings<'_>,
    progress: &mut SettleProgress,
) -> Finding {
    let begin = clock::boot();
    progress.begun.get_or_insert(begin);
    let interval = pace.interval.max(INTERVAL_MIN);
    loop {
        if let Some(last) = progress.last {
            let (pause, idle) = (progress.pause(last, interval, pace.settle), clock::boot().since(last));
            tokio::time::sleep(Duration::from_millis(pause.0.saturating_sub(idle.0))).await;
        }
        let round = clock::boot();
        if progress.last.is_some_and(|last| round.since(last).0 > interval.0 + GAP_MAX.0) {
            progress.broke();
        }
        let seen = match round_of(probes, around).await {
            Ok(seen) => seen,
            Err(Stop::Never(failure)) => return Finding::Never(failure),
            Err(Stop::Missed(why)) => {
                progress.broke();
                progress.last = Some(clock::boot());
                if clock::boot().since(begin) >= SLICE {
                    return Finding::NotYet(progress.with_breaks(why));
                }
                continue;
            }
        };
        let now = clock::boot();
        progress.last = Some(now);
        progress.rounds += 1;
        // Counted from the round's begin, when the first probe was already asked.
        let since = *progress.good_since.get_or_insert(round);
        // The clock counts whole milliseconds, so "more than" is what makes it at least that long.
        if pace.settle == Millis(0) || now.since(since) > pace.settle {
            let head = format!("healthy for {} in {} checks", now.since(since), progress.rounds);
            return Finding::Settled(progress.with_breaks(format!("{head}\n{seen}")));
        }
        if now.since(begin) >= SLICE {
            return Finding::NotYet(progress.with_breaks(format!(
                "healthy for {} of {}",
                now.since(since),
                pace.settle
            )));
        }
    }
}

enum Stop {
    Missed(String),
    Never(Failure),
}

async fn round_of(probes: &[Probe], around: &Surroundings<'_>) -> Result<String, Stop> {
    if probes.is_empty() {
        return Err(Stop::Missed("the plan names no probe, so there is no health check".into()));
    }
    let mut seen = Vec::new();
    let mut probes = probes.iter();
    while let Some(probe) = probes.next() {
        match look(probe, around).await {
            ProbeResult::Passed(what) => seen.push(what),
            ProbeResult::Missed(why) => {
                // A server such as Tomcat outlives an application that has failed, and only the log says so.
                for log in probes.filter(|probe| matches!(probe, Probe::Log { .. })) {
                    if let ProbeResult::Never(failure) = look(log, around).await {
                        return Err(Stop::Never(failure));
                    }
                }
                return Err(Stop::Missed(why));
            }
            ProbeResult::Never(failure) => return Err(Stop::Never(failure)),
        }
    }
    Ok(seen.join("\n"))
}

impl SettleProgress {
    pub fn age(&self) -> Millis {
        self.begun.map_or(Millis(0), |begun| clock::boot().since(begun))
    }

    /// From the end of the `last` round to the next. The one that can settle it comes as soon as it can: users wait for it.
    fn pause(&self, last: BootTime, interval: Millis, settle: Millis) -> Millis {
        let missing = |since| Millis(settle.0.saturating_sub(last.since(since).0).saturating_add(1));
        let eager = self.begun.map_or(interval, |begun| Millis(last.since(begun).0 / 8).max(EAGER_MIN));
        self.good_since.map_or(eager, missing).clamp(INTERVAL_MIN, interval)
    }

    fn broke(&mut self) {
        if self.good_since.take().is_some() {
            self.breaks += 1;
        }
        self.rounds = 0;
    }

    fn with_breaks(&self, text: String) -> String {
        if self.breaks == 0 { text } else { format!("{text} (failed {} times before)", self.breaks) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{HostCode, probe::log::Mark, template::Values};
    use std::collections::BTreeMap;

    #[tokio::test]
    async fn a_forbidden_line_ends_the_wait_for_an_application_that_never_answers() {
        let log = tempfile::NamedTempFile::new().unwrap();
        let file = log.path().to_str().unwrap().to_owned();
        let marks = BTreeMap::from([(file.clone(), Mark::of(log.path()).unwrap())]);
        let around = Surroundings { values: &Values::default(), databases: &BTreeMap::new(), marks: &marks };
        let holds = |must: &[&str], must_not: &[&str]| Probe::Log {
            file: file.clone(),
            must: must.iter().map(ToString::to_string).collect(),
            must_not: must_not.iter().map(ToString::to_string).collect(),
            harmless: Vec::new(),
        };
        let probes = [holds(&["ready"], &[]), holds(&[], &["ERROR"])];
        assert!(matches!(round_of(&probes, &around).await, Err(Stop::Missed(_))));
        std::fs::write(log.path(), "ERROR a patch failed\n").unwrap();
        let Err(Stop::Never(failure)) = round_of(&probes, &around).await else { panic!("it waits on") };
        assert_eq!(failure.code, HostCode::LogForbidden.failure("").code);
    }

    #[test]
    fn the_last_round_waits_for_the_end_of_settling_and_not_for_a_whole_interval() {
        let pause = |good_since: Option<u64>, last| {
            let progress =
                SettleProgress { good_since: good_since.map(BootTime), ..SettleProgress::default() };
            progress.pause(BootTime(last), Millis(5000), Millis(6000)).0
        };
        assert_eq!(pause(None, 100), 5000, "nothing has passed yet");
        assert_eq!(pause(Some(100), 150), 5000);
        assert_eq!(pause(Some(100), 5200), 901);
        assert_eq!(pause(Some(100), 6100), INTERVAL_MIN.0);
    }

    #[test]
    fn a_quick_start_is_noticed_at_once_and_a_slow_one_is_asked_at_the_interval() {
        let progress = SettleProgress { begun: Some(BootTime(1000)), ..SettleProgress::default() };
        let pauses =
            [1010, 2600, 61_000].map(|last| progress.pause(BootTime(last), Millis(500), Millis(0)).0);
        assert_eq!(pauses, [50, 200, 500]);
    }
}
