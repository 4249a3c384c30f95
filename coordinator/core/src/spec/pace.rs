//! How many held requests a member gets at a time.
//!
//! More at a time help while the member waits for something, such as its database. They do not help once it is busy, and then only
//! exhaust its pools. So the pace rises only for as long as that brings more answers.

use crate::time::Millis;

/// A queue that will be empty this soon needs no faster pace.
const SOON: Millis = Millis::from_secs(6);

/// Silence for so many windows is taken for long polls, not for a slow start.
const SILENT_WINDOWS: u32 = 3;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Pace {
    pub at_a_time: u64,
    /// The queue at the end of the last window.
    queued: Option<u64>,
    /// The answers of the window that led to the last rise.
    answers_before: u64,
    /// Those of the last window that had any.
    last_answers: u64,
    silent_windows: u32,
}

impl Pace {
    /// How often [`Self::observe`] is called.
    pub const WINDOW: Millis = Millis::from_secs(2);

    /// Far above what a balancer holds.
    const MAX: u64 = 1 << 19;

    pub fn new(at_a_time: u32) -> Self {
        Self {
            at_a_time: at_a_time.into(),
            queued: None,
            answers_before: 0,
            last_answers: 0,
            silent_windows: 0,
        }
    }

    /// Takes the answers of the last window, and the requests that still wait.
    pub fn observe(&mut self, answers: u64, queued: u64) {
        let shrunk = self.queued.replace(queued).map_or(answers, |before| before.saturating_sub(queued));
        self.silent_windows = if answers == 0 { self.silent_windows + 1 } else { 0 };
        let ends_soon = queued.saturating_mul(Self::WINDOW.0) <= shrunk.saturating_mul(SOON.0);
        // Twice the pace brings twice the answers at best. A member that warms up brings more by itself, so that is waited for.
        let has_helped = answers > 0 && answers.saturating_mul(10) >= self.answers_before.saturating_mul(17);
        let is_steady = answers.saturating_mul(10) <= self.last_answers.saturating_mul(11);
        if answers > 0 {
            self.last_answers = answers;
        }
        if !ends_soon && ((has_helped && is_steady) || self.silent_windows >= SILENT_WINDOWS) {
            self.at_a_time = (self.at_a_time * 2).min(Self::MAX);
            (self.answers_before, self.silent_windows) = (answers, 0);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The highest pace and the seconds until a queue is empty, with 8 arrivals in each window. `member` tells the answers of a
    /// window from its number and the pace.
    fn release(mut queued: u64, member: impl Fn(u64, u64) -> u64) -> (u64, u64) {
        let mut pace = Pace::new(4);
        for window in 1..1000 {
            let answers = member(window, pace.at_a_time).min(queued + 8);
            queued = queued + 8 - answers;
            if queued == 0 {
                return (pace.at_a_time, window * 2);
            }
            pace.observe(answers, queued);
        }
        panic!("{queued} still wait at {pace:?}");
    }

    #[test]
    fn a_busy_member_is_not_flooded() {
        // Silent for 10 s, and then slowly warming up to 15 answers a second.
        let (highest, _) = release(700, |window, _| (window.saturating_sub(5) * 4).min(30));
        assert!(highest <= 16, "{highest}");
        let (highest, _) = release(700, |_, _| 20);
        assert_eq!(highest, 8);
    }

    #[test]
    fn a_member_that_waits_gets_more_until_the_queue_is_empty() {
        let (_, seconds) = release(5_000, |_, at_a_time| at_a_time * 2);
        assert!(seconds <= 40, "{seconds}");
    }

    #[test]
    fn long_polls_do_not_keep_the_others_waiting() {
        let (_, seconds) = release(100, |_, at_a_time| at_a_time.saturating_sub(50) * 100);
        assert!(seconds <= 30, "{seconds}");
    }

    #[test]
    fn a_queue_that_is_nearly_empty_keeps_its_pace() {
        assert_eq!(release(200, |_, _| 100), (4, 6));
    }
}
