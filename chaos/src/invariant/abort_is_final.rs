//! After a committed abort or restore nothing of the way forward begins any more; after a committed pause nothing begins
//! that was not handed out before it. Who is left out is stopped by its own agent at any time, which goes no way.
//! A rollback may be given up by `resume`; by the policy only if it was the policy's own, or its restore has refused.
//!
//! Source: when effects begin, against the entries that turned or stopped the rollout. Closing a migration attempt is no
//! way forward: it only locks out, and may always begin. Not stronger: an agent that asked just before the abort may
//! begin until its answer is two seconds old, and what was handed out before a pause may begin at any time.

use super::{
    Case, Invariant, Name,
    history::{self, Attempts, Decision, Moment, Told, is_late_stop},
};
use crate::world::{EffectId, Fact};
use lockkeeper_core::{
    ids::LogIndex,
    plan::{ActionKind, Plan},
};

#[derive(Debug, thiserror::Error)]
enum Broken {
    #[error("{by} begins although the rollout went back at {turned} ms")]
    Forward { by: EffectId, turned: u64 },
    #[error("{by} begins, which was handed out after the pause at entry {paused}")]
    Beyond { by: EffectId, paused: LogIndex },
}

#[derive(Default)]
pub struct AbortIsFinal {
    /// Since when it goes back.
    turned: Option<Moment>,
    /// Whether only the plan has decided that, which may take it back.
    is_unasked: bool,
    has_refused: bool,
    paused: Option<LogIndex>,
    attempts: Attempts,
}

fn is_forward(plan: &Plan, by: &EffectId) -> bool {
    by.kind != ActionKind::CloseGrant && !is_late_stop(by) && plan.steps.iter().any(|step| step.id == by.step)
}

impl AbortIsFinal {
    fn hear(&mut self, line: &history::Line<'_>, case: &Case<'_>) {
        let resumes = |other: history::Line<'_>| {
            other.moment.index == line.moment.index && other.told == Told::Decided(Decision::Resume)
        };
        match line.told {
            Told::Started => (self.turned, self.paused) = (None, None),
            Told::Paused => self.paused = Some(line.moment.index),
            Told::Decided(Decision::Abort | Decision::Restore | Decision::Automatic) => {
                self.is_unasked = line.told == Told::Decided(Decision::Automatic)
                    && (self.turned.is_none() || self.is_unasked);
                self.turned.get_or_insert(line.moment);
                self.paused = None;
            }
            // A plan's own decision ends no person's pause.
            Told::Decided(Decision::Plan | Decision::GoesOn) => {}
            Told::Decided(Decision::Reinstated)
                if self.is_unasked || self.has_refused || history::lines(case).any(resumes) =>
            {
                (self.turned, self.has_refused) = (None, false);
            }
            Told::Decided(_) => self.paused = None,
            _ => {}
        }
    }
}

impl Invariant for AbortIsFinal {
    fn name(&self) -> Name {
        Name::AbortIsFinal
    }

    fn look(&mut self, case: &Case<'_>) -> Result<(), Box<dyn std::error::Error>> {
        self.attempts.learn(case);
        self.has_refused |= case.lines.iter().any(|line| line.fact == Fact::RestoreRefused);
        for line in history::lines(case) {
            self.hear(&line, case);
        }
        let Some((plan, _)) = case.approved else { return Ok(()) };
        if self.turned.is_none() && self.paused.is_none() {
            return Ok(());
        }
        for line in case.lines.iter().filter(|line| line.fact == Fact::Begun) {
            let Some(by) = line.by.as_ref().filter(|by| is_forward(plan, by)) else { continue };
            if let Some(turned) = self.turned.filter(|turned| self.attempts.follows(by, *turned, line.at)) {
                return Err(Broken::Forward { by: by.clone(), turned: turned.at }.into());
            }
            let handed = self.attempts.handed(by);
            if let Some(paused) = self.paused.filter(|paused| handed > Some(*paused)) {
                return Err(Broken::Beyond { by: by.clone(), paused }.into());
            }
        }
        Ok(())
    }
}
