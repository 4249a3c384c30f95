//! Law: an adopted schema is finished by what the plan rests on, it is checked before anything is changed, and
//! again after the last old release was stopped, before anything relies on it.

use super::{Case, broken, broken_whole};
use crate::{
    fault::{Fault, FaultCode},
    ids::DatabaseName,
    plan::{Action, ActionKind, Step},
};

pub(super) fn law(case: &Case<'_>, faults: &mut Vec<Fault>) {
    let Some(adoption) = &case.plan.adopt else { return };
    let graph = &case.forward;
    for database in case.plan.targets.databases.keys() {
        let rests = case.plan.bound.databases.get(database).map(|bound| bound.schema.as_str());
        let finished = adoption.finished.get(database);
        if !finished.is_some_and(|j| j.knows_after() && rests == Some(&j.after)) {
            let text = format!("the migration of {database} was not complete when the plan was made");
            faults.push(broken_whole(FaultCode::LawAdoptedChecked, text).found(rests.unwrap_or_default()));
        }
        for step in graph.steps() {
            let kind = step.action.kind();
            let changes = matches!(
                kind,
                ActionKind::Drain | ActionKind::StopService | ActionKind::LockOut | ActionKind::StageRelease
            );
            let relies = matches!(
                kind,
                ActionKind::SwitchRelease | ActionKind::StartService | ActionKind::Admit | ActionKind::Prove
            );
            if (changes || relies) && schema_checks(case, database).all(|check| !graph.before(check, step)) {
                faults.push(broken(
                    FaultCode::LawAdoptedChecked,
                    step,
                    format!("the schema of {database} is not checked before it"),
                ));
            }
            let again = kind != ActionKind::Prove && relies;
            if again
                && !schema_checks(case, database)
                    .any(|check| graph.before(check, step) && is_late(case, check))
            {
                let text = format!(
                    "the schema of {database} is not checked again before it, with every old release stopped"
                );
                faults.push(broken(FaultCode::LawAdoptedChecked, step, text));
            }
        }
    }
    for step in graph.steps() {
        if let Action::CheckSchema(check) = &step.action
            && adoption.finished.get(&check.database) != Some(&check.schema)
        {
            faults.push(broken(
                FaultCode::LawAdoptedChecked,
                step,
                "it checks for a different schema than the plan expects",
            ));
        }
    }
}

/// Whether every old release is stopped before this schema check.
fn is_late(case: &Case<'_>, check: &Step) -> bool {
    case.forward.of(ActionKind::StopService).all(|stop| case.forward.before(stop, check))
}

fn schema_checks<'c>(case: &'c Case<'_>, database: &DatabaseName) -> impl Iterator<Item = &'c Step> {
    case.forward.on_database(ActionKind::CheckSchema, database)
}
