//! Test notices.

use super::{LOOK_DEADLINE, OperatorClient, timed};
use crate::pb::OperatorNotifyTestRequest;
use tonic::Status;

impl OperatorClient {
    /// Sends a test notice from the leader, one node or all voters, and returns the results as JSON.
    pub async fn notify_test(&self, from: Option<&str>, all_voters: bool) -> Result<String, Status> {
        let message = OperatorNotifyTestRequest { from: from.unwrap_or_default().to_owned(), all_voters };
        Ok(self.0.clone().notify_test(timed(message, LOOK_DEADLINE)).await?.into_inner().json)
    }
}
