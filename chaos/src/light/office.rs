//! The operator API of the light tier: what people ask an agent, over the ether. The same calls with the same answers as
//! the client of the shipped API.

use super::{ether::Ether, messages::Ask};
use lockkeeper_core::{
    cluster::read_cluster,
    identity::{Actor, Role},
    ids::{DatabaseName, MemberName, RequestId, RolloutId, StepId},
    plan::{Strategy, read_plan},
    profile::ProfileCatalog,
    rollout::{Command, State},
    view::rollback::{RollbackView, ShownLoss},
};
use lockkeeper_proto::{
    client::operator::{ChangeAnswer, Control},
    port::Proposal,
};
use std::{sync::Arc, time::Duration};
use tokio::sync::oneshot;
use tonic::Status;

/// A call without an answer is given up then, as by the shipped client.
const GIVE_UP: Duration = Duration::from_secs(15);

/// A person's way to one agent.
#[derive(Clone)]
pub struct LightOffice {
    me: MemberName,
    role: Role,
    agent: MemberName,
    ether: Ether,
}

async fn answered<T>(answer: oneshot::Receiver<Result<T, Status>>) -> Result<T, Status> {
    match tokio::time::timeout(GIVE_UP, answer).await {
        Ok(Ok(answer)) => answer,
        Ok(Err(_)) => Err(Status::unavailable("the agent is gone")),
        Err(_) => Err(Status::deadline_exceeded("no answer")),
    }
}

impl LightOffice {
    pub fn new(me: MemberName, role: Role, agent: MemberName, ether: Ether) -> Self {
        Self { me, role, agent, ether }
    }

    /// `status --json`, confirmed by the leader.
    pub async fn status(&self) -> Result<String, Status> {
        let (answer, waits) = oneshot::channel();
        self.ether.call(&self.me, &self.agent, Ask::Status(answer));
        answered(waits).await
    }

    /// A plan and its faults.
    pub async fn plan(&self, to: String, strategy: Strategy) -> Result<(String, String), Status> {
        let (answer, waits) = oneshot::channel();
        self.ether.call(&self.me, &self.agent, Ask::Plan(to, strategy, answer));
        answered(waits).await
    }

    pub async fn change(&self, id: String, command: Command) -> Result<ChangeAnswer, Status> {
        let actor = Actor { name: self.me.to_string(), role: self.role, via: self.agent.to_string() };
        let proposal = Proposal { id: RequestId(id), actor: Some(actor), trace: String::new(), command };
        let (answer, waits) = oneshot::channel();
        self.ether.call(&self.me, &self.agent, Ask::Change(Box::new(proposal), answer));
        answered(waits).await
    }

    pub async fn cluster_apply(
        &self,
        id: String,
        name: &str,
        text: String,
        profile: String,
    ) -> Result<ChangeAnswer, Status> {
        let mut catalog = ProfileCatalog::built_in();
        if !profile.is_empty()
            && let Err(report) = catalog.add("profile", &profile)
        {
            return Ok(ChangeAnswer::Faults(report.text()));
        }
        match read_cluster(name, &text, &catalog) {
            Ok((spec, _)) => {
                let command = Command::SetCluster { text, profile, spec: Box::new(spec) };
                self.change(id, command).await
            }
            Err(report) => Ok(ChangeAnswer::Faults(report.text())),
        }
    }

    pub async fn approve(&self, id: String, text: &str, reference: String) -> Result<ChangeAnswer, Status> {
        match read_plan("the plan", text) {
            Ok(plan) => {
                self.change(id, Command::Approve { plan: plan.hash, reference, credential: None }).await
            }
            Err(report) => Ok(ChangeAnswer::Faults(report.text())),
        }
    }

    pub async fn apply(&self, id: String, text: &str) -> Result<ChangeAnswer, Status> {
        match read_plan("the plan", text) {
            Ok(plan) => {
                self.change(id, Command::Apply { plan: Box::new(plan), skipped: [].into(), start_at: None })
                    .await
            }
            Err(report) => Ok(ChangeAnswer::Faults(report.text())),
        }
    }

    pub async fn control(&self, id: String, what: Control, reason: String) -> Result<ChangeAnswer, Status> {
        let command = match what {
            Control::Pause => Command::Pause { reason },
            Control::Resume => Command::Resume,
            Control::Abort => Command::Abort { reason },
        };
        self.change(id, command).await
    }

    /// Lets another member make the next attempt.
    pub async fn takeover(
        &self,
        id: String,
        database: &str,
        restore_first: bool,
        reason: String,
    ) -> Result<ChangeAnswer, Status> {
        match DatabaseName::new(database) {
            Ok(database) => {
                self.change(id, Command::Takeover { database, to: None, restore_first, reason }).await
            }
            Err(error) => Err(Status::invalid_argument(error.to_string())),
        }
    }

    /// Turns back past the point of no return.
    pub async fn restore(
        &self,
        id: String,
        reason: String,
        accept_loss: Option<u64>,
    ) -> Result<ChangeAnswer, Status> {
        self.change(id, Command::Restore { reason, accept_loss }).await
    }

    /// What a rollback would lose, and the state for which that holds.
    pub async fn preview(&self) -> Result<(RollbackView, Arc<State>), Status> {
        let (answer, waits) = oneshot::channel();
        self.ether.call(&self.me, &self.agent, Ask::Preview(answer));
        answered(waits).await
    }

    /// Returns to the old release. Unlike the shipped API it lets a stale confirmation pass, which leaves the refusal to the restore.
    pub async fn rollback(
        &self,
        id: String,
        rollout: u64,
        reason: String,
        shown: &ShownLoss,
    ) -> Result<ChangeAnswer, Status> {
        let (_, state) = self.preview().await?;
        self.change(id, shown.command(&state, RolloutId(rollout), reason)).await
    }

    /// Goes on without a member.
    pub async fn exclude(
        &self,
        id: String,
        member: MemberName,
        powered_off: bool,
        reason: String,
    ) -> Result<ChangeAnswer, Status> {
        self.change(id, Command::Exclude { member, reason, powered_off }).await
    }

    /// Stops waiting for a database server.
    pub async fn exclude_instance(
        &self,
        id: String,
        instance: String,
        reason: String,
    ) -> Result<ChangeAnswer, Status> {
        self.change(id, Command::ExcludeInstance { instance, reason }).await
    }

    pub async fn retry(&self, id: String, step: u32) -> Result<ChangeAnswer, Status> {
        self.change(id, Command::Retry { step: StepId(step) }).await
    }
}
