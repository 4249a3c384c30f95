//! A member that the policy has [excluded](super::absent) is brought back if its agent returns before the rollout has ended.
//!
//! It takes the steps of the approved plan that it has missed, once all others are done, so it keeps no user waiting. A failure
//! of those counts like any member's. The rollout does not end at once, so that a short partition costs no member.

use super::{
    Command, Facts,
    apply::is_all_done,
    aside::brings_in,
    automatic::Recourse,
    excluded::{Exclusion, about, is_spared},
    late_stop::stays_in_balancer,
    rules::{Wait, stopped::is_back},
    state::{Rollout, State, StepPhase},
    word::Word,
};
use crate::{
    ids::{MemberName, StepId},
    plan::{ActionKind, Direction, Step},
    spec::OnFailure,
    time::Millis,
};

/// The feature of [`Recourse::Include`].
pub(super) const RETURN_FEATURE: u32 = 11;

/// The end waits for so many times `lost_after` after the exclusion, but no longer than [`WAIT_MAX`].
const WAIT_FACTOR: u64 = 6;
const WAIT_MAX: Millis = Millis::from_secs(60);

/// The members that would be brought back now, if their agents were there. Each gets one chance.
fn candidates(state: &State) -> Vec<(&MemberName, &Exclusion)> {
    let Some(rollout) = &state.rollout else { return Vec::new() };
    // A setting for the migration's sake, and a first start with its login, cannot be made up for.
    let has_missed_too_much = |member: &MemberName| {
        let changes =
            |step: &Step| step.action.kind() == ActionKind::ChangeSetting && is_skipped(rollout, step);
        own_steps(rollout, member).any(changes)
            || (rollout.plan.steps.iter().any(|step| step.ends_stay)
                && rollout.grants.values().any(|grant| grant.member == *member))
    };
    let may = |member: &&MemberName| {
        state.floor() >= RETURN_FEATURE
            && rollout.plan.policy.on_failure == OnFailure::Rollback
            && rollout.goes_on()
            && is_all_done(rollout).is_ok()
            && !rollout.automatic.returned.contains(*member)
            && !has_missed_too_much(member)
    };
    rollout.excluded_unasked().filter(may).filter_map(|member| state.excluded.get_key_value(member)).collect()
}

/// Whether a member may be brought back, as far as the log tells. Its agent must be through with the stop that an exclusion asks for.
pub(super) fn is_ready(state: &State, member: &MemberName) -> bool {
    let needs_no_stop = || state.rollout.as_ref().is_some_and(|rollout| stays_in_balancer(rollout, member));
    candidates(state)
        .iter()
        .any(|(name, exclusion)| *name == member && (exclusion.stopped.is_some() || needs_no_stop()))
}

pub(super) fn next(state: &State, facts: &Facts) -> Option<Command> {
    let rollout = state.rollout.as_ref()?;
    let member = rollout
        .excluded_unasked()
        .find(|member| is_back(rollout, facts, member) && is_ready(state, member))?;
    Some(Command::AutoContinue { rollout: rollout.id, recourse: Recourse::Include(member.clone()) })
}

/// The wait before the rollout ends without a member.
pub(super) fn wait(state: &State, facts: &Facts) -> Option<Wait> {
    let (lost_after, now) = (state.rollout.as_ref()?.plan.policy.lost_after, facts.wall?);
    let limit = Millis(lost_after.0.saturating_mul(WAIT_FACTOR)).min(WAIT_MAX);
    let (member, _) =
        candidates(state).into_iter().find(|(_, exclusion)| now.0.abs_diff(exclusion.at.0) < limit.0)?;
    let text = format!("{member} is brought back if its agent answers within {limit} of its exclusion");
    Some(Wait::for_rollout(Word::Excluded, text))
}

fn own_steps<'a>(rollout: &'a Rollout, member: &'a MemberName) -> impl Iterator<Item = &'a Step> {
    rollout
        .way_steps()
        .iter()
        .filter(move |step| about(step) == Some(member) && is_spared(step) && !step.ends_stay)
}

fn is_skipped(rollout: &Rollout, step: &Step) -> bool {
    rollout.phase(step.id) == Some(&StepPhase::NotNeeded)
}

/// The steps that bring a member back, once its temporary changes are to be reverted again.
pub(super) fn steps(rollout: &Rollout, member: &MemberName, was_stopped: bool) -> Vec<StepId> {
    let start = own_steps(rollout, member).find(|step| step.action.kind() == ActionKind::StartService);
    let follows_stop = |step: &Step| brings_in(step) && start.is_some_and(|start| step.id >= start.id);
    let reverts = |step: &Step| {
        let key = step.while_changed.as_ref().or(step.settles.as_ref());
        key.and_then(|key| rollout.temporary_changes.get(key)).is_some_and(|change| change.state.is_open())
    };
    let is_due = |step: &&Step| match rollout.way() {
        // An abort only takes back what was done.
        Direction::Undo => {
            reverts(step) || (was_stopped && follows_stop(step) && step.action.kind() != ActionKind::Admit)
        }
        Direction::Forward | Direction::Restore => is_skipped(rollout, step) || follows_stop(step),
    };
    own_steps(rollout, member).filter(is_due).map(|step| step.id).collect()
}
