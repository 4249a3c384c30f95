//! A restore uses the parts of one backup only: what a dump holds and what it leaves out come from the same backup, and it
//! is the one that was verified, not another that was taken under its name afterwards.
//!
//! Source: under which token each part was written, as the database's host reads it from the parts that it puts in place.
//! Not stronger: that a part is whole is shown with real databases, where its digest is compared.

use super::{Case, Invariant, Name};
use crate::world::{Fact, Part};
use lockkeeper_core::ids::Token;
use std::collections::BTreeMap;

#[derive(Debug, thiserror::Error)]
enum Broken {
    #[error("{part:?} of set {set} is restored, and that set was never proven")]
    Unproven { part: Part, set: String },
    #[error("{part:?} comes from the backup under {found}, and the proven one was taken under {proven}")]
    Other { part: Part, found: Token, proven: Token },
    #[error("parts of {one} and of {other} are restored together")]
    Mixed { one: String, other: String },
}

#[derive(Default)]
pub struct OneSet {
    /// Under which token a set was written last.
    taken: BTreeMap<String, Token>,
    /// Under which token it was written when it was verified.
    proven: BTreeMap<String, Token>,
    /// What the present restore has taken its parts from.
    parts: Option<(Token, String)>,
}

impl OneSet {
    fn restored(&mut self, by: Token, part: Part, set: &str, found: Token) -> Result<(), Broken> {
        match &self.parts {
            Some((restore, one)) if *restore == by && one != set => {
                return Err(Broken::Mixed { one: one.clone(), other: set.to_owned() });
            }
            _ => self.parts = Some((by, set.to_owned())),
        }
        match self.proven.get(set) {
            None => Err(Broken::Unproven { part, set: set.to_owned() }),
            Some(proven) if *proven != found => Err(Broken::Other { part, found, proven: *proven }),
            Some(_) => Ok(()),
        }
    }
}

impl Invariant for OneSet {
    fn name(&self) -> Name {
        Name::OneSet
    }

    fn look(&mut self, case: &Case<'_>) -> Result<(), Box<dyn std::error::Error>> {
        for line in case.lines {
            let Some(by) = &line.by else { continue };
            match &line.fact {
                Fact::BackupTaken { set, .. } => drop(self.taken.insert(set.clone(), by.token)),
                Fact::BackupProven { set } => {
                    if let Some(taken) = self.taken.get(set) {
                        self.proven.insert(set.clone(), *taken);
                    }
                }
                Fact::PartRestored { part, set, taken } => self.restored(by.token, *part, set, *taken)?,
                _ => {}
            }
        }
        Ok(())
    }
}
