//! What the last completed rollout left, for the plan that comes next.

use super::state::{Rollout, State, Status, StepPhase};
use crate::{
    ids::DatabaseName,
    plan::{Action, Direction, Proven, StepValue, Strategy, Timings},
    time::Millis,
};
use std::collections::BTreeMap;

/// The version that the last rollout left the members at, with the schemas they were verified with.
pub fn proven(state: &State) -> Option<Proven> {
    let proves = |rollout: &Rollout| match rollout.status() {
        // A clean-up looks at no database.
        Status::Completed { .. } => !rollout.plan.is_clean_up(),
        // These tell something new only to a member that they went without.
        Status::Aborted { .. } | Status::Restored { .. } => {
            rollout.plan.adopt.is_none() && !rollout.excluded.members.is_empty()
        }
        Status::Running
        | Status::Paused(_)
        | Status::Halted { .. }
        | Status::Aborting
        | Status::Restoring => false,
    };
    let last = state.history.iter().rev().find(|rollout| proves(rollout))?;
    let bound = last.plan.bound.databases.iter().map(|(name, bound)| (name.clone(), bound.schema.clone()));
    let mut schemas: BTreeMap<DatabaseName, String> = bound.collect();
    if last.way() != Direction::Forward {
        return Some(Proven { version: last.plan.from.clone(), schemas });
    }
    for step in &last.plan.steps {
        if let Action::UpgradeDatabase(upgrade) = &step.action {
            let read = [StepValue::CatalogMigrated, StepValue::SchemaFound]
                .iter()
                .find_map(|value| last.outputs.get(&value.of(&upgrade.database)));
            let after = read.filter(|_| upgrade.schema.after.is_empty()).unwrap_or(&upgrade.schema.after);
            schemas.insert(upgrade.database.clone(), after.trim().to_owned());
            for other in last.plan.targets.migrated_with(&upgrade.database) {
                let read = last.outputs.get(&StepValue::CatalogMigrated.of(other));
                schemas.insert(other.clone(), read.map_or("", |read| read.trim()).to_owned());
            }
        }
    }
    Some(Proven { version: last.plan.to.clone(), schemas })
}

/// How long every step of a completed rollout took, from its assignment to its committed outcome, by the log's clock.
pub fn took(rollout: &Rollout) -> Option<Timings> {
    // Of several attempts only the last one's time is known.
    let took = |id| match &rollout.record(id).filter(|record| record.attempt.0 <= 1)?.phase {
        StepPhase::Done { began, ended, .. } => Some(Millis(ended.0.saturating_sub(began.0))),
        _ => None,
    };
    matches!(rollout.status(), Status::Completed { .. }).then(|| Timings::new(&rollout.plan, took))
}

/// The same of the last completed rollouts, one of each strategy.
pub fn earlier(state: &State) -> Vec<Timings> {
    let last = |strategy| {
        let mut completed =
            state.history.iter().rev().filter(|r| r.plan.strategy == strategy && !r.plan.is_clean_up());
        completed.find_map(|rollout| took(rollout))
    };
    Strategy::ALL.into_iter().filter_map(last).collect()
}
