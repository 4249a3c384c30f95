//! What agents last observed of their applications, as findings.

use super::{Finding, FindingVerdict};
use crate::{
    fault::Fault,
    ids::MemberName,
    observe::HealthState,
    plan::{Action, Plan},
    rollout::{
        State, Word,
        responses::{remedy, risen_since},
    },
    time::LogTime,
    view::{
        Sighting,
        service::{reported, usage},
    },
};
use std::collections::BTreeMap;

/// Members that should serve and do not. Nobody serving stands in the way.
pub(super) fn failing(sightings: &BTreeMap<MemberName, Sighting>) -> Vec<Finding> {
    let all: Vec<_> =
        sightings.iter().filter_map(|(member, seen)| Some((member, seen.health.as_ref()?))).collect();
    let nobody_serves = all.iter().all(|(_, health)| health.fails_users());
    let verdict = if nobody_serves { FindingVerdict::Blocked } else { FindingVerdict::Warning };
    let failing = all.into_iter().filter(|(_, health)| health.state.is_failure()).map(|(member, health)| {
        let text =
            format!("its application failed the health check {} s ago: {}", health.age.0 / 1000, health.text);
        let remedy =
            "read the application's log and start it; after a bad upgrade: lockkeeper rollback --reason TEXT";
        Finding::new(member.as_str(), verdict, Word::MemberFailed, text, remedy)
    });
    failing.collect()
}

/// A clear rise of server errors since the last upgrade or rollback.
pub(super) fn errors(
    state: &State,
    sightings: &BTreeMap<MemberName, Sighting>,
    now: LogTime,
) -> Option<Finding> {
    let (rollout, analysis) = risen_since(state, &reported(sightings), &usage(sightings), now)?;
    Some(Finding::new(
        format!("rollout {}", rollout.id),
        FindingVerdict::Warning,
        analysis.word(),
        analysis.text(),
        remedy(rollout),
    ))
}

/// Whether a health check of the plan would notice the old release.
pub(super) fn expects_version(plan: &Plan) -> bool {
    let tells = |action: &Action| matches!(action, Action::Prove(check) if check.probes.iter().any(|p| p.expects(plan.to.as_str())));
    plan.from == plan.to || plan.steps.iter().any(|step| tells(&step.action))
}

/// A warning about members of which neither the process nor a health check of `plan` tells which release runs.
pub fn release_unknown(sightings: &BTreeMap<MemberName, Sighting>, plan: Option<&Plan>) -> Option<Fault> {
    let unknown = sightings.iter().filter(|(_, seen)| {
        seen.health
            .as_ref()
            .is_some_and(|health| health.state == HealthState::Healthy && health.running.is_none())
    });
    let names: Vec<&str> = unknown.map(|(member, _)| member.as_str()).collect();
    (!names.is_empty() && !plan.is_some_and(expects_version)).then(|| Fault::release_unknown(&names))
}
