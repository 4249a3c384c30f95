//! The shipped implementation of the `Clock` port. Nothing else in the agent may ask the system for the time.

use async_trait::async_trait;
use lockkeeper_core::time::{BootTime, Millis};
use lockkeeper_platform::clock;
pub use lockkeeper_proto::port::Clock;

#[derive(Debug, Clone, Copy, Default)]
pub struct SystemClock;

#[async_trait]
impl Clock for SystemClock {
    fn boot(&self) -> BootTime {
        BootTime(clock::boot_ms())
    }

    fn wall_ms(&self) -> u64 {
        clock::wall_ms()
    }

    async fn sleep(&self, duration: Millis) {
        tokio::time::sleep(duration.into()).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn the_boot_clock_moves_on_over_a_sleep() {
        let clock = SystemClock;
        let before = clock.boot();
        clock.sleep(Millis(20)).await;
        assert!(clock.boot().since(before) >= Millis(19));
        assert!(clock.wall_ms() > 1_600_000_000_000, "the wall clock counts from 1970 in milliseconds");
    }
}
