//! Two groups never have open migration attempts on one database: neither does a copy of all members let a migrating node
//! in while the original's may come in, nor the other way round.
//!
//! Source: the logins that the database was told to let in, and by which group. The copy is the simulation's own and does
//! as little as it can: it lets one migrating node in, if the fencing table allows it to act at all. Not stronger: a copy
//! that acts before the original does anything more may take over the migration attempt
//! (`docs/internals/decisions/0013-group-incarnation.md`).

use super::{Case, Invariant, Name};
use crate::world::Fact;
use lockkeeper_core::ids::{MemberName, Token};

#[derive(Debug, thiserror::Error)]
enum Broken {
    #[error("{migrating_node} is let in under {token} while the holder of another group may come in")]
    Ours { migrating_node: MemberName, token: Token },
    #[error("another group lets its holder in while {migrating_node} may come in under {token}")]
    Theirs { migrating_node: MemberName, token: Token },
}

#[derive(Default)]
pub struct OneGroup {
    ours: Option<(MemberName, Token)>,
    theirs: bool,
}

impl Invariant for OneGroup {
    fn name(&self) -> Name {
        Name::OneGroup
    }

    fn look(&mut self, case: &Case<'_>) -> Result<(), Box<dyn std::error::Error>> {
        for line in case.lines {
            match &line.fact {
                Fact::MigrationAdmitted { token, migrating_node } => {
                    self.ours = Some((migrating_node.clone(), *token));
                    if self.theirs {
                        return Err(
                            Broken::Ours { migrating_node: migrating_node.clone(), token: *token }.into()
                        );
                    }
                }
                Fact::MigrationLockedOut { .. } => self.ours = None,
                Fact::TwinAdmitted => {
                    self.theirs = true;
                    if let Some((migrating_node, token)) = self.ours.clone() {
                        return Err(Broken::Theirs { migrating_node, token }.into());
                    }
                }
                Fact::TwinOut => self.theirs = false,
                _ => {}
            }
        }
        Ok(())
    }
}
