//! Calls about the plan that waits for approval.

use super::{CALL_DEADLINE, ChangeAnswer, LOOK_DEADLINE, OperatorClient, answer, timed};
use crate::pb::{OperatorSubmitRequest, OperatorViewRequest, OperatorWithdrawRequest};
use tonic::Status;

impl OperatorClient {
    pub async fn submit(&self, request_id: String, plan: String) -> Result<ChangeAnswer, Status> {
        let request = timed(OperatorSubmitRequest { request_id, plan }, LOOK_DEADLINE);
        answer(&self.0.clone().submit(request).await?.into_inner())
    }

    /// The JSON of an `Option<PendingView>`.
    pub async fn pending(&self, linearizable: bool) -> Result<String, Status> {
        let request = timed(OperatorViewRequest { linearizable }, CALL_DEADLINE);
        Ok(self.0.clone().pending(request).await?.into_inner().json)
    }

    pub async fn withdraw(
        &self,
        request_id: String,
        plan_hash: String,
        reason: String,
    ) -> Result<ChangeAnswer, Status> {
        let request = timed(OperatorWithdrawRequest { request_id, plan_hash, reason }, CALL_DEADLINE);
        answer(&self.0.clone().withdraw(request).await?.into_inner())
    }
}
