//! Law: where a balancer has a maintenance answer, it is on before anybody is taken out and waits for the first admission
//! to go off, on every way that does either; where it has none, nothing is switched.

use super::{Case, broken, broken_whole};
use crate::{
    fault::{Fault, FaultCode},
    ids::StepId,
    plan::{Action, ActionKind, Step, Target},
};

pub(super) fn law(case: &Case<'_>, faults: &mut Vec<Fault>) {
    for graph in [&case.forward, &case.undo, &case.restore] {
        for (balancer, spec) in &case.plan.targets.balancers {
            let of = |kind: ActionKind| -> Vec<&Step> {
                let here = |s: &&Step| match &s.target {
                    Target::Balancer(b, _) | Target::Maintenance(b) => b == balancer,
                    Target::Member(_) | Target::Database(_) => false,
                };
                graph.of(kind).filter(here).collect()
            };
            let (drains, admits) = (of(ActionKind::Drain), of(ActionKind::Admit));
            for (kind, there) in [(ActionKind::MaintenanceOn, &drains), (ActionKind::MaintenanceOff, &admits)]
            {
                let wanted = usize::from(spec.outage_server().is_some() && !there.is_empty());
                let found = of(kind).len();
                if found != wanted {
                    let text =
                        format!("{balancer} has {found} {kind} steps in one direction, expected {wanted}");
                    faults.push(broken_whole(FaultCode::LawAnswered, text));
                }
            }
            for on in of(ActionKind::MaintenanceOn) {
                for drain in drains.iter().filter(|drain| !graph.before(on, drain)) {
                    faults.push(broken(FaultCode::LawAnswered, drain, "the maintenance page is not on yet"));
                }
            }
            let any: Vec<StepId> = admits.iter().map(|s| s.id).collect();
            for off in of(ActionKind::MaintenanceOff).into_iter().filter(|off| off.after_any != any) {
                faults.push(broken(
                    FaultCode::LawAnswered,
                    off,
                    "it does not wait until the first member is enabled",
                ));
            }
            for step in of(ActionKind::MaintenanceOn).into_iter().chain(of(ActionKind::MaintenanceOff)) {
                let named = match &step.action {
                    Action::MaintenanceOn(a) | Action::MaintenanceOff(a) => Some(a.server.as_str()),
                    _ => None,
                };
                if named != spec.outage_server() {
                    faults.push(broken(FaultCode::LawAnswered, step, "it switches another server"));
                }
            }
        }
    }
}
