//! No failover takes away what users or later steps rely on, and what one does take away is not relied on:
//!
//! - a migration begins only when every standby that can be promoted is locked;
//! - the database is unlocked only with a whole migration or restore, which each of those standbys has;
//! - at the end they are all unlocked, with no temporary login;
//! - a lockout that was lost is back before the next backup or restore;
//! - rows written while it was lost are discarded only if a person has accepted a loss since the failover, or that of all later
//!   writes;
//! - an agent repeats unasked only what it was asked to do before a failover.
//!
//! Source: the contents of the servers, never the positions or the history that Lockkeeper records. Not stronger: rows that
//! asynchronous replication loses are not Lockkeeper's to keep.

use super::{
    Case, Invariant, Name,
    history::{self, Told, is_repair},
};
use crate::{
    people::Wish,
    world::{EffectId, Fact, Line, World, replicas::Contents},
};
use lockkeeper_core::ids::{StepId, Token};
use std::collections::BTreeSet;

#[derive(Debug, thiserror::Error)]
enum Broken {
    #[error("{when}, and {standby} could be promoted without {lacks}")]
    Behind { when: &'static str, standby: String, lacks: &'static str },
    #[error("the database is unlocked with a migration that lost statements in a failover")]
    Incomplete,
    #[error("a backup is taken or restored, and the lockout that a failover lifted is not back")]
    Unlocked,
    #[error(
        "a restore discards {0} rows written after a failover lifted the lockout, and nobody accepted that"
    )]
    Unannounced(u64),
    #[error("{0} repeats nothing that a failover could have undone")]
    Unasked(EffectId),
}

#[derive(Default)]
pub struct SurvivesFailover {
    /// The rows when a failover lifted the lockout, until that is back.
    lifted: Option<u64>,
    /// Rows written meanwhile that no backup has.
    unsaved: u64,
    accepted: bool,
    accepts_all: bool,
    begun: BTreeSet<(StepId, Token)>,
    before_failover: BTreeSet<(StepId, Token)>,
}

fn on_standbys(
    world: &World,
    when: &'static str,
    lacks: &'static str,
    has: impl Fn(&Contents) -> bool,
) -> Result<(), Broken> {
    let mut standbys = world.replicas.iter().flat_map(|replicas| replicas.promotable());
    match standbys.find(|(_, contents)| !has(contents)) {
        Some((standby, _)) => Err(Broken::Behind { when, standby: standby.clone(), lacks }),
        None => Ok(()),
    }
}

impl SurvivesFailover {
    fn read(&mut self, line: &Line, world: &World) -> Result<(), Broken> {
        let primary = &world.database;
        match (&line.fact, &line.by) {
            (Fact::FailedOver { lost_lockout, .. }, _) => {
                self.before_failover.clone_from(&self.begun);
                if *lost_lockout {
                    (self.lifted, self.accepted) = (Some(primary.rows), self.accepts_all);
                }
            }
            (Fact::Begun, Some(by)) => {
                if is_repair(by) && !self.before_failover.contains(&(by.step, by.token)) {
                    return Err(Broken::Unasked(by.clone()));
                }
                self.begun.insert((by.step, by.token));
            }
            (Fact::LockedOut, _) => {
                self.unsaved += self.lifted.take().map_or(0, |rows| primary.rows.saturating_sub(rows));
            }
            (Fact::BackupTaken { .. } | Fact::Restored { .. }, _) if self.lifted.is_some() => {
                return Err(Broken::Unlocked);
            }
            (Fact::Restored { .. }, _) if self.unsaved > 0 && !self.accepted => {
                return Err(Broken::Unannounced(self.unsaved));
            }
            (Fact::BackupTaken { .. }, _) => self.unsaved = 0,
            (Fact::UpgradeBegan { .. }, _) => {
                on_standbys(world, "a migration begins", "the lockout", |standby| !standby.open)?;
            }
            (Fact::Unlocked, _) if primary.incomplete => return Err(Broken::Incomplete),
            (Fact::Unlocked, _) => {
                let when = "the database is unlocked";
                on_standbys(world, when, "the restore", |standby| standby.restored == primary.restored)?;
                on_standbys(world, when, "the migration", |standby| {
                    (standby.schema, standby.statements) == (primary.schema, primary.statements)
                })?;
            }
            _ => {}
        }
        Ok(())
    }
}

impl Invariant for SurvivesFailover {
    fn name(&self) -> Name {
        Name::SurvivesFailover
    }

    fn look(&mut self, case: &Case<'_>) -> Result<(), Box<dyn std::error::Error>> {
        self.accepted |= case.wishes.iter().any(|wish| matches!(wish, Wish::Restore(Some(_))));
        self.accepts_all |= case.wishes.contains(&Wish::LoseAll);
        self.accepted |= self.accepts_all;
        // What a restore loses that keeps later writes is `no_write_lost`'s.
        if case.lines.iter().any(|line| matches!(line.fact, Fact::Carried { .. })) {
            self.unsaved = 0;
        }
        for line in case.lines {
            self.read(line, case.world)?;
        }
        if case.version_at_end().is_some() || history::lines(case).any(|line| line.told == Told::Completed) {
            on_standbys(case.world, "the rollout has ended", "the unlock", |standby| {
                standby.open && standby.admitted.is_none()
            })?;
        }
        Ok(())
    }
}
