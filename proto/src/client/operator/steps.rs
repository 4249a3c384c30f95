//! Calls about one step of a rollout.

use super::{CALL_DEADLINE, ChangeAnswer, LOOK_DEADLINE, OperatorClient, answer, timed};
use crate::pb::{OperatorCancelRequest, OperatorLogsRequest};
use lockkeeper_core::observe::OutputQuery;
use tonic::Status;

impl OperatorClient {
    /// A part of what an attempt has printed, as JSON.
    pub async fn logs(&self, query: OutputQuery) -> Result<String, Status> {
        let OutputQuery { rollout, step, attempt, offset } = query;
        let message = OperatorLogsRequest { rollout: rollout.0, step: step.0, attempt: attempt.0, offset };
        Ok(self.0.clone().logs(timed(message, LOOK_DEADLINE)).await?.into_inner().json)
    }

    /// Ends the attempt at a step that is under way.
    pub async fn cancel(
        &self,
        request_id: String,
        step: u32,
        reason: String,
    ) -> Result<ChangeAnswer, Status> {
        let request = timed(OperatorCancelRequest { request_id, step, reason }, CALL_DEADLINE);
        answer(&self.0.clone().cancel(request).await?.into_inner())
    }
}
