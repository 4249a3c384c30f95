//! Each acknowledged write is in the result of a restore, unless a person has accepted its loss: as a rollback's preview named it, or
//! by its count for `restore`. In an automatic rollback that includes what members, timers and jobs wrote before any user was served.
//!
//! Source: the rows in the database before and after each restore, and what people were shown and said. Not stronger: a preview names
//! tables and not rows, because users write until they are drained.

use super::{
    Case, Invariant, Name,
    history::{Decision, Told, lines},
};
use crate::{
    people::Wish,
    world::{Fact, NEW},
};
use lockkeeper_core::rollout::loss::UNCOUNTED;

#[derive(Debug, thiserror::Error)]
#[error("a restore loses {lost} rows, {new_table} of them in the new table, and nobody has accepted that")]
struct Broken {
    lost: u64,
    new_table: u64,
}

#[derive(Default)]
pub struct NoWriteLost {
    /// Whether the policy has begun a rollback, and no operator has accepted a count since.
    unattended: bool,
    /// Whether users were served by the new release.
    served: bool,
    /// Whether a failover or a write during the lockout excuses a loss that was not counted.
    uncountable: bool,
    wishes: Vec<Wish>,
    /// Rows in the database at the last check, and those of the new table among them.
    rows: (u64, u64),
}

impl Invariant for NoWriteLost {
    fn name(&self) -> Name {
        Name::NoWriteLost
    }

    fn look(&mut self, case: &Case<'_>) -> Result<(), Box<dyn std::error::Error>> {
        let database = &case.world.database;
        self.wishes.extend(case.wishes);
        self.unattended |= lines(case).any(|line| line.told == Told::Decided(Decision::Automatic));
        self.unattended &= !case.wishes.iter().any(|wish| matches!(wish, Wish::Restore(Some(_))));
        self.uncountable |= database.written_while_locked > 0;
        let (before, new_table) = std::mem::replace(&mut self.rows, (database.rows, database.new_table_rows));
        for line in case.lines {
            match &line.fact {
                Fact::Answer { version, well: true } => self.served |= version == NEW.0,
                Fact::FailedOver { .. } => self.uncountable = true,
                Fact::Restored { rows, .. } if *rows < before && (self.served || self.unattended) => {
                    let lost = before - rows;
                    let covers = |wish: &Wish| match wish {
                        Wish::LoseAll => true,
                        Wish::LoseNewTable => lost == new_table,
                        Wish::Restore(Some(UNCOUNTED)) => self.uncountable,
                        Wish::Restore(Some(accepted)) => lost <= *accepted,
                        _ => false,
                    };
                    if !self.wishes.iter().any(covers) {
                        return Err(Broken { lost, new_table }.into());
                    }
                }
                _ => {}
            }
        }
        Ok(())
    }
}
