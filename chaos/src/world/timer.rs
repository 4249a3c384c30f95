//! A timer on each member that logs in with the release in use, writes a row and leaves. No session list shows it.

use super::{Fact, NEW, OLD, World};

/// Shorter than a backup and its verification.
const EVERY_MS: u64 = 97;

impl World {
    pub(super) fn advance_timers(&mut self) {
        if self.next_timer.is_none_or(|due| self.now < due) {
            return;
        }
        self.next_timer = Some(self.now + EVERY_MS);
        let reaches =
            |member: &&_| self.database.open && self.is_awake(member) && !self.unplugged.contains(*member);
        let members: Vec<_> = self.sites.keys().filter(reaches).cloned().collect();
        for member in members {
            let Some(site) = self.sites.get(&member).filter(|site| !site.link.is_empty()) else { continue };
            let (version, schema) = (site.link.clone(), self.database.schema);
            self.database.rows += 1;
            // The others would fill the books.
            if ![OLD, NEW].contains(&(version.as_str(), schema)) {
                self.note(Some(&member), None, Fact::TimerMisfit { version, schema });
            }
        }
    }
}
