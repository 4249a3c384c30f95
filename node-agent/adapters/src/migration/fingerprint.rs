//! Without a schema query, a migration is compared with the catalog as it was at the backup.

use crate::steps::Steps;
use lockkeeper_agent::host::{Done, Failure, Postcheck, Precheck, Work};
use lockkeeper_core::plan::{
    StepValue,
    action::{Action, UpgradeDatabase},
};

/// The step with that fingerprint as its version before.
pub(super) fn at_backup(work: &Work, step: &UpgradeDatabase) -> UpgradeDatabase {
    UpgradeDatabase { schema: step.schema.at_backup(&step.database, &work.inputs), ..step.clone() }
}

impl Steps {
    /// Adds the fingerprint to a backup that is already there.
    pub(crate) async fn precheck_with_catalog(&self, work: &Work, seen: Precheck) -> Precheck {
        let Precheck::AlreadyDone(done) = seen else { return seen };
        let done = self.with_catalog(work, done).await;
        done.map_or_else(|failure| Precheck::Unknown(failure.to_string()), Precheck::AlreadyDone)
    }

    /// Adds it to one that has just been taken.
    pub(crate) async fn postcheck_with_catalog(&self, work: &Work, seen: Postcheck) -> Postcheck {
        let Postcheck::Proven(done) = seen else { return seen };
        crate::steps::proven(self.with_catalog(work, done).await.map(Postcheck::Proven))
    }

    async fn with_catalog(&self, work: &Work, mut done: Done) -> Result<Done, Failure> {
        if let Action::Backup(step) = &work.action
            && let Some(query) = work.inputs.get(&StepValue::SchemaQuery.of(&step.database))
            && query.trim().is_empty()
        {
            let value = self.engines.during(work, &step.database)?.query_value(query).await?;
            done.outputs.insert(StepValue::CatalogAtBackup.of(&step.database), value);
        }
        Ok(done)
    }
}
