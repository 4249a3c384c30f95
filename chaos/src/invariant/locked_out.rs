//! While a migrating node may connect, everybody else is locked out and nobody else has a session. Nothing is written
//! between a backup and the lockout, and no timer of a member that takes part writes into the schema of another release.
//!
//! Source: the database's settings and its session list, sampled after every tick. "May come in" is the temporary
//! login's being there, not the group's opinion of the migration attempt. Not stronger: between two ticks (a
//! millisecond) nothing is seen.

use super::{Case, Invariant, Name, history::LeftOut};
use crate::world::{Fact, Login, Principal};
use lockkeeper_core::ids::MemberName;
use std::collections::BTreeSet;

#[derive(Debug, thiserror::Error)]
enum Broken {
    #[error("a row was written after the backup, through the open door")]
    AfterBackup,
    #[error("a timer of release {0} wrote into schema {1}")]
    OldCode(String, u32),
    #[error("the door stands open while {0} may come in")]
    Open(MemberName),
    #[error("{0:?} has a session while {1} may come in")]
    Inside(Principal, MemberName),
}

#[derive(Default)]
pub struct LockedOut {
    left_out: LeftOut,
    /// Those that are or were left out, and have not been switched since. One that is brought back still has its release at first.
    behind: BTreeSet<MemberName>,
    /// The rows of a backup that was taken before any lockout.
    unprotected: Option<u64>,
    was_locked: bool,
}

impl Invariant for LockedOut {
    fn name(&self) -> Name {
        Name::LockedOut
    }

    fn look(&mut self, case: &Case<'_>) -> Result<(), Box<dyn std::error::Error>> {
        let database = &case.world.database;
        self.left_out.learn(case);
        self.behind.extend(case.world.sites.keys().filter(|member| self.left_out.has(member)).cloned());
        for line in case.lines {
            match (&line.fact, &line.site) {
                (Fact::BackupTaken { rows, .. }, _) if !self.was_locked => self.unprotected = Some(*rows),
                (Fact::LockedOut, _) => self.was_locked = true,
                (Fact::Linked { .. }, Some(member)) if !self.left_out.has(member) => {
                    self.behind.remove(member);
                }
                (Fact::TimerMisfit { version, schema }, Some(member)) if !self.behind.contains(member) => {
                    return Err(Broken::OldCode(version.clone(), *schema).into());
                }
                _ => {}
            }
        }
        if self.unprotected.is_some_and(|rows| !self.was_locked && rows != database.rows) {
            return Err(Broken::AfterBackup.into());
        }
        let Some((migrating_node, token, _)) = &database.admitted else { return Ok(()) };
        if database.open {
            return Err(Broken::Open(migrating_node.clone()).into());
        }
        let other = |login: &&Login| !matches!(login, Login::Grant { token: t, .. } if t == token);
        match database.writers().find(other) {
            Some(login) => Err(Broken::Inside(login.principal(), migrating_node.clone()).into()),
            None => Ok(()),
        }
    }
}
