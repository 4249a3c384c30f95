//! Law: an abort only undoes steps before the point of no return; past that point there is no abort.

use super::{Case, broken};
use crate::{
    fault::{Fault, FaultCode},
    plan::{ActionKind, ChangeKey, Step},
};
use std::collections::BTreeMap;

pub(super) fn law(case: &Case<'_>, faults: &mut Vec<Fault>) {
    let graph = &case.forward;
    let irreversible: Vec<&Step> = graph.steps().filter(|s| s.irreversible).collect();
    let mut unreverted: BTreeMap<&ChangeKey, &Step> = BTreeMap::new();
    for step in graph.steps() {
        if let Some(key) = &step.makes_change {
            unreverted.entry(key).or_insert(step);
        }
    }
    for step in case.undo.steps() {
        let harmless = matches!(
            step.action.kind(),
            ActionKind::Unlock
                | ActionKind::StartService
                | ActionKind::Prove
                | ActionKind::Admit
                | ActionKind::MaintenanceOff
                | ActionKind::RestoreSetting
                | ActionKind::Run
        );
        if !harmless || step.irreversible || step.grant.is_some() {
            faults.push(broken(FaultCode::LawUndoBeforeNoReturn, step, "it is not allowed in a rollback"));
        }
        let unreverted = step.settles.as_ref().and_then(|key| unreverted.get(key));
        if let Some(unreverted) = unreverted
            && let Some(late) = irreversible.iter().find(|u| graph.before(u, unreverted))
        {
            let text = format!(
                "it undoes step {}, which comes after the point of no return ({})",
                unreverted.id, late.id
            );
            faults.push(broken(FaultCode::LawUndoBeforeNoReturn, step, text));
        }
    }
}
