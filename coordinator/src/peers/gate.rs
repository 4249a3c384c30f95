//! Lets only so many through at a time, and waits for none of them for long.

use lockkeeper_core::time::Millis;
use lockkeeper_proto::port::Clock;
use std::pin::pin;
use tokio::sync::Semaphore;

/// See the module.
pub(crate) struct Gate {
    places: Semaphore,
    turn: Millis,
}

impl Gate {
    /// `at_once` places, each kept for `turn` at most.
    pub(crate) fn new(at_once: usize, turn: Millis) -> Self {
        Self { places: Semaphore::new(at_once), turn }
    }

    /// Begins `work` when a place is free, and lets it end however long it takes.
    pub(crate) async fn pass<T>(&self, clock: &dyn Clock, work: impl Future<Output = T>) -> T {
        let place = self.places.acquire().await;
        let mut work = pin!(work);
        tokio::select! {
            biased;
            done = &mut work => return done,
            () = clock.sleep(self.turn) => drop(place),
        }
        work.await
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::future::join_all;
    use lockkeeper_core::time::BootTime;
    use std::time::Duration;
    use tokio::time::{Instant, sleep};

    struct Paused;

    #[async_trait::async_trait]
    impl Clock for Paused {
        fn boot(&self) -> BootTime {
            BootTime(0)
        }

        fn wall_ms(&self) -> u64 {
            0
        }

        async fn sleep(&self, time: Millis) {
            sleep(time.into()).await;
        }
    }

    /// When each of five begins, in milliseconds, if each takes so long.
    async fn begins(takes: u64) -> Vec<u128> {
        let (gate, zero) = (Gate::new(2, Millis(1_000)), Instant::now());
        let work = async || {
            let begun = zero.elapsed().as_millis();
            sleep(Duration::from_millis(takes)).await;
            begun
        };
        join_all((0..5).map(|_| gate.pass(&Paused, work()))).await
    }

    #[tokio::test(start_paused = true)]
    async fn few_go_at_once_and_a_slow_one_holds_nobody_up_for_long() {
        assert_eq!(begins(300).await, [0, 0, 300, 300, 600]);
        assert_eq!(begins(30_000).await, [0, 0, 1_000, 1_000, 2_000]);
    }
}
