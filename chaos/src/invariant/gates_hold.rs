//! What waits for a person waits until a person has spoken: no time-out, restart or change of leader lets a halted
//! rollout go on, no decision is written down that nobody took, and no row that users wrote is given up unasked.
//!
//! Source: what people said, written down before they said it, against the history's decisions, the effects that begin,
//! and the rows a restored set does not hold. One wish is good for one decision. Not stronger: the gate in front of the
//! start is `only_approved`'s, and a halt that a person ended for one of two failed steps counts as ended.

use super::{
    Case, Invariant, Name,
    history::{self, Attempts, Decision, Told},
};
use crate::{
    people::Wish,
    world::{EffectId, Fact, NEW},
};
use lockkeeper_core::{
    ids::{LogIndex, StepId},
    plan::ActionKind,
    rollout::loss::UNCOUNTED,
};
use std::collections::BTreeSet;

#[derive(Debug, thiserror::Error)]
enum Broken {
    #[error("entry {index} says {decision:?}, and nobody asked for it")]
    Unasked { index: LogIndex, decision: Decision },
    #[error("{by} begins, handed out after the halt at entry {halted} that nobody ended")]
    Passed { by: EffectId, halted: LogIndex },
    #[error("{0} rows that users wrote are given up, and nobody accepted that")]
    Lost(u64),
}

#[derive(Default)]
pub struct GatesHold {
    /// What was said and has not come to anything yet.
    wishes: Vec<Wish>,
    /// Losses that were accepted, in rows.
    accepted: Vec<u64>,
    halted: Option<LogIndex>,
    attempts: Attempts,
    /// Steps that were done once.
    done: BTreeSet<StepId>,
    /// Whether users were served by the new release.
    served: bool,
    failed_over: bool,
    written_while_locked: bool,
    /// Rows in the database at the last check.
    rows: u64,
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
        let accepts = |wish: &Wish| if let Wish::Restore(rows) = wish { *rows } else { None };
        self.accepted.extend(case.wishes.iter().filter_map(accepts));
        self.attempts.learn(case);
        for line in history::lines(case) {
            self.hear(&line)?;
        }
        self.written_while_locked |= case.world.database.written_while_locked > 0;
        let before = std::mem::replace(&mut self.rows, case.world.database.rows);
        for line in case.lines {
            match (&line.fact, &line.by) {
                (Fact::Begun, Some(by)) => self.check_begun(by)?,
                (Fact::Answer { version, well: true }, _) => self.served |= version == NEW.0,
                (Fact::FailedOver { .. }, _) => self.failed_over = true,
                (Fact::Restored { rows, .. }, _) => {
                    let lost = before.saturating_sub(*rows);
                    // Only a failover or a write during the lockout excuses a loss that was not counted.
                    let uncounted =
                        (self.failed_over || self.written_while_locked) && self.accepted.contains(&UNCOUNTED);
                    if self.served && lost > 0 && !self.accepted.contains(&lost) && !uncounted {
                        return Err(Broken::Lost(lost).into());
                    }
                }
                _ => {}
            }
        }
        Ok(())
    }
}
