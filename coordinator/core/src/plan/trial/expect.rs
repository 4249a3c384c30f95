//! What a trial that passed lets a plan expect: the same release, and the same schema version.

use super::{TrialHistory, TrialVerdict, counting};
use crate::plan::{Action, Plan};

/// `schemas`: the profile takes the version after a migration from the trial.
pub(in crate::plan) fn expect(plan: &mut Plan, trials: &TrialHistory, schemas: bool) {
    for (database, trial) in counting(plan, trials, plan.observed) {
        if trial.end.as_ref().is_none_or(|end| end.verdict != TrialVerdict::Succeeded) {
            continue;
        }
        for step in &mut plan.steps {
            match (&mut step.action, &trial.report.schema) {
                (Action::StageRelease(stage), _) if stage.release.is_some() => {
                    stage.tree.clone_from(&trial.report.release)
                }
                (Action::UpgradeDatabase(upgrade), Some((before, after)))
                    if schemas && upgrade.database == database =>
                {
                    let schema = &mut upgrade.schema;
                    if schema.after.is_empty() && !schema.by_fingerprint() && schema.before == *before {
                        schema.after.clone_from(after);
                    }
                }
                _ => {}
            }
        }
    }
}
