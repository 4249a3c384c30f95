//! What a trial that passed lets a plan expect: the same release, and the same schema version.

use super::{TrialHistory, counting};
use crate::plan::{Action, Plan};

/// `schemas`: the profile takes the version after a migration from the trial.
pub(in crate::plan) fn expect(plan: &mut Plan, trials: &TrialHistory, schemas: bool) {
    let tried = trials.vouching(plan).map(|trial| trial.report.release.clone()).unwrap_or_default();
    for (database, trial) in counting(plan, trials, plan.observed) {
        if !trial.passed() {
            continue;
        }
        for step in &mut plan.steps {
            match (&mut step.action, &trial.report.schema) {
                (Action::StageRelease(stage), _) if stage.tree.is_empty() => stage.tree.clone_from(&tried),
                (Action::UpgradeDatabase(upgrade), Some((before, after)))
                    if schemas && upgrade.database == database =>
                {
                    let schema = &mut upgrade.schema;
                    // A version that is expected to stay would skip the migration, although that has work to do.
                    let hides_work = before == after && !trial.report.changes.is_empty();
                    if schema.after.is_empty()
                        && !schema.by_fingerprint()
                        && schema.before == *before
                        && !hides_work
                    {
                        schema.after.clone_from(after);
                    }
                }
                _ => {}
            }
        }
    }
}
