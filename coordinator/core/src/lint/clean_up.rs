//! Law: a plan that removes what rollouts left does nothing else, so that an upgrade never removes what its own rollback needs.

use super::{Case, broken};
use crate::{
    fault::{Fault, FaultCode},
    plan::ActionKind,
};

pub(super) fn law(case: &Case<'_>, faults: &mut Vec<Fault>) {
    for step in case.every_step().filter(|step| step.action.kind() != ActionKind::CleanUp) {
        faults.push(broken(FaultCode::LawCleanUp, step, "it is not allowed in a clean-up plan"));
    }
}
