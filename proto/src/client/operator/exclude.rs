//! Going on without a member, a balancer or a database server.

use super::{
    CALL_DEADLINE, ChangeAnswer, LOOK_DEADLINE, OperatorClient, OperatorExcludeRequest, answer, timed,
};
use tonic::Status;

impl OperatorClient {
    /// Goes on without a member, whose host is `powered_off` or may still run; or, with `address` alone, permits ending
    /// an unknown client's database sessions.
    pub async fn exclude(
        &self,
        id: String,
        member: String,
        powered_off: bool,
        address: String,
        reason: String,
    ) -> Result<ChangeAnswer, Status> {
        let message = OperatorExcludeRequest {
            request_id: id,
            member,
            address,
            reason,
            powered_off,
            ..Default::default()
        };
        answer(&self.0.clone().exclude(timed(message, CALL_DEADLINE)).await?.into_inner())
    }

    /// Goes on without a balancer that is gone for good; every agent that may work it is asked whether it answers.
    pub async fn exclude_balancer(
        &self,
        id: String,
        balancer: String,
        reason: String,
    ) -> Result<ChangeAnswer, Status> {
        let request = OperatorExcludeRequest::default();
        let message = OperatorExcludeRequest { request_id: id, balancer, reason, ..request };
        answer(&self.0.clone().exclude(timed(message, LOOK_DEADLINE)).await?.into_inner())
    }

    /// Stops waiting for a database server.
    pub async fn exclude_instance(
        &self,
        id: String,
        instance: String,
        reason: String,
    ) -> Result<ChangeAnswer, Status> {
        let message = OperatorExcludeRequest { request_id: id, instance, reason, ..Default::default() };
        answer(&self.0.clone().exclude(timed(message, CALL_DEADLINE)).await?.into_inner())
    }
}
