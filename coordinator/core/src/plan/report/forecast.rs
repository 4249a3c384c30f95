//! How long a plan will take, from the estimates of its steps.

use super::Forecast;
use crate::{
    ids::{MemberName, StepId},
    plan::{Action, ActionKind, Phase, Plan, Step, Target},
    time::Millis,
};
use std::collections::{BTreeMap, BTreeSet};

/// What an application that has just become ready takes to answer its health check.
const FIRST_RESPONSE: Millis = Millis(500);

/// Longest paths over the steps' estimates. The first member of the serial run waits for nobody; all others follow
/// one after another.
pub(super) fn forecast(plan: &Plan) -> Forecast {
    forecast_after(plan, plan.last_ahead(), spared_start(split(plan).0) + spared_settling(plan))
}

/// What a maintenance window must have left: from the first drain to the first admission, also if a first start does not stay.
pub(crate) fn until_served(plan: &Plan) -> Millis {
    forecast_after(plan, None, 0).outage
}

fn forecast_after(plan: &Plan, served_until: Option<StepId>, spared: u64) -> Forecast {
    if !plan.strategy.stops_all_members() {
        return Forecast { outage: Millis(0), total: longest(plan.steps.iter()) };
    }
    let (steps, ending_stay) = split(plan);
    let ends = ends(steps.iter(), |step| plan.runs_beside(step));
    let end = |step: &Step| ends.get(&step.id).copied().unwrap_or(0);

    let begin_of_outage = steps
        .iter()
        .filter(|s| s.phase != Phase::Before && Some(s.id) > served_until)
        .map(|s| end(s).saturating_sub(s.estimate.0))
        .min()
        .unwrap_or(0);
    let mut last: BTreeMap<&MemberName, u64> = BTreeMap::new();
    for step in steps {
        if let Some(member) = member_of(step) {
            let known = last.entry(member).or_insert(0);
            *known = (*known).max(end(step));
        }
    }
    let runs = serial_runs(plan);
    let may_be_first: Option<BTreeSet<&MemberName>> =
        plan.policy.upgraders.values().next().map(|upgraders| upgraders.iter().collect());
    let first = plan
        .bound
        .members
        .keys()
        .filter(|m| may_be_first.as_ref().is_none_or(|may| may.contains(m)))
        .filter_map(|m| last.get(m))
        .copied()
        .min()
        .unwrap_or(0);
    // Somebody of the run is the first, unless those that are first never pass through it.
    let ahead = if plan.bound.members.keys().all(|m| runs.contains_key(m)) {
        runs.values().copied().max().unwrap_or(0)
    } else {
        0
    };
    let others: u64 = runs.values().copied().sum::<u64>().saturating_sub(ahead);
    let others = if others_together(plan) { others.min(ahead) } else { others };
    let first = first.saturating_sub(spared);
    let admitted = if users_wait(plan) { first.saturating_add(others) } else { first };
    Forecast {
        outage: Millis(admitted.saturating_sub(begin_of_outage)),
        total: Millis(first.saturating_add(others).saturating_add(longest(ending_stay.iter()).0)),
    }
}

/// The way forward, and behind it the steps that end the stay of a first start.
pub(super) fn split(plan: &Plan) -> (&[Step], &[Step]) {
    plan.steps.split_at(plan.steps.iter().take_while(|step| !step.ends_stay).count())
}

/// Whether the members behind the first pass the serial run at the same time.
pub(super) fn others_together(plan: &Plan) -> bool {
    plan.steps.iter().filter_map(|step| step.serial.as_ref()).any(|serial| serial.together)
}

/// Whether nobody is admitted before all members have passed their health checks.
pub(super) fn users_wait(plan: &Plan) -> bool {
    plan.strategy.stops_all_members()
        && plan.steps.iter().any(|s| s.action.kind() == ActionKind::Admit && s.after_all.is_some())
}

/// For how long no member serves.
pub fn outage(plan: &Plan) -> Millis {
    forecast(plan).outage
}

/// How long some steps of one way take, in their order: side by side where they may be, members of a serial run one
/// after another.
pub(crate) fn longest<'a>(steps: impl Iterator<Item = &'a Step> + Clone) -> Millis {
    let ends = ends(steps.clone(), |_| None);
    let beside = steps.clone().filter(|s| s.serial.is_none()).filter_map(|s| ends.get(&s.id)).max();
    let passes: u64 = steps.filter(|s| s.serial.is_some()).map(|s| s.estimate.0).sum();
    Millis(beside.copied().unwrap_or(0).saturating_add(passes))
}

/// When each step ends, if nothing but its order keeps it waiting. One that runs `beside` another counts as ended when both have.
fn ends<'a>(
    steps: impl Iterator<Item = &'a Step>,
    beside: impl Fn(&Step) -> Option<&'a Step>,
) -> BTreeMap<StepId, u64> {
    let mut ends: BTreeMap<StepId, u64> = BTreeMap::new();
    // When everything up to a step has ended; edges lead to earlier steps only.
    let mut all_end: BTreeMap<StepId, u64> = BTreeMap::new();
    let mut latest = 0;
    for step in steps {
        let barrier = step.after_all.and_then(|id| all_end.range(..=id).next_back()).map(|(_, end)| end);
        let first = step.after_any.iter().filter_map(|a| ends.get(a)).min();
        let before = step.after.iter().filter_map(|a| ends.get(a)).chain(barrier).chain(first);
        let begin = before.max().copied().unwrap_or(0);
        let early =
            beside(step).and_then(|other| Some(ends.get(&other.id)?.saturating_sub(other.estimate.0)));
        let end = early.unwrap_or(begin).saturating_add(step.estimate.0).max(begin);
        ends.insert(step.id, end);
        latest = end.max(latest);
        all_end.insert(step.id, latest);
    }
    ends
}

/// How long each member is inside the serial run.
fn serial_runs(plan: &Plan) -> BTreeMap<&MemberName, u64> {
    let mut runs = BTreeMap::new();
    for step in &plan.steps {
        if let Some(serial) = &step.serial {
            *runs.entry(&serial.member).or_insert(0) += step.estimate.0;
        }
    }
    runs
}

pub(super) fn member_of(step: &Step) -> Option<&MemberName> {
    match &step.target {
        Target::Member(member) | Target::Balancer(_, member) => Some(member),
        Target::Database(_) | Target::Maintenance(_) => None,
    }
}

/// What the first member saves where its first start stays in service: it runs already, so its health check only has to settle.
fn spared_start(steps: &[Step]) -> u64 {
    if !steps.iter().any(|step| step.begins_stay().is_some()) {
        return 0;
    }
    let spared = |(start, check): (&Step, &Step)| match (&start.action, &check.action) {
        (Action::StartService(_), Action::Prove(prove)) => {
            Some((start.estimate.0 + check.estimate.0).saturating_sub(prove.settle.0 + FIRST_RESPONSE.0))
        }
        _ => None,
    };
    steps.iter().zip(steps.iter().skip(1)).filter_map(spared).min().unwrap_or(0)
}

/// What users save where the first member settles while it serves them.
fn spared_settling(plan: &Plan) -> u64 {
    let spared = |check: &Step| Some(plan.settle_in_service(check)?.min(check.estimate).0);
    plan.steps.iter().find_map(spared).unwrap_or(0)
}
