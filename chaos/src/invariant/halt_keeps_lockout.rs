//! A HALT leaves drains and lockout as they are: until somebody decides, nobody comes back into the balancer and the
//! database lets nobody in who was out.
//!
//! Source: the balancer's settings and the database's lockout, when they change, and when the effect that changed them
//! began. Not stronger: what had begun before the halt goes on to its end, and a halt that a person ended for one of two
//! failed steps counts as ended.

use super::{
    Case, Invariant, Name,
    history::{self, Attempts, Moment, Told},
};
use crate::world::{Admin, EffectId, Fact};

#[derive(Debug, thiserror::Error)]
#[error("{by} opens what the halt at {halted} ms found shut")]
struct Broken {
    by: EffectId,
    halted: u64,
}

#[derive(Default)]
pub struct HaltKeepsLockout {
    /// Since when it stands still.
    halted: Option<Moment>,
    attempts: Attempts,
}

impl Invariant for HaltKeepsLockout {
    fn name(&self) -> Name {
        Name::HaltKeepsLockout
    }

    fn look(&mut self, case: &Case<'_>) -> Result<(), Box<dyn std::error::Error>> {
        self.attempts.learn(case);
        for line in history::lines(case) {
            match line.told {
                Told::Halted => drop(self.halted.get_or_insert(line.moment)),
                Told::Decided(_) | Told::Started => self.halted = None,
                _ => {}
            }
        }
        let Some(halted) = self.halted else { return Ok(()) };
        for line in case.lines {
            let opens = match &line.fact {
                Fact::Admin { from: Admin::Maint, .. } | Fact::Admin { to: Admin::Ready, .. } => true,
                Fact::Unlocked | Fact::MigrationAdmitted { .. } => true,
                _ => false,
            };
            if let Some(by) = line.by.as_ref().filter(|_| opens)
                && self.attempts.follows(by, halted, line.at)
            {
                return Err(Broken { by: by.clone(), halted: halted.at }.into());
            }
        }
        Ok(())
    }
}
