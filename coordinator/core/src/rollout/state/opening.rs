//! A boot guard that a person opened.

use serde::{Deserialize, Serialize};

/// A guard that a person opened on one host: who, why, how long, and what it let through.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Opening {
    /// Who, as that host's system knows them.
    pub by: String,
    pub reason: String,
    /// When, unix ms by that host's clock.
    pub opened: u64,
    /// Until when, by the same clock.
    pub until: u64,
    /// Only the next start.
    pub once: bool,
    /// How many starts it let through.
    pub uses: u32,
    /// When the last one was, by the same clock.
    pub last_use: Option<u64>,
}

impl Opening {
    /// Whether it lets a start through at `now`, unix ms by that host's clock. A clock that was set back before the
    /// opening ends it.
    pub const fn counts(&self, now: u64) -> bool {
        now >= self.opened && now < self.until && !(self.once && self.uses > 0)
    }

    /// With one more start let through.
    #[must_use]
    pub fn used(self, now: u64) -> Self {
        Self { uses: self.uses.saturating_add(1), last_use: Some(now), ..self }
    }
}
