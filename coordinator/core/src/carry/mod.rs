//! A rollback that keeps later writes: the backup is restored, and gets what has changed since the end of the migration.
//!
//! Three states of a table are compared: the backup, the table after the migration, and the live one. [`pairing`] says which tables
//! and columns correspond, [`merge`] decides what becomes of each row, and [`report`] names the changes that have no place in the old
//! schema. In doubt a change has no place. The engines read and write the rows; nothing here sees a value, only its hash.

pub mod merge;
pub mod pairing;
pub mod report;

pub use report::{CarryReport, Consent, LostChanges, Reason};

/// From this feature on, an upgrade records what its migration has changed.
pub const CARRY_FEATURE: u32 = 11;

/// The code with which a restore refuses to lose more than was accepted. The live database is then unchanged.
pub const NO_PLACE: &str = "LK5250";
