//! Amended plans: a rollout that stands still goes on by a corrected text of its plan.
//!
//! The way stays the same, step for step, and so do its numbers, its temporary changes and who holds what; what a step does
//! may read differently: another URL, command or limit. What is done stays done. Only on a member that takes no traffic
//! yet, a start or a health check that reads differently is made again, and with it everything that was started or checked
//! there afterwards.

use super::{
    Cause,
    apply::{failed_steps, may_retry},
    excluded::about,
    rejection::Rejection,
    state::{GrantState, Rollout, StepPhase},
};
use crate::{
    ids::{Digest, MemberName, StepId},
    plan::{
        Action, ActionKind, Direction, Observed, ObservedDatabase, Plan, Step,
        action::{BalancerServer, StageRelease},
        lockout::LockoutGaps,
    },
};
use std::collections::BTreeSet;

/// The feature from which on a plan can be amended between two migration attempts, whether the backup
/// is back or not.
const AMENDS_RESTORED: u32 = 3;

/// What the rollout's plan rested on, with what is known now of who can act: an amended plan is made from that, so that
/// its steps are the same.
pub fn as_planned(rollout: &Rollout, now: &Observed) -> Observed {
    let bound = &rollout.plan.bound;
    let members = now.members.iter().map(|(name, seen)| {
        let mut seen = seen.clone();
        if let Some(then) = bound.members.get(name) {
            seen.version = Some(then.version.clone());
            seen.release = (!then.release.is_empty()).then(|| Digest(then.release.clone()));
            if rollout.excluded.has(name) {
                // Its steps are not taken any more, and stand in the plan all the same.
                (seen.reachable, seen.incarnation) = (true, then.incarnation);
            }
        }
        (name.clone(), seen)
    });
    let databases = bound.databases.iter().map(|(name, then)| {
        // Its schema has moved on since, but a corrected address must not lead to another database. One whose set was put back
        // has another identity by that alone.
        let restores = |step: &&Step| step.action.kind() == ActionKind::RestoreDatabase;
        let restored = rollout.plan.set_back(name).filter(restores).any(|step| rollout.is_tried(step.id));
        let seen = now.databases.get(name).filter(|_| !restored);
        let identity = seen.map_or(&then.identity, |seen| &seen.identity).clone();
        (name.clone(), ObservedDatabase { identity, schema: then.schema.clone() })
    });
    Observed {
        at: rollout.plan.observed,
        members: members.collect(),
        databases: databases.collect(),
        balancers: bound.balancers(),
        can_hold: rollout.plan.holding_balancers(),
        excluded: bound.excluded.clone(),
        // The first plan was held against it.
        proven: None,
        earlier: now.earlier.clone(),
        trials: now.trials.clone().expected_by(&rollout.plan),
        lockout_gaps: LockoutGaps::of(&rollout.plan),
        schema_must_change: now.schema_must_change
            || rollout.plan.steps.iter().any(|step| {
                step.action.kind() == ActionKind::UpgradeDatabase
                    && rollout.is_done(step.id)
                    && !step.schema_may_stay()
            }),
        no_wait_for_timers: !rollout.plan.waits_for_jobs(),
        nothing_ahead: !rollout.plan.steps.iter().any(|step| step.action.is_copy_ahead()),
    }
}

/// Whether the rollout may go on by `plan`; answers the steps that are done and are made again.
///
/// `floor` is [`State::floor`](super::State::floor): older agents amend nothing between two
/// migration attempts.
pub fn amendment(rollout: &Rollout, plan: &Plan, floor: u32) -> Result<BTreeSet<StepId>, Rejection> {
    let no = |cause| Err(Rejection::NotAmended(cause));
    let way = rollout.way();
    if way != Direction::Forward && floor < super::automatic::UNATTENDED_FEATURE {
        return no(Cause::AmendsRollback);
    }
    if way != Direction::Forward && rollout.goes_on() {
        return no(Cause::RollbackNotHalted);
    }
    if rollout.goes_on() {
        return no(Cause::NotPaused { status: rollout.status().word().to_owned() });
    }
    if let Some((id, _)) = rollout.steps.iter().find(|(_, r)| matches!(r.phase, StepPhase::Assigned { .. })) {
        return no(Cause::StepRunning { step: *id });
    }
    for (database, grant) in &rollout.grants {
        if grant.state != GrantState::Closed {
            return no(Cause::NotLockedOutOf { member: grant.member.clone(), database: database.clone() });
        }
        if grant.restore_first && floor < AMENDS_RESTORED {
            return no(Cause::RestoringWithOldAgents { database: database.clone() });
        }
    }
    same_course(&rollout.plan, plan).map_err(Rejection::NotAmended)?;
    if way != Direction::Forward {
        same_steps(&rollout.plan.undo, &plan.undo).map_err(Rejection::NotAmended)?;
        same_steps(&rollout.plan.restore, &plan.restore).map_err(Rejection::NotAmended)?;
    }
    let back = rollout.way_steps().iter().zip(plan.way(way)).filter(|_| way != Direction::Forward);
    for (was, is) in rollout.plan.steps.iter().zip(&plan.steps).chain(back) {
        if rollout.is_done(was.id) && !still_stands(&was.action, &is.action) {
            return no(Cause::DoneStepChanged {
                step: was.id,
                kind: was.action.kind(),
                target: was.target.clone(),
            });
        }
    }
    for failed in failed_steps(rollout) {
        may_retry(rollout, failed)?;
    }
    Ok(rollout.plan.bound.members.keys().flat_map(|member| again(rollout, plan, member)).collect())
}

/// The same way from the same facts; else what differs.
fn same_course(was: &Plan, is: &Plan) -> Result<(), Cause> {
    if (&was.from, &was.to, was.strategy, &was.hops, &was.adopt)
        != (&is.from, &is.to, is.strategy, &is.hops, &is.adopt)
    {
        return Err(Cause::OtherRoute { from: is.from.clone(), to: is.to.clone() });
    }
    let (a, b) = (&was.bound, &is.bound);
    if let Some(name) = a.members.keys().find(|name| a.members.get(*name) != b.members.get(*name)) {
        return Err(Cause::MemberChanged { member: name.clone() });
    }
    if let Some(name) = a.databases.keys().find(|name| a.databases.get(*name) != b.databases.get(*name)) {
        return Err(Cause::DatabaseChanged { database: name.clone() });
    }
    if (&a.cluster_id, &a.profile, &a.out, &a.excluded, a.members.len(), a.databases.len())
        != (&b.cluster_id, &b.profile, &b.out, &b.excluded, b.members.len(), b.databases.len())
    {
        return Err(Cause::OtherSubject);
    }
    same_steps(&was.steps, &is.steps)
}

fn same_steps(was: &[Step], is: &[Step]) -> Result<(), Cause> {
    if was.len() != is.len() {
        return Err(Cause::StepCountChanged { now: is.len(), then: was.len() });
    }
    let name = |step: &Step| format!("{} {}", step.action.kind(), step.target);
    match was.iter().zip(is).find(|(was, is)| !same_place(was, is)) {
        None => Ok(()),
        Some((was, is)) => Err(Cause::StepChanged { step: was.id, then: name(was), now: name(is) }),
    }
}

/// Whether two steps differ only in what they do in detail, in limits and in words.
fn same_place(was: &Step, is: &Step) -> bool {
    let is = is.clone();
    let read_as = Step {
        action: is.action.clone(),
        phase: is.phase,
        deadline: is.deadline,
        estimate: is.estimate,
        facts: is.facts.clone(),
        undo: is.undo.clone(),
        about: is.about.clone(),
        ..was.clone()
    };
    // Whether a half-done upgrade can be gone on with is no wording: a modified database is not talked into
    // order.
    let resumes = |step: &Step| matches!(&step.action, Action::UpgradeDatabase(upgrade) if upgrade.resumes);
    was.action.kind() == is.action.kind() && resumes(was) == resumes(&is) && read_as == is
}

/// Whether what was done by one text of a step is also what the other one is for.
fn still_stands(was: &Action, is: &Action) -> bool {
    match (was, is) {
        // Where it was copied from, and how long it was waited for, matters no more.
        (Action::StageRelease(a), Action::StageRelease(b)) => {
            StageRelease { source: b.source.clone(), ..a.clone() } == *b
        }
        (Action::Drain(a), Action::Drain(b)) | (Action::Admit(a), Action::Admit(b)) => {
            BalancerServer { wait: b.wait, ..a.clone() } == *b
        }
        (
            Action::WaitForJobs(_)
            | Action::StopService(_)
            | Action::StartService(_)
            | Action::Prove(_)
            | Action::Run(_)
            | Action::UpgradeDatabase(_),
            _,
        ) => true,
        // The step in the outage copies whatever is missing.
        (was, is) if was.is_copy_ahead() => is.is_copy_ahead(),
        (was, is) => was == is,
    }
}

/// What is made again on one member: a start or health check that reads differently and all that follow it, unless
/// users are served there already.
fn again<'a>(
    rollout: &'a Rollout,
    plan: &'a Plan,
    member: &'a MemberName,
) -> impl Iterator<Item = StepId> + 'a {
    let steps = rollout
        .way_steps()
        .iter()
        .zip(plan.way(rollout.way()))
        .filter(move |(step, _)| about(step) == Some(member));
    let admitted = |step: &Step| step.action.kind() == ActionKind::Admit && rollout.is_done(step.id);
    let serves = steps.clone().any(|(step, _)| admitted(step))
        || steps.clone().all(|(step, _)| rollout.is_settled(step.id));
    let repeats = |step: &Step| {
        matches!(step.action.kind(), ActionKind::StartService | ActionKind::Prove | ActionKind::Run)
    };
    steps
        .filter(move |(step, _)| !serves && repeats(step) && rollout.is_done(step.id))
        .skip_while(|(was, is)| was.action == is.action)
        .map(|(step, _)| step.id)
}
