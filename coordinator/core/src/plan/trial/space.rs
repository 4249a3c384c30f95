//! How much a trial may take of disks that its host cannot measure.

use super::{Trial, TrialOrder};
use crate::ids::DatabaseName;

/// Bytes of copy and log for which a trial needs neither a figure nor consent.
pub const SMALL_COPY: u64 = 100_000_000;

/// In place of a figure: a person has confirmed that the copy fits. Older agents read it as no limit.
pub const SPACE_CONFIRMED: u64 = u64::MAX;

/// Reads a figure such as `80GB`. Less than a megabyte is a number whose unit was forgotten.
pub fn parse_space(text: &str) -> Result<u64, &'static str> {
    // JSON numbers are exact only up to about that.
    const LARGEST: u64 = 1 << 53;
    let bytes = parse_size::parse_size(text).ok().filter(|bytes| *bytes >= 1_000_000);
    bytes.map(|bytes| bytes.min(LARGEST)).ok_or("expected a size with its unit, such as 500MB, 80GB or 1.5TB")
}

impl TrialOrder {
    /// What a person has stated, but no more than an agent on the database's host has measured.
    pub fn disk_space(&self, database: &DatabaseName) -> Option<u64> {
        let stated = self.room.or(self.setup.settings.disk_space);
        stated.into_iter().chain(self.setup.free_space.get(database).copied()).min()
    }
}

impl Trial {
    /// Whether it ended for want of disk space, on the server or for its dump. A rollout needs that space too.
    pub fn lacked_space(&self) -> bool {
        let code = self.end.as_ref().and_then(|end| end.told.split_once(':'));
        matches!(code, Some(("LK5013" | "LK5224", _)))
    }
}
