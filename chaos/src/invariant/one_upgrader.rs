//! At most one upgrade runs on a database at a time, each token begins at most one, and at most one succeeds on what is
//! live: a restored backup was never upgraded.
//!
//! Source: the database's audit rows of begin and end, and the ends of its sessions. A run whose session was ended
//! counts as out even if its process lives: it can write nothing any more, and `token_monotone` watches that. Not
//! stronger, because a process without a login is the migrating node's own affair.

use super::{Case, Invariant, Name};
use crate::world::{Fact, Principal};
use lockkeeper_core::ids::{MemberName, Token};
use std::collections::BTreeSet;

#[derive(Debug, thiserror::Error)]
enum Broken {
    #[error("{migrating_node} begins under {token} while {other} is upgrading")]
    Beside { migrating_node: MemberName, token: Token, other: Token },
    #[error("{migrating_node} begins a second time under {token}")]
    Again { migrating_node: MemberName, token: Token },
    #[error("{migrating_node} begins under {token} although the database is upgraded")]
    AfterSuccess { migrating_node: MemberName, token: Token },
}

#[derive(Default)]
pub struct OneUpgrader {
    running: Option<Token>,
    begun: BTreeSet<Token>,
    succeeded: bool,
}

impl Invariant for OneUpgrader {
    fn name(&self) -> Name {
        Name::OneUpgrader
    }

    fn look(&mut self, case: &Case<'_>) -> Result<(), Box<dyn std::error::Error>> {
        for line in case.lines {
            match &line.fact {
                Fact::UpgradeBegan { token, migrating_node } => {
                    let (migrating_node, token) = (migrating_node.clone(), *token);
                    if let Some(other) = self.running.replace(token) {
                        return Err(Broken::Beside { migrating_node, token, other }.into());
                    }
                    if !self.begun.insert(token) {
                        return Err(Broken::Again { migrating_node, token }.into());
                    }
                    if self.succeeded {
                        return Err(Broken::AfterSuccess { migrating_node, token }.into());
                    }
                }
                Fact::UpgradeEnded { token, well, .. } if self.running == Some(*token) => {
                    self.running = None;
                    self.succeeded |= well;
                }
                Fact::FailedOver { schema, .. } => self.succeeded &= *schema == crate::world::NEW.1,
                Fact::Restored { .. } => self.succeeded = false,
                Fact::Disconnected { who: Principal::Migration(_, token) }
                    if self.running == Some(*token) =>
                {
                    self.running = None;
                }
                _ => {}
            }
        }
        Ok(())
    }
}
