//! Members and witnesses: who they are, and what they do in a rollout.

use super::{MemberView, Sighting};
use crate::{
    ids::MemberName,
    plan::{Action, Step, Target},
    rollout::{Rollout, State, state::StepPhase},
    view::MemberRole,
};
use std::collections::BTreeMap;

/// Members and witnesses: those of the cluster file, then enrolled ones it does not name. `now` is the wall clock of who
/// shows it, unix ms.
pub(super) fn members(
    state: &State,
    now: u64,
    voters: &[MemberName],
    sightings: &BTreeMap<MemberName, Sighting>,
) -> Vec<MemberView> {
    let mut named: BTreeMap<&MemberName, (MemberRole, &str)> = BTreeMap::new();
    if let Some(config) = &state.config {
        for (name, spec) in &config.spec.members {
            named.insert(name, (MemberRole::Member, &spec.address));
        }
        for (name, spec) in &config.spec.witnesses {
            named.insert(name, (MemberRole::Witness, &spec.address));
        }
    }
    for (name, node) in &state.nodes {
        named.entry(name).or_insert((MemberRole::Member, &node.address));
    }
    named
        .into_iter()
        .map(|(name, (role, address))| {
            let node = state.nodes.get(name);
            let sight = sightings.get(name);
            MemberView {
                name: name.to_string(),
                role,
                voter: voters.contains(name),
                enrolled: node.is_some(),
                address: node.map_or(address, |n| &n.address).to_owned(),
                app_version: sight.and_then(|s| s.app_version.clone()),
                health: sight.and_then(|s| s.health.clone()),
                agent_version: node.map(|n| n.agent_version.clone()).unwrap_or_default(),
                phase: state.rollout.as_ref().map(|r| member_phase(r, name)).unwrap_or_default(),
                in_balancer: state.rollout.as_ref().and_then(|r| in_balancer(r, name)),
                isolated: sight.is_some_and(|s| s.isolated),
                isolation_proven: sight.is_some_and(|s| s.isolation_proven),
                last_seen: sight.and_then(|s| s.silent_ms),
                certificate_expires: state.trust.certificates.get(name).map(|c| c.expires.0),
                leaving: state.trust.leaving.contains(name),
                removed: node.is_none() && state.revoked.iter().any(|(revoked, _)| revoked == name),
                guard_open: state.guard_openings.get(name).filter(|o| o.counts(now.max(o.opened))).cloned(),
                excluded: state.excluded.get(name).cloned(),
                copies: sight.map(|s| s.copies.clone()).unwrap_or_default(),
            }
        })
        .collect()
}

/// What a member does in a rollout: the steps it has, else the last thing done to it.
fn member_phase(rollout: &Rollout, member: &MemberName) -> String {
    let mut last = String::new();
    for step in rollout.plan.every_step() {
        let Some(record) = rollout.record(step.id) else { continue };
        match &record.phase {
            StepPhase::Assigned { member: who, .. } if who == member => {
                return format!("{} {}", step.action.kind(), step.target);
            }
            StepPhase::Done { .. } if concerns(step, member) => last = step.stage.clone(),
            StepPhase::Assigned { .. }
            | StepPhase::Done { .. }
            | StepPhase::Pending
            | StepPhase::Failed { .. }
            | StepPhase::NotNeeded => {}
        }
    }
    last
}

fn concerns(step: &Step, member: &MemberName) -> bool {
    match &step.target {
        Target::Member(m) | Target::Balancer(_, m) => m == member,
        Target::Database(_) | Target::Maintenance(_) => false,
    }
}

/// Whether every drained server of the member gets users again; none if the rollout has not touched it.
fn in_balancer(rollout: &Rollout, member: &MemberName) -> Option<bool> {
    let changes = rollout
        .plan
        .steps
        .iter()
        .filter(|s| matches!(&s.action, Action::Drain(server) if server.member == *member));
    let keys: Vec<_> = changes
        .filter_map(|s| s.makes_change.as_ref())
        .filter_map(|k| rollout.temporary_changes.get(k))
        .collect();
    let back = !rollout.excluded.has(member) && keys.iter().all(|o| !o.state.is_open() && !o.was_out());
    (!keys.is_empty()).then_some(back)
}
