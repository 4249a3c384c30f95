//! The cluster file, and the start of a rollout.

use super::{At, amend, approvals::check_approvals};
use crate::{
    cluster::{ClusterSpec, Voters},
    identity::Right,
    ids::{Digest, RolloutId},
    plan::{Plan, Step},
    rollout::{
        Cause, EventKind,
        automatic::{Automatic, RECOVERY_FEATURE},
        clean_up,
        excluded::Excluded,
        rejection::Rejection,
        state::{Config, Course, Incidents, Rollout, State, StepPhase, StepRecord},
    },
};
use std::{collections::BTreeMap, sync::Arc};

pub(super) fn set_cluster(
    state: &mut State,
    at: &At<'_>,
    text: &str,
    profile: &str,
    spec: &ClusterSpec,
) -> Result<(), Rejection> {
    at.actor(Right::Administer)?;
    let digest = Digest::of(text.as_bytes());
    if let (Some(rollout), Some(config)) = (&state.rollout, &state.config)
        && !config.spec.has_the_same_parts(spec)
    {
        return Err(Rejection::DuringRollout(rollout.id));
    }
    if state.config.as_ref().is_some_and(|c| c.digest == digest && c.profile == profile) {
        return Ok(());
    }
    // A list in the file is the whole truth about votes; `auto` leaves those a person added.
    if matches!(spec.voters, Voters::List(_)) {
        state.trust.votes.clear();
    }
    state.excluded.retain(|member, _| spec.members.contains_key(member));
    let version = state.config.as_ref().map_or(1, |c| c.version + 1);
    state.config = Some(Arc::new(Config {
        version,
        digest,
        text: text.to_owned(),
        profile: profile.to_owned(),
        spec: spec.clone(),
        at: at.time,
    }));
    Ok(())
}

pub(super) fn start(
    state: &mut State,
    at: &At<'_>,
    plan: &Plan,
    skipped: &std::collections::BTreeSet<String>,
    start_at: Option<crate::time::LogTime>,
) -> Result<RolloutId, Rejection> {
    let actor = at.actor(Right::Operate)?;
    let waived = Vec::from_iter(skipped.iter().map(String::as_str)).join(", ");
    if waived.len() > crate::rollout::limits::TEXT_MAX {
        return Err(Rejection::Limit(Cause::SkippedBytes { max: crate::rollout::limits::TEXT_MAX }));
    }
    if let Some(running) = &state.rollout {
        // The same plan applied twice attaches.
        if running.plan.hash == plan.hash {
            return Ok(running.id);
        }
        if plan.parent.as_ref() != Some(&running.plan.hash) {
            return Err(Rejection::RolloutActive(running.id));
        }
        return amend::amend(state, at, plan);
    }
    if plan.parent.is_some() {
        return Err(Rejection::NotAmended(Cause::AmendedRolloutEnded));
    }
    let group = state.group.as_ref().ok_or(Rejection::NotInitialised(Cause::NotInitialised))?;
    check_plan(plan)?;
    check_bound(state, plan)?;
    clean_up::check(state, plan).map_err(Rejection::StalePlan)?;
    let approvals = check_approvals(state, &plan.hash, &plan.policy, actor)?;
    let fresh = |step: &Step| StepRecord {
        attempt: crate::ids::Attempt(0),
        phase: if step.ends_stay { StepPhase::NotNeeded } else { StepPhase::Pending },
    };
    let steps = plan.every_step().map(|s| (s.id, fresh(s))).collect();
    let id = RolloutId(at.index.0);
    let mut rollout = Rollout {
        id,
        generation: group.generation,
        plan: Arc::new(plan.clone()),
        amended: Vec::new(),
        by: actor.clone(),
        approvals,
        rollback: None,
        automatic: Automatic { recovers: state.floor() >= RECOVERY_FEATURE, ..Automatic::default() },
        start_at,
        skipped: skipped.clone(),
        cancelled: BTreeMap::new(),
        started: at.time,
        trace: at.trace.to_owned(),
        course: Course::Forward { no_return: None, pause: None },
        stop: None,
        steps,
        executors: BTreeMap::new(),
        successors: BTreeMap::new(),
        grants: BTreeMap::new(),
        excluded: Excluded::of(&state.excluded, &state.guard_openings),
        temporary_changes: BTreeMap::new(),
        outputs: BTreeMap::new(),
        failures: 0,
        events: Vec::new(),
        incidents: Incidents::default(),
        databases: BTreeMap::new(),
        trials: if at.observes { state.trials.of_plan(plan, at.time) } else { BTreeMap::new() },
    };
    let (from, to) = (plan.from.clone(), plan.to.clone());
    rollout.note(at, None, EventKind::Started { by: actor.name.clone(), from, to });
    if !waived.is_empty() {
        rollout.note(at, None, EventKind::FindingsSkipped { by: actor.name.clone(), findings: waived });
    }
    state.approvals.remove(&plan.hash);
    state.submission = None;
    state.rollout = Some(rollout);
    Ok(id)
}

/// What every later rule relies on: the hash is right, ids are dense, and edges point to earlier steps.
pub(super) fn check_plan(plan: &Plan) -> Result<(), Rejection> {
    if crate::plan::hash(plan) != plan.hash {
        return Err(Rejection::BadPlan(Cause::WrongHash));
    }
    let (forward, back) = (plan.steps.len(), plan.steps.len() + plan.undo.len());
    for (at, step) in plan.every_step().enumerate() {
        let here = usize::try_from(step.id.0).ok();
        if here != Some(at + 1) {
            return Err(Rejection::BadPlan(Cause::StepMisplaced { step: step.id, place: at + 1 }));
        }
        // A step waits for earlier ones of its own way only.
        let first = if at < forward {
            1
        } else if at < back {
            forward + 1
        } else {
            back + 1
        };
        let good = |after: &crate::ids::StepId| {
            let n = usize::try_from(after.0).unwrap_or(usize::MAX);
            n >= first && n <= at
        };
        if let Some(bad) = step.after.iter().chain(&step.after_all).find(|after| !good(after)) {
            return Err(Rejection::BadPlan(Cause::StepOutOfOrder { step: step.id, after: *bad }));
        }
    }
    Ok(())
}

pub(super) fn check_bound(state: &State, plan: &Plan) -> Result<(), Rejection> {
    let stale = |cause| Err(Rejection::StalePlan(cause));
    let bound = &plan.bound;
    if state.group.as_ref().map(|g| &g.cluster) != Some(&bound.cluster_id) {
        return stale(Cause::OtherCluster);
    }
    if state.history.iter().any(|r| r.plan.hash == plan.hash || r.amended.contains(&plan.hash)) {
        return stale(Cause::AlreadyApplied);
    }
    check_config(state, plan)?;
    if !bound.excluded.iter().eq(state.excluded.keys()) {
        let (then, now) =
            (bound.excluded.iter().cloned().collect(), state.excluded.keys().cloned().collect());
        return stale(Cause::ExclusionsChanged { then, now });
    }
    for (member, facts) in &bound.members {
        match state.nodes.get(member) {
            None => return stale(Cause::NotEnrolled { member: member.clone() }),
            Some(node) if node.incarnation != facts.incarnation => {
                return stale(Cause::Rejoined { member: member.clone(), incarnation: node.incarnation });
            }
            Some(_) => {}
        }
    }
    Ok(())
}

/// It must rest on the current cluster file.
pub(in crate::rollout) fn check_config(state: &State, plan: &Plan) -> Result<(), Rejection> {
    let stale = |cause| Err(Rejection::StalePlan(cause));
    let bound = &plan.bound;
    let Some(config) = &state.config else { return stale(Cause::NoClusterFile) };
    if config.version != bound.cluster_version || config.digest.0 != bound.cluster_digest {
        return stale(Cause::ClusterFileChanged { now: config.version, then: bound.cluster_version });
    }
    Ok(())
}
