//! Judging a schema as a step: a look and nothing else.
//!
//! A schema that somebody upgraded by hand is relied on only while it reads what the new version brings.

use crate::{
    HostCode,
    steps::{Steps, unverified::unverified},
};
use lockkeeper_agent::host::{Done, Failure, Postcheck, Work};
use lockkeeper_core::plan::action::JudgeSchema;
use lockkeeper_database::lockout::judge::Judgement;

impl Steps {
    /// Proven by the expected value alone. Another value is no matter of time, so it is refuted at once; a database
    /// that cannot be asked may answer later.
    pub(crate) async fn judge_schema(&self, work: &Work, step: &JudgeSchema) -> Postcheck {
        match self.judged(work, step).await {
            Ok((Judgement::Finished, value)) => Postcheck::Proven(Done {
                evidence: format!("{} has schema {value}: its migration is finished", step.database),
                ..Done::default()
            }),
            Ok((Judgement::AsBefore | Judgement::Touched, value)) => {
                Postcheck::Refuted(HostCode::SchemaNotFinished.failure(format!(
                    "{} has schema {value:?}, expected {:?}: it was changed, or its migration never finished",
                    step.database, step.schema.after
                )))
            }
            Err(failure) => unverified(failure),
        }
    }

    async fn judged(&self, work: &Work, step: &JudgeSchema) -> Result<(Judgement, String), Failure> {
        // The tool's exit is not known, and does not matter where the value is.
        self.engines.of(&work.targets, &step.database)?.judge(&step.schema, false).await
    }
}
