//! The step that checks a schema. It changes nothing.
//!
//! A schema that somebody upgraded by hand is relied on only while it reads what the new version brings.

use crate::{
    HostCode,
    steps::{Steps, unverified::unverified},
};
use lockkeeper_agent::host::{Done, Failure, Postcheck, Work};
use lockkeeper_core::plan::action::CheckSchema;
use lockkeeper_database::lockout::schema_state::SchemaState;

impl Steps {
    /// Proven by the expected value alone. Another value is no matter of time, so it is refuted at once; a database
    /// that cannot be asked may answer later.
    pub(crate) async fn check_schema(&self, work: &Work, step: &CheckSchema) -> Postcheck {
        match self.read_schema_state(work, step).await {
            Ok((SchemaState::Finished, value)) => Postcheck::Proven(Done {
                evidence: format!("{} has schema {value}: its migration is finished", step.database),
                ..Done::default()
            }),
            Ok((SchemaState::AsBefore | SchemaState::Touched, value)) => {
                Postcheck::Refuted(HostCode::SchemaNotFinished.failure(format!(
                    "{} has schema {value:?}, expected {:?}: it was changed, or its migration never finished",
                    step.database, step.schema.after
                )))
            }
            Err(failure) => unverified(failure),
        }
    }

    async fn read_schema_state(
        &self,
        work: &Work,
        step: &CheckSchema,
    ) -> Result<(SchemaState, String), Failure> {
        // The tool's exit is not known, and does not matter where the value is.
        self.engines.of(&work.targets, &step.database)?.schema_state(&step.schema, false).await
    }
}
