//! Two groups never hold open grants on one database: neither does a copy of all members let a holder in while the
//! original's may come in, nor the other way round.
//!
//! Source: the logins that the database was told to let in, and by which group. The copy is the simulation's own and does
//! as little as it can: it lets one holder in, if the ledger allows it to act at all. Not stronger: a copy that acts
//! before the original does anything more may take the grant away (`docs/internals/decisions/0013-group-incarnation.md`).

use super::{Case, Invariant, Name};
use crate::world::Fact;
use lockkeeper_core::ids::{MemberName, Token};

#[derive(Debug, thiserror::Error)]
enum Broken {
    #[error("{holder} is let in under {token} while the holder of another group may come in")]
    Ours { holder: MemberName, token: Token },
    #[error("another group lets its holder in while {holder} may come in under {token}")]
    Theirs { holder: MemberName, token: Token },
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
                Fact::HolderAdmitted { token, holder } => {
                    self.ours = Some((holder.clone(), *token));
                    if self.theirs {
                        return Err(Broken::Ours { holder: holder.clone(), token: *token }.into());
                    }
                }
                Fact::HolderOut { .. } => self.ours = None,
                Fact::TwinAdmitted => {
                    self.theirs = true;
                    if let Some((holder, token)) = self.ours.clone() {
                        return Err(Broken::Theirs { holder, token }.into());
                    }
                }
                Fact::TwinOut => self.theirs = false,
                _ => {}
            }
        }
        Ok(())
    }
}
