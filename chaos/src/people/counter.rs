//! Where a person asks an agent: over the shipped client, or over the ether of the light tier.

use crate::light::LightOffice;
use lockkeeper_core::{
    ids::MemberName,
    plan::Strategy,
    view::rollback::{RollbackView, ShownLoss},
};
use lockkeeper_proto::client::operator::{ChangeAnswer, Control, OperatorClient, Planned, ViewKind};
use tonic::Status;

/// People override the check before a rollback: the invariants must also hold for one that begins while a member is away.
const ANYWAY: bool = true;

#[derive(Clone)]
pub enum Counter {
    /// HTTP/2 by the shipped client.
    Client(OperatorClient),
    Office(LightOffice),
}

impl Counter {
    /// `status --json`, confirmed by the leader.
    pub async fn status(&self) -> Result<String, Status> {
        match self {
            Counter::Client(client) => client.view(ViewKind::Status, true).await,
            Counter::Office(office) => office.status().await,
        }
    }

    pub async fn plan(&self, to: String, strategy: Strategy) -> Result<Planned, Status> {
        match self {
            Counter::Client(client) => client.plan(to, strategy.as_str().into(), false).await,
            Counter::Office(office) => {
                let (plan, faults) = office.plan(to, strategy).await?;
                Ok(Planned { plan, faults, text: String::new(), json: String::new(), warnings: 0 })
            }
        }
    }

    pub async fn cluster_apply(
        &self,
        id: String,
        text: String,
        profile: String,
    ) -> Result<ChangeAnswer, Status> {
        let name = "cluster.toml";
        match self {
            Counter::Client(client) => client.cluster_apply(id, name.into(), text, profile).await,
            Counter::Office(office) => office.cluster_apply(id, name, text, profile).await,
        }
    }

    pub async fn approve(&self, id: String, plan: String) -> Result<ChangeAnswer, Status> {
        let reference = "CHG-1".to_owned();
        match self {
            Counter::Client(client) => client.approve(id, plan, "admin".into(), reference).await,
            Counter::Office(office) => office.approve(id, &plan, reference).await,
        }
    }

    pub async fn apply(&self, id: String, plan: String) -> Result<ChangeAnswer, Status> {
        match self {
            Counter::Client(client) => client.apply(id, plan, false, Vec::new()).await,
            Counter::Office(office) => office.apply(id, &plan).await,
        }
    }

    pub async fn control(&self, id: String, what: Control) -> Result<ChangeAnswer, Status> {
        let reason = "as ordered".to_owned();
        match self {
            Counter::Client(client) => client.control(id, what, reason).await,
            Counter::Office(office) => office.control(id, what, reason).await,
        }
    }

    /// Lets another member make the next attempt.
    pub async fn takeover(
        &self,
        id: String,
        database: String,
        restore_first: bool,
    ) -> Result<ChangeAnswer, Status> {
        let reason = "as advised".to_owned();
        match self {
            Counter::Client(client) => {
                client.takeover(id, database, String::new(), restore_first, reason).await
            }
            Counter::Office(office) => office.takeover(id, &database, restore_first, reason).await,
        }
    }

    /// Turns back past the point of no return.
    pub async fn restore(&self, id: String, accept_loss: Option<u64>) -> Result<ChangeAnswer, Status> {
        let reason = "as advised".to_owned();
        match self {
            Counter::Client(client) => client.restore(id, reason, accept_loss, ANYWAY).await,
            Counter::Office(office) => office.restore(id, reason, accept_loss).await,
        }
    }

    /// `rollback --dry-run`.
    pub async fn preview(&self) -> Result<RollbackView, Status> {
        match self {
            Counter::Client(client) => {
                serde_json::from_slice(client.rollback_preview(String::new()).await?.as_bytes())
                    .map_err(|error| Status::internal(error.to_string()))
            }
            Counter::Office(office) => Ok(office.preview().await?.0),
        }
    }

    /// Returns to the old release, and accepts the loss that was shown.
    pub async fn rollback(
        &self,
        id: String,
        rollout: u64,
        shown: &ShownLoss,
    ) -> Result<ChangeAnswer, Status> {
        let reason = "as advised".to_owned();
        match self {
            Counter::Client(client) => {
                client
                    .rollback(id, rollout, reason, false, serde_json::json!(shown).to_string(), ANYWAY)
                    .await
            }
            Counter::Office(office) => office.rollback(id, rollout, reason, shown).await,
        }
    }

    /// Goes on without a member.
    pub async fn exclude(
        &self,
        id: String,
        member: MemberName,
        powered_off: bool,
    ) -> Result<ChangeAnswer, Status> {
        let reason = "as advised".to_owned();
        match self {
            Counter::Client(client) => {
                client.exclude(id, member.to_string(), powered_off, String::new(), reason).await
            }
            Counter::Office(office) => office.exclude(id, member, powered_off, reason).await,
        }
    }

    /// Stops waiting for a database server.
    pub async fn exclude_instance(&self, id: String, instance: String) -> Result<ChangeAnswer, Status> {
        let reason = "as advised".to_owned();
        match self {
            Counter::Client(client) => client.exclude_instance(id, instance, reason).await,
            Counter::Office(office) => office.exclude_instance(id, instance, reason).await,
        }
    }

    pub async fn retry(&self, id: String, step: u32) -> Result<ChangeAnswer, Status> {
        match self {
            Counter::Client(client) => client.retry(id, step).await,
            Counter::Office(office) => office.retry(id, step).await,
        }
    }
}
