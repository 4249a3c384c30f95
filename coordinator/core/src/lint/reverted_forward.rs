//! Law: the way forward later reverts whatever it changes, and nothing else.

use super::{Case, broken};
use crate::{
    fault::{Fault, FaultCode},
    plan::{ActionKind, ChangeKey, Step},
};
use std::collections::BTreeMap;

pub(super) fn law(case: &Case<'_>, faults: &mut Vec<Fault>) {
    let graph = &case.forward;
    let mut temporary_changes: BTreeMap<&ChangeKey, &Step> = BTreeMap::new();
    let mut given: BTreeMap<&ChangeKey, Vec<&Step>> = BTreeMap::new();
    for step in graph.steps() {
        if let Some(key) = &step.makes_change
            && temporary_changes.insert(key, step).is_some()
        {
            faults.push(broken(
                FaultCode::LawRevertedForward,
                step,
                format!("{key} is changed by two steps"),
            ));
        }
        if let Some(key) = &step.settles {
            given.entry(key).or_default().push(step);
        }
        let changes = matches!(
            step.action.kind(),
            ActionKind::Drain
                | ActionKind::StopService
                | ActionKind::LockOut
                | ActionKind::MaintenanceOn
                | ActionKind::ChangeSetting
        );
        let found = matches!(&step.target, crate::plan::Target::Balancer(balancer, member)
            if case.plan.bound.out.get(balancer).is_some_and(|servers| servers.contains_key(member)));
        if changes && step.makes_change.is_none() && !found {
            faults.push(broken(
                FaultCode::LawRevertedForward,
                step,
                "it makes a temporary change without recording it",
            ));
        }
    }
    for (key, step) in &temporary_changes {
        if !given.get(key).is_some_and(|steps| steps.iter().any(|g| graph.before(step, g))) {
            faults.push(broken(
                FaultCode::LawRevertedForward,
                step,
                format!("{key} is never reverted after it"),
            ));
        }
    }
    for (key, step) in given.iter().filter_map(|(key, steps)| Some((key, steps.first()?))) {
        if !temporary_changes.contains_key(*key) {
            faults.push(broken(
                FaultCode::LawRevertedForward,
                step,
                format!("{key} is not changed by any step"),
            ));
        }
    }
}
