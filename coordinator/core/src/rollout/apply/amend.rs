//! Goes on by an amended plan, see [`crate::rollout::amend`].

use super::{
    At, active,
    approvals::check_approvals,
    control::{failed_steps, go_on, make_ready},
    plans::{check_config, check_plan},
};
use crate::{
    identity::Right,
    ids::{Attempt, DatabaseName, RolloutId},
    plan::Plan,
    rollout::{
        Cause, EventKind,
        amend::amendment,
        limits,
        rejection::Rejection,
        state::{State, StepPhase, StepRecord},
    },
};
use std::sync::Arc;

/// Failed steps are tried again by the new text. Temporary changes, migration attempts and finished steps stay.
pub(super) fn amend(state: &mut State, at: &At<'_>, plan: &Plan) -> Result<RolloutId, Rejection> {
    let by = at.actor(Right::Operate)?;
    check_plan(plan)?;
    check_config(state, plan)?;
    let approvals = check_approvals(state, &plan.hash, &plan.policy, by)?;
    let floor = state.floor();
    let rollout = active(state)?;
    let again = amendment(rollout, plan, floor)?;
    if rollout.amended.len() >= limits::AMENDMENTS_MAX {
        return Err(Rejection::Limit(Cause::Amendments { max: limits::AMENDMENTS_MAX }));
    }
    for id in failed_steps(rollout).collect::<Vec<_>>() {
        make_ready(rollout, at, id);
    }
    for id in &again {
        if let Some(record) = rollout.steps.get_mut(id) {
            record.phase = StepPhase::Pending;
        }
    }
    // A backup that was restored between two migration attempts stays there.
    let restored: Vec<(DatabaseName, Vec<StepPhase>)> = rollout
        .grants
        .iter()
        .filter(|(_, grant)| grant.restore_first)
        .map(|(database, _)| {
            let steps = rollout.plan.set_back(database).filter_map(|step| rollout.record(step.id));
            (database.clone(), steps.map(|record| record.phase.clone()).collect())
        })
        .collect();
    // The rollbacks are new ones, unless one has begun. Their attempts are counted on: an agent remembers each by its number.
    let count = plan.every_step().count();
    rollout.steps.retain(|id, _| usize::try_from(id.0).is_ok_and(|number| number <= count));
    let goes_forward = rollout.way() == crate::plan::Direction::Forward;
    for step in plan.undo.iter().chain(&plan.restore).filter(|_| goes_forward) {
        let spared = rollout.is_spared(step) || step.ends_stay;
        let record = rollout
            .steps
            .entry(step.id)
            .or_insert(StepRecord { attempt: Attempt(0), phase: StepPhase::Pending });
        record.phase = if spared { StepPhase::NotNeeded } else { StepPhase::Pending };
    }
    for (database, phases) in restored {
        for (step, phase) in plan.set_back(&database).zip(phases) {
            if let Some(record) = rollout.steps.get_mut(&step.id) {
                record.phase = phase;
            }
        }
    }
    let old = std::mem::replace(&mut rollout.plan, Arc::new(plan.clone()));
    let candidates = &rollout.plan.policy.executors;
    rollout
        .executors
        .retain(|target, member| candidates.iter().any(|(of, who)| of == target && who.contains(member)));
    let (by, repeated) = (by.name.clone(), Vec::from_iter(again));
    rollout.note(
        at,
        None,
        EventKind::Amended { by, old: old.hash.clone(), new: plan.hash.clone(), repeated },
    );
    rollout.amended.push(old.hash.clone());
    rollout.approvals.extend(approvals);
    go_on(rollout);
    let id = rollout.id;
    state.approvals.remove(&plan.hash);
    state.submission = None;
    Ok(id)
}
