//! Law: every member goes the whole way, and the same one as all others: staged, drained and admitted at every
//! balancer it is behind, stopped, switched, started, checked.

use super::{Case, broken_whole};
use crate::{
    fault::{Fault, FaultCode},
    ids::MemberName,
    plan::{ActionKind, Step, Target},
};
use std::collections::BTreeMap;

/// What a member goes through on its own host.
pub(super) const WAY: [ActionKind; 5] = [
    ActionKind::StageRelease,
    ActionKind::StopService,
    ActionKind::SwitchRelease,
    ActionKind::StartService,
    ActionKind::Prove,
];

pub(super) fn law(case: &Case<'_>, faults: &mut Vec<Fault>) {
    excluded(case, faults);
    let mut fault = |text: String| faults.push(broken_whole(FaultCode::LawNobodyForgotten, text));
    let forward = counts(case.forward.steps());
    let back = counts(case.undo.steps());
    let restored = counts(case.restore.steps());
    for member in case.plan.bound.members.keys() {
        for kind in WAY {
            let count = forward.get(&(member, kind)).copied().unwrap_or(0);
            let needed =
                usize::from(case.forward.of(kind).next().is_some() || kind == ActionKind::StopService);
            if count < needed {
                fault(format!("the step {kind} is missing for {member}"));
            }
        }
        for (balancer, spec) in &case.plan.targets.balancers {
            let has = |kind: ActionKind| {
                case.forward
                    .on_balancer(kind, member)
                    .any(|s| matches!(&s.target, Target::Balancer(b, _) if b == balancer))
            };
            for kind in [ActionKind::Drain, ActionKind::Admit] {
                if spec.servers.contains_key(member) && !has(kind) {
                    fault(format!("the step {kind} at {balancer} is missing for {member}"));
                }
            }
        }
    }
    // Twins: whoever does less than another on its own host was forgotten somewhere.
    for (counts, way) in [(&forward, "upgrade"), (&back, "rollback"), (&restored, "restore")] {
        let mut most: BTreeMap<ActionKind, usize> = BTreeMap::new();
        for ((_, kind), count) in counts {
            let known = most.entry(*kind).or_insert(0);
            *known = (*known).max(*count);
        }
        for member in case.plan.bound.members.keys() {
            for (kind, most) in &most {
                // Some may be asked, or run, what the others are not: a health check that is missing on the way in has its
                // own law.
                let alike = !matches!(kind, ActionKind::Prove | ActionKind::Run | ActionKind::WaitForJobs);
                if alike && counts.get(&(member, *kind)).copied().unwrap_or(0) < *most {
                    fault(format!("{member} has fewer {kind} steps in the {way} than other members"));
                }
            }
        }
    }
    for step in case.every_step() {
        if let Target::Member(member) | Target::Balancer(_, member) = &step.target
            && !case.plan.bound.members.contains_key(member)
        {
            fault(format!("step {} targets {member}, which is not a member of this plan", step.id));
        }
    }
}

/// Whoever is left out by name is left out altogether: no member of the plan, in no balancer of it, chosen for nothing.
pub(super) fn excluded(case: &Case<'_>, faults: &mut Vec<Fault>) {
    let plan = case.plan;
    for member in &plan.bound.excluded {
        let served = plan.targets.balancers.values().any(|spec| spec.servers.contains_key(member));
        let mut chosen =
            plan.policy.upgraders.values().chain(plan.policy.executors.iter().map(|(_, who)| who));
        if plan.bound.members.contains_key(member) || served || chosen.any(|who| who.contains(member)) {
            let text = format!("{member} is excluded, but the plan needs it");
            faults.push(broken_whole(FaultCode::LawNobodyForgotten, text));
        }
    }
}

/// Steps on members' own hosts.
fn counts<'p>(steps: impl Iterator<Item = &'p Step>) -> BTreeMap<(&'p MemberName, ActionKind), usize> {
    let mut counts = BTreeMap::new();
    for step in steps {
        // Not every member has every setting; that each comes back is a law of its own.
        let twin = !step.action.kind().is_about_setting();
        if let Target::Member(member) = &step.target
            && twin
        {
            *counts.entry((member, step.action.kind())).or_insert(0) += 1;
        }
    }
    counts
}
