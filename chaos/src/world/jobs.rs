//! Jobs on other hosts that write once, at the worst moment. No session list shows them.

use super::World;

/// A job that has yet to write.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Job {
    /// It retries during the lockout, and gets in as soon as the migrated database is unlocked.
    Retrying,
    /// The lockout admits it. It writes so many milliseconds after the migration's first statement.
    Admitted(u64),
}

impl Job {
    /// That of a seed of unattended upgrades. The last two bits choose the failure.
    pub const fn of(seed: u64) -> Option<Self> {
        match seed / 4 % 3 {
            0 => None,
            1 => Some(Self::Retrying),
            _ => Some(Self::Admitted(seed * 397 % 6_000)),
        }
    }
}

impl World {
    pub(super) fn advance_job(&mut self, elapsed: u64) {
        let database = &mut self.database;
        match &mut self.job {
            _ if database.statements == 0 || database.restored.is_some() => return,
            Some(Job::Admitted(wait)) if *wait > elapsed => {
                *wait -= elapsed;
                return;
            }
            Some(Job::Admitted(_)) => database.written_while_locked += u64::from(!database.open),
            Some(Job::Retrying) if database.open => {}
            Some(Job::Retrying) | None => return,
        }
        database.rows += 1;
        self.job = None;
    }
}
