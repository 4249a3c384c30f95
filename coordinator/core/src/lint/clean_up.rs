//! Law: who removes what rollouts left does nothing else besides, so that an upgrade never removes its own way back.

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
