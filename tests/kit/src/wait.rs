//! Waiting for a condition. `LOCKKEEPER_SLOWNESS=3` makes every limit three times as long, for a slow machine.

use anyhow::{Result, anyhow};
use std::{
    sync::LazyLock,
    time::{Duration, Instant},
};

/// The limit of a wait that names none: only what never comes takes as long, also on a machine that is busy.
const LIMIT: Duration = Duration::from_secs(120);

static SLOWNESS: LazyLock<u32> = LazyLock::new(|| {
    let Some(text) = std::env::var_os("LOCKKEEPER_SLOWNESS") else { return 1 };
    slowness(&text.to_string_lossy()).expect("LOCKKEEPER_SLOWNESS must be a whole number from 1 to 100")
});

fn slowness(text: &str) -> Option<u32> {
    text.parse().ok().filter(|factor| (1..=100).contains(factor))
}

/// A time limit on this machine.
pub fn scaled(limit: Duration) -> Duration {
    limit * *SLOWNESS
}

struct Wait<'a> {
    what: &'a str,
    limit: Duration,
    longest_pause: Duration,
    begun: Instant,
}

impl<'a> Wait<'a> {
    fn new(what: &'a str, limit: Duration, longest_pause: Duration) -> Self {
        Self { what, limit: scaled(limit), longest_pause, begun: Instant::now() }
    }

    /// For a condition that is cheap to check, and may hold only for a moment.
    fn eager(what: &'a str) -> Self {
        Self::new(what, LIMIT, Duration::from_millis(20))
    }

    /// Pauses grow with the wait, because checks take the processor from what they wait for. An error once the limit has passed.
    fn pause(&self) -> Result<Duration> {
        let waited = self.begun.elapsed();
        if waited > self.limit {
            return Err(anyhow!("waited {:?} for {}", self.limit, self.what));
        }
        let grown = (waited / 2).min(Duration::from_millis(400)).max(waited / 10);
        Ok(grown.clamp(Duration::from_millis(5), self.longest_pause))
    }

    #[expect(clippy::disallowed_methods, reason = "the one pause between two checks of a condition")]
    fn until<T>(self, mut probe: impl FnMut() -> Result<Option<T>>) -> Result<T> {
        loop {
            match (probe(), self.pause()) {
                (Ok(Some(value)), _) => return Ok(value),
                (_, Ok(pause)) => std::thread::sleep(pause),
                (Ok(None), Err(late)) => return Err(late),
                (Err(error), Err(late)) => return Err(error.context(late)),
            }
        }
    }
}

/// Calls `probe` until it returns a value, at most `within`. Its last error is part of the failure.
pub fn wait_for<T>(what: &str, within: Duration, probe: impl FnMut() -> Result<Option<T>>) -> Result<T> {
    Wait::new(what, within, Duration::from_secs(1)).until(probe)
}

/// Calls `probe` until it returns a value. Panics after two minutes.
pub fn until_some<T>(what: &str, mut probe: impl FnMut() -> Option<T>) -> T {
    Wait::eager(what).until(|| Ok(probe())).unwrap()
}

/// The same for a condition.
pub fn until(what: &str, mut holds: impl FnMut() -> bool) {
    until_some(what, || holds().then_some(()));
}

/// The same in async code.
pub async fn eventually(what: &str, mut holds: impl FnMut() -> bool) {
    eventually_async(what, || std::future::ready(holds())).await;
}

/// The same for a condition that is itself async.
pub async fn eventually_async<F: Future<Output = bool>>(what: &str, mut holds: impl FnMut() -> F) {
    let wait = Wait::eager(what);
    while !holds().await {
        tokio::time::sleep(wait.pause().unwrap()).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wait_ends_with_the_value_or_with_the_last_error() {
        let mut answers = [Err(anyhow!("first")), Ok(None), Ok(Some(7))].into_iter();
        assert_eq!(wait_for("seven", LIMIT, || answers.next().unwrap()).unwrap(), 7);
        let failure = wait_for::<()>("nothing", Duration::ZERO, || Err(std::fmt::Error.into())).unwrap_err();
        assert!(failure.root_cause().is::<std::fmt::Error>(), "{failure:#}");
    }

    #[test]
    fn slowness_never_shortens_a_limit() {
        assert_eq!(["3", "0", "0.5", "-1", ""].map(slowness), [Some(3), None, None, None, None]);
    }
}
