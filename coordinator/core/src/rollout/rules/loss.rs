//! What a restore gives up: rows that members at the new version wrote and acknowledged before they were taken out.
//!
//! The counting is done where the database is, when all members are verified as stopped; here is only what it
//! means. A count is of rows written, so it is never below the number of acknowledged writes.

use super::{Refusal, Survey, Wait, remedy};
use crate::rollout::advice::{Advice, Choice};
use crate::{
    ids::DatabaseName,
    plan::{Action, Direction, Step, StepValue},
    rollout::{
        rejection::Rejection,
        state::{Rollout, StepPhase},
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

/// What a restore of the plan's databases gives up. Nothing when no member at the new version could serve anybody. Of a database that
/// keeps later writes it is only what others wrote during the lockout: its restore checks the rest itself.
pub fn loss(rollout: &Rollout) -> Loss {
    loss_in(rollout, |_| true)
}

fn loss_in(rollout: &Rollout, counts: impl Fn(&DatabaseName) -> bool) -> Loss {
    let exposed = rollout.databases.iter().filter(|(_, history)| history.exposed).map(|(name, _)| name);
    if exposed.chain(with_other_writes(rollout)).any(&counts) {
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
        if !counts(&restore.database) || rollout.carries(&restore.database) {
            continue;
        }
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
    with_other_writes(rollout).next().is_some()
}

fn with_other_writes(rollout: &Rollout) -> impl Iterator<Item = &DatabaseName> {
    rollout.plan.restore.iter().filter_map(|step| {
        let Action::RestoreDatabase(restore) = &step.action else { return None };
        let discards = rollout.way() == Direction::Restore
            && rollout.has_other_writes(&restore.database)
            && rollout.phase(step.id) != Some(&StepPhase::NotNeeded);
        discards.then_some(&restore.database)
    })
}

/// A restore would give something up that nobody accepted to lose. The acceptance is bound to the count: another number, also a
/// higher one, accepts something else.
pub(super) fn refuses<'a>(survey: &Survey<'a>, step: &Step) -> Option<Refusal<'a>> {
    let announced = survey.rollout.rollback.as_ref().is_some_and(|rollback| rollback.loss_accepted);
    if announced || !matches!(step.action, Action::RestoreDatabase(_)) {
        return None;
    }
    let rollout = survey.rollout;
    let (rows, needed) = match loss_in(rollout, |database| !rollout.accepts_all_of(database)) {
        Loss::Rows(0) => return None,
        Loss::Rows(rows) => (Some(rows), rows),
        Loss::Uncounted => (None, UNCOUNTED),
    };
    (rollout.accepted_rows() != Some(needed)).then(|| {
        Refusal::new(Rejection::LossNotAccepted { rows }, move |_, text| {
            // `restore` would discard the writes of the other databases too.
            let keeps = rollout.plan.targets.databases.keys().any(|database| rollout.carries(database));
            let accept = if keeps && !discards_other_writes(rollout) {
                remedy::rollback_again(rollout)
            } else {
                Choice::AcceptLoss { rows }.into()
            };
            Wait::for_person(Word::LossNotAccepted, text, [accept])
        })
    })
}

/// Whether a rollback has found writes that its restore would lose, and cannot go on until an operator accepts that.
pub(in crate::rollout) fn waits_for_acceptance(rollout: &Rollout) -> bool {
    let is_counted = |database| rollout.outputs.contains_key(&StepValue::Loss.of(database));
    let waits = |step: &Step| {
        matches!(step.action, Action::RestoreDatabase(_))
            && !rollout.is_settled(step.id)
            && refuses(&Survey::of(rollout), step).is_some()
    };
    (rollout.plan.targets.databases.keys().all(is_counted) || discards_other_writes(rollout))
        && rollout.plan.restore.iter().any(waits)
}

/// What a person writes to accept a loss.
pub fn acceptance(rows: Option<u64>) -> String {
    Advice::from(Choice::AcceptLoss { rows }).command
}
