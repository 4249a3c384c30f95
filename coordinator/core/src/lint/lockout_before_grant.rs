//! Law: a migration attempt begins only during a lockout. The lockout begins only after the check for unknown clients,
//! and ends only after the attempt is closed.

use super::{Case, broken};
use crate::{
    fault::{Fault, FaultCode},
    plan::{ActionKind, Target},
};

pub(super) fn law(case: &Case<'_>, faults: &mut Vec<Fault>) {
    let graph = &case.forward;
    let mut fault = |step, text: String| faults.push(broken(FaultCode::LawLockoutBeforeGrant, step, text));
    for step in graph.steps().filter(|s| s.grant.is_some() || s.irreversible) {
        for database in case.plan.targets.databases.keys() {
            if !graph.any_before(graph.on_database(ActionKind::LockOut, database), step) {
                fault(step, format!("clients are not locked out of {database} before it"));
            }
        }
    }
    for lockout in graph.of(ActionKind::LockOut) {
        let Target::Database(database) = &lockout.target else { continue };
        if !graph.any_before(graph.on_database(ActionKind::ProveNoWriters, database), lockout) {
            fault(lockout, "there is no check for unknown clients before it".to_owned());
        }
    }
    for open in graph.of(ActionKind::Unlock) {
        let Target::Database(database) = &open.target else { continue };
        if !graph.any_before(
            graph.on_database(ActionKind::CloseGrant, case.plan.targets.migration_of(database)),
            open,
        ) {
            fault(open, "the temporary login is not revoked before it".to_owned());
        }
    }
}
