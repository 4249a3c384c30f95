//! The tables that a release writes by itself, which do not keep it from [being rolled back](crate::rollout::exempt).

use super::{TrialHistory, counting};
use crate::{
    ids::DatabaseName,
    plan::Plan,
    spec::{OnFailure, trial::TrialSettings},
};
use std::collections::{BTreeMap, BTreeSet};

/// The names of a database's exempt tables must fit into the output of a step, as JSON.
pub const EXEMPT_BYTES_MAX: usize = 3_000;

/// The tables whose marks differ between two readings. None if they are so many that the release is not idle.
pub fn written_tables(
    before: &BTreeMap<String, String>,
    after: &BTreeMap<String, String>,
) -> Option<Vec<String>> {
    let all = BTreeSet::from_iter(before.keys().chain(after.keys()));
    let written: Vec<String> =
        all.into_iter().filter(|table| before.get(*table) != after.get(*table)).cloned().collect();
    (serde_json::json!(written).to_string().len() <= EXEMPT_BYTES_MAX).then_some(written)
}

/// Without a balancer users reach a member as soon as it runs, so nothing is exempt.
pub(in crate::plan) fn exempt_tables(
    plan: &Plan,
    trials: &TrialHistory,
    settings: &TrialSettings,
) -> BTreeMap<DatabaseName, Vec<String>> {
    let applies = plan.policy.on_failure == OnFailure::Rollback
        && plan.strategy.locks_out()
        && !plan.targets.balancers.is_empty();
    let passed = counting(plan, trials, plan.observed).into_iter().filter(|(_, trial)| trial.passed());
    let mut tables: BTreeMap<_, _> = match &settings.exempt_tables {
        Some(named) => {
            plan.targets.databases.keys().map(|database| (database.clone(), named.clone())).collect()
        }
        None => passed.map(|(database, trial)| (database, trial.report.start_writes.clone())).collect(),
    };
    tables.retain(|_, tables| applies && !tables.is_empty());
    tables
}
