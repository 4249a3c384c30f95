//! With a quorum, the database, the backup and one sound member, and no user's write at stake, users are served again in bounded
//! time and with no operator.
//!
//! Source: the answers that users get, and which machines have power. Not stronger: it holds while the world has one failure and
//! nobody acts. With more failures, time passes in which nothing can be done.

use super::{Case, Invariant, Name};
use crate::world::{Fact, Service};
use lockkeeper_core::ids::MemberName;

/// The longest outage of 12 s, and the rollback after it.
const OUT_AT_MOST_MS: u64 = 20_000;

#[derive(Debug, thiserror::Error)]
#[error("no user has been served since {0} ms, although no operator is needed")]
struct Broken(u64);

#[derive(Default)]
pub struct ServedAgain {
    /// When a user last got a good answer, or it was last impossible to give one unasked.
    excused: u64,
    /// Who has the backup, and the rows in it.
    backup: Option<(MemberName, u64)>,
}

impl Invariant for ServedAgain {
    fn name(&self) -> Name {
        Name::ServedAgain
    }

    fn look(&mut self, case: &Case<'_>) -> Result<(), Box<dyn std::error::Error>> {
        for line in case.lines {
            match (&line.fact, &line.site) {
                (Fact::Answer { well: true, .. }, _) => self.excused = case.now,
                (Fact::BackupTaken { rows, .. }, Some(keeper)) => self.backup = Some((keeper.clone(), *rows)),
                _ => {}
            }
        }
        let world = case.world;
        let powered = || world.sites.values().filter(|site| site.powered);
        let is_sound = |(member, site): (&MemberName, &crate::world::Site)| {
            site.powered && site.service != Service::None && !world.cannot_start.contains(member)
        };
        let (has_backup, is_unwritten) = self.backup.as_ref().map_or((true, true), |(keeper, rows)| {
            (world.sites.get(keeper).is_some_and(|site| site.powered), world.database.rows <= *rows)
        });
        // The old release runs on every member, but only the new one is sure to keep what was written.
        let has_way = has_backup && (is_unwritten || world.sites.iter().any(is_sound));
        if !(world.is_alone && 2 * powered().count() > world.sites.len() && has_way) {
            self.excused = case.now;
        }
        if case.now - self.excused > OUT_AT_MOST_MS { Err(Broken(self.excused).into()) } else { Ok(()) }
    }
}
