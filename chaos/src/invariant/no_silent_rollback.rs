//! Once an upgrade has begun in the database, nothing goes back by itself: no undoing at all, and the rollback by
//! restore only after a person asked for it, or the approved plan has `on_failure = "rollback"`.
//!
//! Between two migration attempts the database alone may be restored: where a person asked for it, or the approved plan
//! answers the loss of its upgrader so.
//!
//! Source: the effects where they begin, by the approved plan's lists of steps, the database's audit row of the first
//! upgrade, what people said, and the history's word that another migration attempt follows by the plan.

use super::{
    Case, Invariant, Name,
    history::{Decision, Told, lines},
};
use crate::{
    people::Wish,
    world::{EffectId, Fact},
};
use lockkeeper_core::{
    cluster::OnUpgraderLoss,
    plan::{ActionKind, Step, Target},
};

#[derive(Debug, thiserror::Error)]
enum Broken {
    #[error("{0} undoes, although the database was written")]
    Undone(EffectId),
    #[error("{0} begins a way back that nobody asked for")]
    Unasked(EffectId),
}

#[derive(Default)]
pub struct NoSilentRollback {
    written: bool,
    asked: bool,
    /// The backup may be restored between two migration attempts.
    renewed: bool,
}

impl Invariant for NoSilentRollback {
    fn name(&self) -> Name {
        Name::NoSilentRollback
    }

    fn look(&mut self, case: &Case<'_>) -> Result<(), Box<dyn std::error::Error>> {
        self.asked |= case.wishes.iter().any(|wish| matches!(wish, Wish::Restore(_)));
        self.renewed |= case.wishes.contains(&Wish::RestoreFirst);
        let Some((plan, _)) = case.approved else { return Ok(()) };
        self.asked |= !plan.policy.on_failure.is_halt()
            && lines(case).any(|line| line.told == Told::Decided(Decision::Automatic));
        let by_plan = |told| matches!(told, Told::Decided(Decision::Plan));
        self.renewed |= plan.policy.on_upgrader_loss == OnUpgraderLoss::RestoreAndRegrant
            && lines(case).any(|line| by_plan(line.told));
        for line in case.lines {
            self.written |= matches!(line.fact, Fact::UpgradeBegan { .. });
            let Some(by) = line.by.as_ref().filter(|_| line.fact == Fact::Begun) else { continue };
            let is_in = |steps: &[Step]| steps.iter().any(|step| step.id == by.step);
            if self.written && is_in(&plan.undo) {
                return Err(Broken::Undone(by.clone()).into());
            }
            let database_alone = matches!(by.target, Target::Database(_)) && by.kind != ActionKind::Unlock;
            if !self.asked && is_in(&plan.restore) && !(self.renewed && database_alone) {
                return Err(Broken::Unasked(by.clone()).into());
            }
        }
        Ok(())
    }
}
