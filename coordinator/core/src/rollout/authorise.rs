//! Whether a submitted plan is one that the current cluster file and profile lead to.
//!
//! Anybody can write a plan file with a correct hash. So the plan is derived again and compared as a whole, and a field that is
//! added to plans is covered without being named here. The file contributes only what `lockkeeper plan` takes as arguments, and
//! the facts that it is bound to, which are compared with the hosts afterwards (`plan::check_fresh`).
//!
//! This runs before a command is proposed and is no part of `apply`: the planner may differ between releases.

use super::{
    Cause, Rejection, State,
    amend::as_planned,
    apply::check_config,
    clean_up, earlier, proven,
    state::{Config, GroupIdentity},
};
use crate::{
    fault::{Fault, FaultCode, Report},
    ids::Digest,
    plan::{self, Action, Observed, ObservedDatabase, ObservedMember, Plan, PlanInput, limits},
    profile::Profile,
};
use std::collections::BTreeSet;

const DIFFERENCES_SHOWN: usize = 5;

#[derive(Debug)]
pub enum PlanRefusal {
    /// It was made for another state of the log.
    Outdated(Rejection),
    /// The cluster would not make it.
    NotDerived(Report),
}

/// Refuses a plan that differs from the one that `state` and `profile` lead to.
///
/// Of `now` only two things are read: the trials, for a forecast that decides something, and the identities of the
/// databases, for an amendment.
pub fn authorise(state: &State, profile: &Profile, plan: &Plan, now: &Observed) -> Result<(), PlanRefusal> {
    let stale = |cause| Err(PlanRefusal::Outdated(Rejection::StalePlan(cause)));
    match &state.rollout {
        // Applying it again only attaches.
        Some(active) if active.plan.hash == plan.hash => return Ok(()),
        Some(active) if plan.parent.as_ref().is_some_and(|parent| *parent != active.plan.hash) => {
            return Err(PlanRefusal::Outdated(Rejection::RolloutActive(active.id)));
        }
        None if plan.parent.is_some() => {
            return Err(PlanRefusal::Outdated(Rejection::NotAmended(Cause::AmendedRolloutEnded)));
        }
        Some(_) | None => {}
    }
    let (Some(group), Some(config)) = (&state.group, &state.config) else {
        return stale(Cause::NoClusterFile);
    };
    if group.cluster != plan.bound.cluster_id {
        return stale(Cause::OtherCluster);
    }
    if state.history.iter().any(|past| past.plan.hash == plan.hash) {
        return stale(Cause::AlreadyApplied);
    }
    check_config(state, plan).map_err(PlanRefusal::Outdated)?;
    clean_up::check(state, plan).map_err(|why| PlanRefusal::Outdated(Rejection::StalePlan(why)))?;
    // The name of a backup follows from the plan's time, which nothing can confirm.
    let names = backups(plan);
    if state.history.iter().any(|past| !backups(&past.plan).is_disjoint(&names)) {
        return stale(Cause::Text("its backup would have the name of an earlier one".to_owned()));
    }
    let expected = expected(state, group, config, profile, plan, now).map_err(|report| {
        not_derived(plan, report.faults.iter().map(|fault| fault.message.clone()).collect())
    })?;
    if expected == *plan {
        return Ok(());
    }
    Err(not_derived(plan, plan::diff(&expected, plan).iter().map(ToString::to_string).collect()))
}

fn backups(plan: &Plan) -> BTreeSet<&str> {
    let names = plan.steps.iter().filter_map(|step| match &step.action {
        Action::Backup(backup) => Some(backup.set.as_str()),
        _ => None,
    });
    names.collect()
}

/// The plan that the cluster makes for the same request.
fn expected(
    state: &State,
    group: &GroupIdentity,
    config: &Config,
    profile: &Profile,
    plan: &Plan,
    now: &Observed,
) -> Result<Plan, Report> {
    if plan.is_clean_up() {
        return Ok(clean_up::make(
            state,
            group,
            config,
            profile,
            plan.observed,
            &clean_up::dropped_by(state, plan),
        )?
        .0);
    }
    let amended = state.rollout.as_ref().filter(|_| plan.parent.is_some());
    let request = amended.map_or(plan, |rollout| &rollout.plan);
    let mut facts = bound_facts(state, request);
    // Such a plan is only stricter, and 0.3.0 may have made it.
    facts.no_wait_for_timers = !plan.waits_for_jobs();
    facts.schema_must_change = !plan.steps.iter().any(plan::Step::schema_may_stay);
    if let Some(rollout) = amended {
        facts = as_planned(rollout, &Observed { databases: now.databases.clone(), ..facts });
    }
    let derive = |trials| {
        let input = PlanInput {
            cluster_id: &group.cluster,
            cluster: &config.spec,
            cluster_version: config.version,
            cluster_digest: &config.digest,
            profile,
            observed: &Observed { trials, ..facts.clone() },
            strategy: request.strategy,
            to: &request.to,
            parent: plan.parent.as_ref(),
            adopt: request.adopt.is_some(),
            timings: None,
            reboot: request.is_reboot(),
        };
        plan::plan(&input).map(|(plan, _)| plan)
    };
    let at_planning = || now.trials.ended_by(plan.observed).expected_by(request);
    let mut expected = derive(now.trials.clone())?;
    // A trial that has ended since does not void the plan by what it lets a new one expect.
    if expected.steps.iter().zip(&plan.steps).any(|(ours, theirs)| ours.action != theirs.action) {
        expected = derive(at_planning())?;
    }
    if plan.bound.rehearsed.is_some() && amended.is_none() {
        take_timings(&mut expected, plan);
        plan::auto::derive(&mut expected, &config.spec, Some(plan::auto::Timed::Rehearsal));
    } else if expected.policy.window.is_none() && !plan::auto::derives_limits(&expected, &config.spec) {
        // Without a window or derived limits a forecast decides nothing, and each trial changes it.
        expected.steps.iter_mut().zip(&plan.steps).for_each(|(ours, theirs)| ours.estimate = theirs.estimate);
    } else if (&expected.steps, &expected.policy, &expected.targets)
        != (&plan.steps, &plan.policy, &plan.targets)
    {
        expected = derive(at_planning())?;
    }
    // A later trial may have seen the release write other tables.
    if expected.policy.exempt_tables != plan.policy.exempt_tables {
        expected.policy.exempt_tables = derive(at_planning())?.policy.exempt_tables;
    }
    expected.bound.accounts.clone_from(&plan.bound.accounts);
    expected.hash = plan::hash(&expected);
    Ok(expected)
}

/// The facts that a plan is bound to, with what the log knows.
fn bound_facts(state: &State, plan: &Plan) -> Observed {
    let bound = &plan.bound;
    let members = state.nodes.iter().map(|(name, node)| {
        let member = bound.members.get(name);
        let seen = ObservedMember {
            incarnation: member.map_or(node.incarnation, |member| member.incarnation),
            version: member.map(|member| member.version.clone()),
            reachable: true,
            actions: node.actions.clone(),
            release: member.map(|member| Digest(member.release.clone())).filter(|tree| !tree.0.is_empty()),
        };
        (name.clone(), seen)
    });
    let databases = bound.databases.iter().map(|(name, database)| {
        (
            name.clone(),
            ObservedDatabase { identity: database.identity.clone(), schema: database.schema.clone() },
        )
    });
    Observed {
        at: plan.observed,
        members: members.collect(),
        databases: databases.collect(),
        balancers: bound.balancers(),
        can_hold: plan.holding_balancers(),
        excluded: bound.excluded.clone(),
        proven: proven(state),
        earlier: earlier(state),
        ..Observed::default()
    }
}

/// Times of a rehearsal are an argument of `lockkeeper plan`. They set forecasts and can only extend a step's hard limit.
fn take_timings(expected: &mut Plan, plan: &Plan) {
    expected.bound.rehearsed.clone_from(&plan.bound.rehearsed);
    for (ours, theirs) in expected.steps.iter_mut().zip(&plan.steps) {
        ours.estimate = theirs.estimate;
        if ours.deadline != theirs.deadline {
            ours.deadline = limits::measured(ours.deadline, theirs.estimate);
        }
    }
}

fn not_derived(plan: &Plan, mut differences: Vec<String>) -> PlanRefusal {
    let more = differences.len().saturating_sub(DIFFERENCES_SHOWN);
    differences.truncate(DIFFERENCES_SHOWN);
    differences.extend((more > 0).then(|| format!("and {more} more")));
    if differences.is_empty() {
        differences.push("its header or the order of its steps differs".to_owned());
    }
    let message = format!("plan {} does not match the current cluster file and profile", plan.hash.short());
    PlanRefusal::NotDerived(Report::one(
        Fault::new(FaultCode::PlanNotDerived, message)
            .found(differences.join("; "))
            .help("make the plan again; to change policy or commands, an admin applies another cluster file"),
    ))
}
