//! What could happen next to every unsettled step: the one analysis behind `next` and `why`.

use super::{
    apply::{is_shutting, stays_out},
    command::Command,
    next::Facts,
    rejection::Rejection,
    rules::{Sight, Survey, Wait, failed, standbys, worker},
    state::{Rollout, StepPhase},
};
use crate::plan::Step;
use std::collections::BTreeSet;

/// What can be said of one unsettled step.
pub(super) enum Outlook {
    /// The leader should propose this.
    Ready(Command),
    /// An agent has it.
    UnderWay,
    /// The rollout as a whole stands still, which is said once and not of each step.
    Stopped,
    Waits(Wait),
}

/// Why a step is looked at.
#[derive(Clone, Copy, PartialEq)]
enum Turn {
    /// It is not settled.
    Open,
    /// A drain whose member somebody else let in. It goes first if it can go now, and else waits like any other step.
    Again,
}

/// Every unsettled step of the present direction, in the plan's order, with its outlook.
pub(super) fn outlook<'a>(rollout: &'a Rollout, facts: &Facts) -> Vec<(&'a Step, Outlook)> {
    let look = (Survey::of(rollout), Sight::of(rollout, facts));
    let strayed = facts.strayed.iter().filter_map(|id| rollout.step(*id));
    let again = strayed.filter(|step| may_go_again(rollout, &look.0, step)).map(|step| (step, Turn::Again));
    let shutting = rollout.plan.steps.iter().filter(|step| is_shutting(rollout, step));
    let steps = shutting.chain(rollout.renewal_steps()).chain(rollout.way_steps());
    let is_open = |step: &&Step| rollout.phase(step.id).is_some_and(|phase| !phase.is_settled());
    let mut seen = BTreeSet::new();
    let mut result = Vec::new();
    for (step, turn) in again.chain(steps.filter(is_open).map(|step| (step, Turn::Open))) {
        if seen.contains(&step.id) {
            continue;
        }
        let held = if turn == Turn::Open { held(rollout, facts, &look, step) } else { None };
        let outlook = held.unwrap_or_else(|| {
            worker::choose(rollout, facts, step).map_or_else(Outlook::Waits, Outlook::Ready)
        });
        if turn == Turn::Open || matches!(outlook, Outlook::Ready(_)) {
            seen.insert(step.id);
            result.push((step, outlook));
        }
    }
    result
}

/// Whether a drain may be handed out once more. Whether its serial run is free `apply` decides.
fn may_go_again(rollout: &Rollout, survey: &Survey<'_>, step: &Step) -> bool {
    stays_out(rollout, step)
        && !matches!(rollout.phase(step.id), Some(StepPhase::Assigned { .. }))
        && (rollout.is_done(step.id)
            || matches!(survey.check(step), Ok(()) | Err(Rejection::SerialBusy { .. })))
}

/// What is said of a step that cannot be handed out; none if it only needs somebody to do it.
fn held(
    rollout: &Rollout,
    facts: &Facts,
    (survey, sight): &(Survey<'_>, Sight<'_>),
    step: &Step,
) -> Option<Outlook> {
    match rollout.phase(step.id)? {
        StepPhase::Assigned { .. } => Some(Outlook::UnderWay),
        StepPhase::Failed { code, text, .. } => Some(Outlook::Waits(failed::wait(rollout, step, code, text))),
        _ if is_shutting(rollout, step) => {
            standbys::holds(rollout, step).map(|(_, wait)| Outlook::Waits(wait))
        }
        _ if !rollout.goes_on() => Some(Outlook::Stopped),
        StepPhase::Pending | StepPhase::Done { .. } | StepPhase::NotNeeded => {
            let refused = survey.refuses(step).map(|refusal| refusal.wait(facts));
            refused.or_else(|| sight.holds(step)).map(Outlook::Waits)
        }
    }
}
