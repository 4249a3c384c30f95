//! Law: whatever the upgrade changes before the point of no return can be reverted, and an abort changes nothing else; after that point
//! the restore reverts it. Databases are unlocked first, then members are started and checked, then they are admitted.

use super::{Case, broken};
use crate::{
    fault::{Fault, FaultCode},
    plan::{ActionKind, ChangeKey, Step},
};
use std::collections::BTreeSet;

pub(super) fn law(case: &Case<'_>, faults: &mut Vec<Fault>) {
    let given: BTreeSet<&ChangeKey> = case
        .undo
        .steps()
        .filter(|s| s.action.kind() != ActionKind::Prove)
        .filter_map(|s| s.settles.as_ref())
        .collect();
    let changes: BTreeSet<&ChangeKey> =
        case.forward.steps().filter_map(|s| s.makes_change.as_ref()).collect();
    let restored = |step: &Step| case.forward.steps().any(|s| s.irreversible && case.forward.before(s, step));
    for step in
        case.forward.steps().filter(|s| s.makes_change.as_ref().is_some_and(|key| !given.contains(key)))
    {
        if restored(step) {
            continue;
        }
        faults.push(broken(FaultCode::LawRevertedOnUndo, step, "what it changes has no undo"));
    }
    for step in case.undo.steps() {
        match &step.settles {
            Some(key) if !changes.contains(key) => {
                faults.push(broken(
                    FaultCode::LawRevertedOnUndo,
                    step,
                    format!("{key} is not changed by any step"),
                ));
            }
            Some(_) => {}
            None if step.while_changed.as_ref().is_some_and(|key| changes.contains(key)) => {}
            // A step that gives nothing back would never be taken.
            None => faults.push(broken(FaultCode::LawRevertedOnUndo, step, "it reverts nothing")),
        }
    }
}
