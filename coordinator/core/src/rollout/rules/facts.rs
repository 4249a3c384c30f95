//! The facts that people approved the plan for have changed since.

use super::{Sight, Wait};
use crate::rollout::advice::{Advice, Choice};
use crate::{
    plan::{ActionKind, Direction, Step},
    rollout::{state::Rollout, word::Word},
};

pub(super) fn holds(sight: &Sight<'_>, step: &Step) -> Option<Wait> {
    let difference = sight.facts.bound_differs.as_ref().filter(|_| rests_on_facts(sight.rollout, step))?;
    Some(Wait::for_person(
        Word::FactsChanged,
        format!("the cluster has changed since the plan was made: {difference}"),
        [Advice {
            effect: "revert the temporary changes; then plan and approve again".to_owned(),
            ..Choice::Abort.into()
        }],
    ))
}

/// Whether a step needs the facts to be still so. Up to the point of no return that is its own step; an adoption has passed it
/// by hand, so there it is every step until a release is switched, which changes the facts.
fn rests_on_facts(rollout: &Rollout, step: &Step) -> bool {
    if rollout.plan.adopt.is_none() {
        return step.irreversible && rollout.no_return().is_none();
    }
    let switched = |s: &Step| s.action.kind() == ActionKind::SwitchRelease && rollout.is_tried(s.id);
    rollout.way_of(step.id) == Direction::Forward && !rollout.plan.steps.iter().any(switched)
}
