//! An automatic rollback discards no row that a member, a timer or a job wrote, unless an operator has accepted a loss since it began.
//!
//! Source: the rows in the database before and after each restore, and what people said. Not stronger: whether they accepted
//! the right number is `gates_hold`'s.

use super::{
    Case, Invariant, Name,
    history::{Decision, Told, lines},
};
use crate::{people::Wish, world::Fact};

#[derive(Debug, thiserror::Error)]
#[error("an automatic rollback discards {0} rows")]
struct Broken(u64);

#[derive(Default)]
pub struct NoWriteLost {
    unattended: bool,
    /// Rows in the database at the last check.
    rows: u64,
}

impl Invariant for NoWriteLost {
    fn name(&self) -> Name {
        Name::NoWriteLost
    }

    fn look(&mut self, case: &Case<'_>) -> Result<(), Box<dyn std::error::Error>> {
        self.unattended |= lines(case).any(|line| line.told == Told::Decided(Decision::Automatic));
        self.unattended &= !case.wishes.iter().any(|wish| matches!(wish, Wish::Restore(Some(_))));
        let before = std::mem::replace(&mut self.rows, case.world.database.rows);
        for line in case.lines.iter().filter(|_| self.unattended) {
            if let Fact::Restored { rows, .. } = line.fact
                && rows < before
            {
                return Err(Broken(before - rows).into());
            }
        }
        Ok(())
    }
}
