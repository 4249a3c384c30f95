//! When users are out, and whether that lasts much longer than planned. People are told of it whatever the policy, and whether or not a step has failed.

use super::{
    EventKind,
    advice::{Advice, Choice, manual, sentence},
    automatic::{needs_operator, outage_began, outage_limit},
    next::Facts,
    rules::{Wait, remedy},
    state::{Rollout, StepPhase, TemporaryChange},
    why::{Owner, Why},
    word::Word,
};
use crate::{
    plan::{self, ActionKind, ChangeKey, Direction, Step, auto::allowance},
    time::{LogTime, Millis, span},
};

/// Whether users are served once this step is done.
fn lets_in(rollout: &Rollout, step: &Step) -> bool {
    let stays_out = rollout
        .temporary_changes
        .get(&ChangeKey(step.target.to_string()))
        .is_some_and(TemporaryChange::was_out);
    // Without a balancer, users reach a member as soon as it runs.
    let entry =
        if rollout.plan.targets.balancers.is_empty() { ActionKind::StartService } else { ActionKind::Admit };
    step.action.kind() == entry && !stays_out
}

/// Begin and end of each outage of a rollout that has put the new release back in service. That has repeated its admissions, so
/// only the events still tell. Empty for any other rollout, and if the events are only text.
pub(crate) fn repeated(rollout: &Rollout) -> Vec<(LogTime, Option<LogTime>)> {
    let Some(began) = rollout.automatic.reinstated.as_ref().and_then(|_| outage_began(rollout)) else {
        return Vec::new();
    };
    let (mut past, mut open) = (Vec::new(), Some(began));
    for event in &rollout.events {
        let Some(step) = event.step.and_then(|id| rollout.step(id)) else { continue };
        match event.kind {
            EventKind::Done { .. } if lets_in(rollout, step) => {
                past.extend(open.take().map(|began| (began, Some(event.time))));
            }
            EventKind::Assigned { kind: ActionKind::Drain | ActionKind::StopService, .. }
                if rollout.way_of(step.id) == Direction::Restore =>
            {
                open.get_or_insert(event.time);
            }
            _ => {}
        }
    }
    past.extend(open.filter(|_| !past.is_empty()).map(|began| (began, None)));
    past
}

/// Since when no member has served, and whether that is a rollback's own outage. None while one serves.
pub(super) fn users_out(rollout: &Rollout) -> Option<(LogTime, bool)> {
    if let Some((began, ended)) = repeated(rollout).pop() {
        return ended.is_none().then_some((began, true));
    }
    let plan = &rollout.plan;
    let lets_in = |step: &Step| rollout.is_done(step.id) && lets_in(rollout, step);
    let served = plan.steps.iter().chain(&plan.undo).any(lets_in);
    if !plan.strategy.stops_all_members() || plan.adopt.is_some() || rollout.way_steps().iter().any(lets_in) {
        return None;
    }
    if !served {
        return Some((outage_began(rollout)?, false));
    }
    let took_out = |step: &Step| match (step.action.kind(), rollout.phase(step.id)?) {
        (ActionKind::Drain | ActionKind::StopService, StepPhase::Done { began, .. }) => Some(*began),
        _ => None,
    };
    let restore = plan.restore.iter().filter(|_| rollout.way() == Direction::Restore);
    Some((restore.filter_map(took_out).min()?, true))
}

/// Adds the outage to `waits`, if a hold is spent or the forecast far exceeded. A halt that needs an operator says it already.
pub(super) fn add_overdue(rollout: &Rollout, facts: &Facts, waits: &mut Vec<Why>) {
    let Some((wall, (since, second))) = facts.wall.zip(users_out(rollout)) else { return };
    let (lasted, forecast) = (Millis(wall.0.saturating_sub(since.0)), plan::outage(&rollout.plan));
    let budget = rollout.plan.targets.balancers.values().filter_map(|spec| Some(spec.hold?.budget)).min();
    let (word, beyond) = match budget {
        _ if needs_operator(rollout) => return,
        Some(budget) if lasted > budget => {
            (Word::HoldSpent, format!("longer than the {budget} for which requests were to be held"))
        }
        _ if lasted > allowance(forecast) => {
            (Word::OutageOverdue, format!("against a forecast of {}", span(forecast.0)))
        }
        _ => return,
    };

    let forward = rollout.way() == Direction::Forward;
    let current =
        waits.iter().filter(|why| why.code != Word::Order.as_str()).min_by_key(|why| match why.owner {
            Owner::Person => 0,
            Owner::Agent(_) => 1,
            Owner::Rollout => 2,
        });
    let way = if forward { "upgrade" } else { "rollback" };
    let at =
        current.map(|why| format!(". The {way} is at {}: {}", why.subject, why.text)).unwrap_or_default();
    let limit = outage_limit(rollout).filter(|limit| forward && !second && lasted <= *limit);
    let limit = limit.map(|limit| format!(". An outage of {limit} counts as a failure")).unwrap_or_default();
    let text = format!("users have been out for {}, {beyond}{at}{limit}", span(lasted.0));

    // Cancelling a step of the rollback would only keep users out for longer.
    let helps = |advice: &Advice| forward || !matches!(advice.choice, Choice::Cancel { .. });
    let mut actions: Vec<Advice> = current.iter().flat_map(|why| why.actions.clone()).filter(helps).collect();
    actions.extend(remedy::rollback(rollout).filter(|back| !actions.contains(back)));
    if actions.is_empty() {
        actions.push(manual("find out on that step's host what it waits for"));
    }
    for running in waits.iter_mut().filter(|why| why.code == Word::UnderWay.as_str()) {
        running.remedy = sentence(if running.actions.is_empty() { &actions } else { &running.actions });
    }
    // The rollout goes on, so nobody is waited for.
    let wait = Wait { actions, ..Wait::for_rollout(word, text) };
    waits.push(Why::new(if second { "outage of the rollback" } else { "outage" }.to_owned(), since, wait));
}
