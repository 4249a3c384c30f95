//! What destroys data is done once: a tool that cannot go on with a half-done schema never begins on one, and a restore
//! never takes the place of what was written since an earlier one.
//!
//! Source: the starts of the tool against the schema it finds, and the database's restores against its unlocks. Not
//! stronger: a restore may be done again while nobody could write, and a tool that resumes may resume. There is no second
//! system here whose data could be met.

use super::{Case, Invariant, Name};
use crate::world::{Fact, NEW, OLD};

#[derive(Debug, thiserror::Error)]
enum Broken {
    #[error("{unit} begins on schema {schema}, which its tool cannot go on with")]
    HalfDone { unit: String, schema: u32 },
    #[error("set {0} takes the place of a restored database that was open since")]
    RestoredAgain(String),
}

#[derive(Default)]
pub struct DestructiveOnce {
    restored: bool,
    opened_since: bool,
}

impl Invariant for DestructiveOnce {
    fn name(&self) -> Name {
        Name::DestructiveOnce
    }

    fn look(&mut self, case: &Case<'_>) -> Result<(), Box<dyn std::error::Error>> {
        let (schema, tool) = (case.world.database.schema, case.world.luck.tool);
        for line in case.lines {
            match &line.fact {
                Fact::UnitStarted { unit } if !tool.resumes() && ![OLD.1, NEW.1].contains(&schema) => {
                    return Err(Broken::HalfDone { unit: unit.clone(), schema }.into());
                }
                Fact::Restored { set, .. } if self.opened_since => {
                    return Err(Broken::RestoredAgain(set.clone()).into());
                }
                Fact::Restored { .. } => self.restored = true,
                // What is unlocked next is the migrated database, not the restored one.
                Fact::UpgradeBegan { .. } => self.restored = false,
                Fact::Unlocked => self.opened_since = self.restored,
                _ => {}
            }
        }
        Ok(())
    }
}
