//! Law: every shared target has an executor; with one alone a person is warned.

use super::{Case, broken_whole};
use crate::fault::{Fault, FaultCode};
use std::collections::BTreeSet;

pub(super) fn law(case: &Case<'_>, faults: &mut Vec<Fault>) {
    let both = case.every_step();
    let targets: BTreeSet<_> = both.filter_map(|s| s.target.shared()).collect();
    for target in targets {
        let named: BTreeSet<_> =
            case.plan.policy.executors.iter().filter(|(t, _)| *t == target).flat_map(|(_, e)| e).collect();
        let is_local = matches!(&target, crate::step::SharedTarget::Balancer(name)
            if case.plan.targets.balancers.get(name).is_some_and(|spec| spec.kind.is_set_by_reload()));
        // The plan has a warning of its own for that agent.
        let is_sole = case.plan.policy.sole_agents().any(|(_, member)| named.contains(member));
        if named.is_empty() {
            faults.push(broken_whole(FaultCode::LawTwoExecutors, format!("no agent may manage {target}")));
        } else if named.len() < 2 && !is_local && !is_sole {
            faults.push(
                Fault::new(FaultCode::FewExecutors, format!("only one agent may manage {target}"))
                    .help("name a second executor in the cluster file"),
            );
        }
    }
}
