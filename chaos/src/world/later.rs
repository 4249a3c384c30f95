//! What users write after the migration, and whether a rollback can keep it.

use super::{NEW, World};
use crate::story::Story;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LaterWrites {
    /// The unlock fails to record the migration, so none can be kept.
    Unrecorded,
    /// All have a place in the old schema.
    Placed,
    /// Each of the members' writes comes with a row of a new table.
    NewTable,
    /// A member writes such a row only as it stops, which no preview can foresee.
    NewTableAtStop,
}

impl LaterWrites {
    pub fn of(seed: u64) -> Self {
        match seed % 5 {
            0 => Self::Unrecorded,
            1 if Story::of(seed) != Story::Rollback => Self::Unrecorded,
            2 => Self::Placed,
            3 => Self::NewTable,
            _ => Self::NewTableAtStop,
        }
    }
}

impl World {
    /// Members write to the new table, if they do so on this `occasion`.
    pub(super) fn write_new_table(&mut self, occasion: LaterWrites, rows: u64) {
        if self.later_writes == occasion && self.database.open && self.database.schema == NEW.1 {
            self.database.rows += rows;
            self.database.new_table_rows += rows;
        }
    }
}
