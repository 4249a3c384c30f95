//! Law: no database is verified to be idle, backed up, locked or upgraded while the application of any member may still run.

use super::{Case, broken};
use crate::{
    fault::{Fault, FaultCode},
    plan::{ActionKind, Phase, Step, Target},
};

pub(super) fn law(case: &Case<'_>, faults: &mut Vec<Fault>) {
    let graph = &case.forward;
    // A command that is run once for the database before anybody is out, such as a try with one of its own, leaves it alone.
    // So do files that are copied ahead.
    let harmless = |s: &Step| s.action.kind() == ActionKind::Run || s.action.is_copy_ahead();
    let early = |s: &Step| harmless(s) && s.phase == Phase::Before;
    for step in graph.steps().filter(|s| matches!(s.target, Target::Database(_)) && !early(s)) {
        for member in case.plan.bound.members.keys() {
            if !graph.any_before(graph.on_member(ActionKind::StopService, member), step) {
                let text = format!("{member} is not stopped before it");
                faults.push(broken(FaultCode::LawStopBeforeDatabase, step, text));
            }
        }
    }
}
