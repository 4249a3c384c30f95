//! Members that are back in service are checked again before the next one is taken out, and before the rollout completes.
//! A rollback checks them only at its end, so that a bad member keeps no other one stopped.

use super::{Sight, Wait, remedy};
use crate::{
    ids::{MemberName, StepId},
    observe::{Health, HealthState},
    plan::{ActionKind, Direction, Step},
    rollout::{
        advice::manual,
        apply::is_all_done,
        automatic::UNATTENDED_FEATURE,
        command::HaltCause,
        excluded::about,
        next::Facts,
        state::{Rollout, State},
        why::{Owner, since},
        word::Word,
    },
    time::Millis,
};

/// How long a rollout stands for an unknown result before it asks a person: time for several checks.
const UNKNOWN_AT_MOST: Millis = Millis::from_secs(60);

/// Each member in service with its health check, and its agent's report if that is of the present round.
fn reports<'a>(rollout: &'a Rollout, facts: &'a Facts) -> Vec<(&'a MemberName, StepId, Option<&'a Health>)> {
    let Some(all) = facts.health.as_ref().filter(|_| rollout.goes_on()) else { return Vec::new() };
    let round = rollout.progress();
    // A check may ask for the whole cluster, which a member that is starting has not joined yet.
    let is_early = |health: &Health| health.state == HealthState::Failing && rollout.is_starting();
    let report = |member| {
        all.get(member)
            .filter(|health| !is_early(health) && health.round == round && facts.is_alive(member, rollout))
    };
    rollout.serving().into_iter().map(|(member, check)| (member, check.id, report(member))).collect()
}

/// Whether the members' reports decide now.
pub(in crate::rollout) fn applies(state: &State, rollout: &Rollout) -> bool {
    rollout.way() == Direction::Forward
        || (state.floor() >= UNATTENDED_FEATURE && is_all_done(rollout).is_ok())
}

/// A member that passed its health check and no longer does.
pub(in crate::rollout) fn failure(rollout: &Rollout, facts: &Facts) -> Option<HaltCause> {
    reports(rollout, facts).into_iter().find_map(|(member, step, health)| {
        let health = health.filter(|health| health.state.is_failure())?;

        Some(HaltCause::MemberFailed { member: member.clone(), step, text: health.text.clone() })
    })
}

/// A member whose report is still missing, or does not tell whether it serves. What needs a person comes first.
pub(in crate::rollout) fn unconfirmed(rollout: &Rollout, facts: &Facts) -> Option<Wait> {
    // A rollback has nothing better to offer for a member of which nothing can be learnt, so it ends without that.
    let needs_all = rollout.way() == Direction::Forward;
    let waits = reports(rollout, facts).into_iter().filter_map(|(member, _, health)| match health {
        None if facts.is_alive(member, rollout) => Some(pending(member)),
        None => needs_all.then(|| silent(rollout, facts, member)),
        Some(health) => (needs_all && health.state == HealthState::Unknown)
            .then(|| unknown(rollout, facts, member, health)),
    });
    waits.min_by_key(|wait| wait.owner != Owner::Person)
}

fn pending(member: &MemberName) -> Wait {
    Wait::for_rollout(Word::Recheck, format!("the health of {member} is being checked again"))
}

fn silent(rollout: &Rollout, facts: &Facts, member: &MemberName) -> Wait {
    let text = format!(
        "the health of {member} is unknown: its agent has been unreachable for {}",
        facts.silence(member)
    );
    Wait::for_person(Word::MemberAway, text, remedy::away(rollout, member))
}

/// The agent checks again by itself, so a person is asked only if that has not helped.
fn unknown(rollout: &Rollout, facts: &Facts, member: &MemberName, health: &Health) -> Wait {
    let cause = if health.text.is_empty() { "its check gave no result" } else { &health.text };
    let text = format!("the health of {member} is unknown: {cause}");
    if facts.wall.is_none_or(|now| now.0.saturating_sub(since(rollout).0) < UNKNOWN_AT_MOST.0) {
        return Wait::for_rollout(Word::Recheck, text);
    }
    let mend =
        manual(format!("check the application on {member}, and why its service's state cannot be read"));
    Wait::for_person(Word::Recheck, text, remedy::or(mend, remedy::without(rollout, member)))
}

pub(super) fn holds(sight: &Sight<'_>, step: &Step) -> Option<Wait> {
    let stops_worker = step.action.kind() == ActionKind::StopService
        && about(step).is_some_and(|member| sight.rollout.plan.rolls_undrained(member));
    if !(step.action.kind() == ActionKind::Drain || stops_worker)
        || sight.rollout.way() != Direction::Forward
        || about(step).is_some_and(|member| {
            sight.rollout.excluded.has(member) || sight.rollout.set_aside_at(member).is_some()
        })
    {
        return None;
    }
    sight.unconfirmed.get_or_init(|| unconfirmed(sight.rollout, sight.facts)).clone()
}
