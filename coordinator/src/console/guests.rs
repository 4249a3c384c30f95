//! Whether browsers without a certificate are let in at all.
//!
//! A person enables that with `lockkeeper console`, or by opening a console with a certificate. The agents pass the deadline on
//! in their heartbeats, so that the page can continue with another agent. Otherwise a browser gets no further than any other
//! unknown client.

use std::sync::atomic::{AtomicU64, Ordering};

/// The deadline, by the wall clock: the agents' clocks differ by seconds, and access lasts for hours.
#[derive(Debug, Default)]
pub struct Guests(AtomicU64);

impl Guests {
    /// Lets them in until this moment, unix ms, or longer if that was promised.
    pub fn welcome(&self, until: u64) {
        self.0.fetch_max(until, Ordering::Relaxed);
    }

    /// Until when; 0: never.
    pub fn until(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }

    /// Whether they are let in now.
    pub fn are_welcome(&self, now: u64) -> bool {
        now < self.until()
    }
}
