//! What waits for a person waits until a person has spoken: no time-out, restart or change of leader lets a halted
//! rollout go on, and no decision is written down that nobody took.
//!
//! Source: what people said, written down before they said it, against the history's decisions and the effects that begin.
//! One wish is good for one decision. Not stronger: the gate in front of the start is `only_approved`'s, that in front of a
//! loss `no_write_lost`'s, and a halt that a person ended for one of two failed steps counts as ended.

use super::{
    Case, Invariant, Name,
    history::{self, Attempts, Decision, Told},
};
use crate::{
    people::Wish,
    world::{EffectId, Fact},
};
use lockkeeper_core::{
    ids::{LogIndex, StepId},
    plan::ActionKind,
};
use std::collections::BTreeSet;

#[derive(Debug, thiserror::Error)]
enum Broken {
    #[error("entry {index} says {decision:?}, and nobody asked for it")]
    Unasked { index: LogIndex, decision: Decision },
    #[error("{by} begins, handed out after the halt at entry {halted} that nobody ended")]
    Passed { by: EffectId, halted: LogIndex },
}

#[derive(Default)]
pub struct GatesHold {
    /// What was said and has not come to anything yet.
    wishes: Vec<Wish>,
    halted: Option<LogIndex>,
    attempts: Attempts,
    /// Steps that were done once.
    done: BTreeSet<StepId>,
}

fn is_asked(wish: Wish, decision: Decision) -> bool {
    match decision {
        Decision::Resume => wish == Wish::Resume,
        Decision::Retry => wish == Wish::Retry,
        Decision::Takeover => wish == Wish::Takeover,
        Decision::Abort => wish == Wish::Abort,
        Decision::Restore => matches!(wish, Wish::Restore(_)),
        Decision::Exclude => wish == Wish::Exclude,
        Decision::Plan | Decision::Automatic | Decision::GoesOn | Decision::Reinstated => false,
    }
}

impl GatesHold {
    fn hear(&mut self, line: &history::Line<'_>) -> Result<(), Broken> {
        match line.told {
            Told::Halted => drop(self.halted.get_or_insert(line.moment.index)),
            Told::Done(step) => drop(self.done.insert(step)),
            Told::Decided(decision) => {
                self.halted = None;
                let asked = self.wishes.iter().position(|wish| is_asked(*wish, decision));
                match asked {
                    Some(at) => drop(self.wishes.swap_remove(at)),
                    None if matches!(
                        decision,
                        Decision::Plan | Decision::Automatic | Decision::GoesOn | Decision::Reinstated
                    ) => {}
                    None => return Err(Broken::Unasked { index: line.moment.index, decision }),
                }
            }
            _ => {}
        }
        Ok(())
    }

    fn check_begun(&self, by: &EffectId) -> Result<(), Broken> {
        // Locking the migrating node out, and draining a member that was admitted too early, wait
        // for nobody.
        let locks_out = by.kind == ActionKind::CloseGrant
            || (by.kind == ActionKind::Drain && self.done.contains(&by.step));
        match self.halted {
            Some(halted) if !locks_out && self.attempts.handed(by) > Some(halted) => {
                Err(Broken::Passed { by: by.clone(), halted })
            }
            Some(_) | None => Ok(()),
        }
    }
}

impl Invariant for GatesHold {
    fn name(&self) -> Name {
        Name::GatesHold
    }

    fn look(&mut self, case: &Case<'_>) -> Result<(), Box<dyn std::error::Error>> {
        self.wishes.extend(case.wishes);
        self.attempts.learn(case);
        for line in history::lines(case) {
            self.hear(&line)?;
        }
        for line in case.lines {
            if let (Fact::Begun, Some(by)) = (&line.fact, &line.by) {
                self.check_begun(by)?;
            }
        }
        Ok(())
    }
}
