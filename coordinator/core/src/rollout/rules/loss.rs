//! What a restore gives up: rows that members at the new version wrote and acknowledged before they were taken out.
//!
//! The counting is done where the database is, when all members are verified as stopped; here is only what it
//! means. A count is of rows written, so it is never below the number of acknowledged writes.

use super::{Refusal, Survey, Wait};
use crate::rollout::advice::{Advice, Choice};
use crate::{
    plan::{Action, Direction, Step, StepValue},
    rollout::{
        rejection::Rejection,
        state::{Course, Rollout, StepPhase},
        word::Word,
    },
};

/// The acceptance of a loss that cannot be counted.
pub const UNCOUNTED: u64 = u64::MAX;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Loss {
    /// At most so many rows.
    Rows(u64),
    Uncounted,
}

/// What a restore of the plan's databases gives up. Nothing when no member at the new version could serve anybody.
pub fn loss(rollout: &Rollout) -> Loss {
    if rollout.databases.values().any(|history| history.exposed) || discards_other_writes(rollout) {
        return Loss::Uncounted;
    }
    // Where nobody has decided on the rollback, what workers and starting members wrote counts too, unless it is exempt.
    let unlocked = |step: &Step| matches!(step.action, Action::Unlock(_)) && rollout.is_tried(step.id);
    if !(rollout.has_served()
        || (rollout.automatic.cause.is_some() && rollout.plan.steps.iter().any(unlocked)))
    {
        return Loss::Rows(0);
    }
    if crate::rollout::exempt::covers_loss(rollout) {
        return Loss::Rows(0);
    }
    let mut rows = 0_u64;
    for step in &rollout.plan.restore {
        let Action::RestoreDatabase(restore) = &step.action else { continue };
        match rollout
            .outputs
            .get(&StepValue::Loss.of(&restore.database))
            .and_then(|text| text.parse::<u64>().ok())
        {
            Some(count) => rows = rows.saturating_add(count),
            None => return Loss::Uncounted,
        }
    }
    Loss::Rows(rows)
}

/// Whether a rollback restores a database to which others have written during the lockout. A restore between two migration
/// attempts refuses that by itself, and so halts the rollout.
pub(in crate::rollout) fn discards_other_writes(rollout: &Rollout) -> bool {
    let discards = |step: &Step| {
        matches!(&step.action, Action::RestoreDatabase(restore) if rollout.has_other_writes(&restore.database))
            && rollout.phase(step.id) != Some(&StepPhase::NotNeeded)
    };
    rollout.way() == Direction::Restore && rollout.plan.restore.iter().any(discards)
}

/// A restore would give something up that nobody accepted to lose. The acceptance is bound to the count: another number, also a
/// higher one, accepts something else.
pub(super) fn refuses<'a>(survey: &Survey<'a>, step: &Step) -> Option<Refusal<'a>> {
    let announced = survey.rollout.rollback.as_ref().is_some_and(|rollback| rollback.loss_accepted);
    if announced || !matches!(step.action, Action::RestoreDatabase(_)) {
        return None;
    }
    let accepted = match &survey.rollout.course {
        Course::Restore { decision, .. } => decision.accept_loss,
        Course::Forward { .. } | Course::Undo(_) => None,
    };
    let (rows, needed) = match loss(survey.rollout) {
        Loss::Rows(0) => return None,
        Loss::Rows(rows) => (Some(rows), rows),
        Loss::Uncounted => (None, UNCOUNTED),
    };
    (accepted != Some(needed)).then(|| {
        Refusal::new(Rejection::LossNotAccepted { rows }, move |_, text| {
            Wait::for_person(Word::LossNotAccepted, text, [Choice::AcceptLoss { rows }.into()])
        })
    })
}

/// Whether `step` is a restore that cannot begin until an operator accepts its loss.
pub(in crate::rollout) fn waits_for_acceptance(rollout: &Rollout, step: &Step) -> bool {
    matches!(step.action, Action::RestoreDatabase(_))
        && !rollout.is_settled(step.id)
        && refuses(&Survey::of(rollout), step).is_some()
}

/// What a person writes to accept a loss.
pub fn acceptance(rows: Option<u64>) -> String {
    Advice::from(Choice::AcceptLoss { rows }).command
}
