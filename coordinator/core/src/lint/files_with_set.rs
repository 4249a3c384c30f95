//! Law: files that belong to a database are copied in the pause in which its backup set is taken: after it was verified that
//! nobody writes, and before the upgrade. What is copied ahead of that is no copy yet.

use super::{Case, broken};
use crate::{
    fault::{Fault, FaultCode},
    plan::{Action, ActionKind, Target, action::CopyFiles},
};

pub(super) fn law(case: &Case<'_>, faults: &mut Vec<Fault>) {
    let graph = &case.forward;
    for copy in graph.of(ActionKind::CopyFiles) {
        let Target::Database(database) = &copy.target else { continue };
        let mut fault = |text: &str| faults.push(broken(FaultCode::LawFilesWithSet, copy, text));
        if let Action::CopyFiles(files) = &copy.action
            && files.ahead
        {
            let whole = Action::CopyFiles(CopyFiles { ahead: false, ..files.clone() });
            if !graph.of(ActionKind::CopyFiles).any(|late| late.action == whole && graph.before(copy, late)) {
                fault("no step completes the advance copy");
            }
            continue;
        }
        if !graph.any_before(graph.on_database(ActionKind::ProveNoWriters, database), copy) {
            fault("the files may still be written to");
        }
        if graph
            .on_database(ActionKind::UpgradeDatabase, case.plan.targets.migration_of(database))
            .any(|upgrade| !graph.before(copy, upgrade))
        {
            fault("the upgrade could begin before they are copied");
        }
    }
}
