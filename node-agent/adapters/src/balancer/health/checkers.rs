//! Who checks a health URL, and how often in a row each has had the same answer. Times are milliseconds of one clock.

use std::{collections::BTreeMap, net::IpAddr};

/// The longest silence of a checker that is waited for.
const SILENCE_MAX: u64 = 130_000;

/// More checkers than any balancer has.
const CHECKERS_MAX: usize = 512;

#[derive(Default)]
struct Checker {
    last: u64,
    /// None after one request, which may be a person's.
    interval: Option<u64>,
    streak: u32,
    /// When it came back after enough equal answers, and so had acted on them.
    noticed: Option<u64>,
}

/// By address and query string.
#[derive(Default)]
pub(super) struct Checkers {
    all: BTreeMap<(IpAddr, String), Checker>,
    pub passing: bool,
}

impl Checkers {
    /// The answer from now on.
    pub fn turn(&mut self, passing: bool) {
        self.passing = passing;
        self.all.values_mut().for_each(|checker| (checker.streak, checker.noticed) = (0, None));
    }

    /// Records an answer of which the balancer needs `needed` in a row.
    pub fn answered(&mut self, who: (IpAddr, String), passing: bool, needed: u32, now: u64) {
        if passing != self.passing {
            self.turn(passing);
        }
        self.all.retain(|_, checker| now - checker.last <= SILENCE_MAX);
        let known = self.all.contains_key(&who);
        if !known && self.all.len() >= CHECKERS_MAX {
            return;
        }
        let checker = self.all.entry(who).or_default();
        // Balancers check faster while a server changes state, so a longer interval is forgotten slowly.
        checker.interval = known.then(|| (now - checker.last).max(checker.interval.unwrap_or(0) * 9 / 10));
        (checker.last, checker.streak) = (now, checker.streak.saturating_add(1));
        if checker.streak > needed {
            checker.noticed.get_or_insert(now);
        }
    }

    fn regular(&self, now: u64) -> impl Iterator<Item = (&IpAddr, &Checker)> {
        let is_due = move |c: &Checker| {
            c.interval.is_some_and(|every| now - c.last <= (3 * every + 5000).min(SILENCE_MAX))
        };
        self.all
            .iter()
            .filter(move |(_, checker)| is_due(checker))
            .map(|((address, _), checker)| (address, checker))
    }

    pub fn addresses(&self, now: u64) -> Vec<IpAddr> {
        self.regular(now).map(|(address, _)| *address).collect()
    }

    /// When the last of them noticed; none while one has not, or if nobody checks.
    pub fn noticed(&self, now: u64) -> Option<u64> {
        self.regular(now).map(|(_, checker)| checker.noticed).collect::<Option<Vec<_>>>()?.into_iter().max()
    }

    /// The interval of the slowest.
    pub fn interval(&self, now: u64) -> u64 {
        self.regular(now).filter_map(|(_, checker)| checker.interval).max().unwrap_or(0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_slowest_regular_checker_decides() {
        let who = |n: u8| (IpAddr::from([192, 0, 2, n]), String::new());
        let mut checkers = Checkers::default();
        assert_eq!(checkers.noticed(0), None);
        // Drained from second 9. Checker 3 asks once, and 4 goes away.
        for second in 0..=21 {
            let due = [(1, true), (2, second % 4 == 0), (3, second == 19), (4, second < 8)];
            for (n, _) in due.into_iter().filter(|(_, due)| *due) {
                checkers.answered(who(n), second < 9, 2, second * 1000);
            }
            if second >= 9 {
                assert_eq!(checkers.noticed(second * 1000), (second >= 20).then_some(20_000), "{second}");
            }
        }
        assert_eq!(checkers.noticed(60_000), None);
    }
}
