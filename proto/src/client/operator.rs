//! What the command line asks an agent. Views come as JSON text, changes answer with the core's `Reply`.

mod exclude;
mod notify;
mod steps;
mod submission;

use crate::{
    pb::{
        IssuingAuthority, OperatorAcceptChangeRequest, OperatorApplyRequest, OperatorApproveRequest,
        OperatorCaRotateRequest, OperatorClusterApplyRequest, OperatorConsoleRequest, OperatorExcludeRequest,
        OperatorIssueRequest, OperatorLeaveRequest, OperatorNameRequest, OperatorPermitRenewalRequest,
        OperatorPlanRequest, OperatorReasonRequest, OperatorReply, OperatorRestoreRequest,
        OperatorRetryRequest, OperatorRevokeCredentialRequest, OperatorRollbackPreviewRequest,
        OperatorRollbackRequest, OperatorTakeoverRequest, OperatorTokenCreateRequest, OperatorTrialRequest,
        OperatorViewRequest, operator_client::OperatorClient as Generated,
    },
    transport::InjectTrace,
};
use lockkeeper_core::rollout::{Reply, stored};
use std::time::Duration;
use tonic::{Request, Status, service::interceptor::InterceptedService, transport::Channel};

/// Limit of every other call but `watch`: the agent itself gives up after 5 s.
pub const CALL_DEADLINE: Duration = Duration::from_secs(15);
/// Limit of `plan`, `check`, `approve`, `locks` and `doctor`: they look at every member and database.
pub const LOOK_DEADLINE: Duration = Duration::from_secs(120);
/// Limit of `apply` and `trial`, which ask slow hosts again.
const LAST_LOOK_DEADLINE: Duration = Duration::from_secs(360);
/// To find out what a rollback would lose, a host may have to restore the backup.
const PREVIEW_DEADLINE: Duration = Duration::from_secs(3600);

/// Before a rollback the agent asks the hosts, unless it is to start `anyway`.
const fn rollback_deadline(anyway: bool) -> Duration {
    if anyway { CALL_DEADLINE } else { LOOK_DEADLINE }
}

/// A client of the `Operator` service of one agent.
#[derive(Debug, Clone)]
pub struct OperatorClient(Generated<InterceptedService<Channel, InjectTrace>>);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ViewKind {
    Status,
    History,
    Members,
    Changes,
    Locks,
    Doctor,
    Cluster,
    Trust,
    Audit,
}

/// What people decide while a rollout is active.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Control {
    Pause,
    Resume,
    Abort,
}

/// What an admin changes about an operator, a member or the authority.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TrustChange {
    Revoke,
    MemberRemove,
    AddVoter,
    CaFinish,
}

/// A change's answer: what the group said, or why the file was not accepted.
#[derive(Debug, Clone, PartialEq)]
pub enum ChangeAnswer {
    /// Committed; applied or rejected.
    Reply(Reply),
    /// Rendered faults of a file.
    Faults(String),
}

/// See `OperatorPlanReply`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Planned {
    pub plan: String,
    pub text: String,
    pub json: String,
    pub faults: String,
    pub warnings: u32,
}

/// See `OperatorCheckReply`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CheckAnswer {
    pub json: String,
    pub text: String,
    pub blocked: u32,
    pub warnings: u32,
}

/// See `OperatorConsoleReply`.
#[derive(Clone, PartialEq, Eq)]
pub struct ConsolePass {
    pub pass: String,
    pub name: String,
    pub role: String,
    pub open_until: u64,
    pub ends: u64,
    pub addresses: Vec<String>,
    pub root: Vec<u8>,
    pub id: String,
    pub unlisted: String,
    pub public_url: String,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Issued {
    pub chain: Vec<Vec<u8>>,
    pub roots: Vec<Vec<u8>>,
    pub addresses: Vec<String>,
}

fn timed<T>(message: T, deadline: Duration) -> Request<T> {
    let mut request = Request::new(message);
    request.set_timeout(deadline);
    request
}

fn answer(reply: &OperatorReply) -> Result<ChangeAnswer, Status> {
    if !reply.faults.is_empty() {
        return Ok(ChangeAnswer::Faults(reply.faults.clone()));
    }
    stored::decode_reply(&reply.reply).map(ChangeAnswer::Reply).map_err(|e| Status::data_loss(e.to_string()))
}

impl OperatorClient {
    /// Over a channel; messages may have up to `limit` bytes.
    pub fn new(channel: Channel, limit: usize) -> Self {
        let client = Generated::with_interceptor(channel, InjectTrace);
        Self(client.max_decoding_message_size(limit).max_encoding_message_size(limit))
    }

    /// One view as JSON.
    pub async fn view(&self, kind: ViewKind, linearizable: bool) -> Result<String, Status> {
        let deadline = match kind {
            ViewKind::Locks | ViewKind::Doctor => LOOK_DEADLINE,
            ViewKind::Status
            | ViewKind::History
            | ViewKind::Members
            | ViewKind::Changes
            | ViewKind::Cluster
            | ViewKind::Trust
            | ViewKind::Audit => CALL_DEADLINE,
        };
        let request = timed(OperatorViewRequest { linearizable }, deadline);
        let mut client = self.0.clone();
        let reply = match kind {
            ViewKind::Status => client.status(request).await,
            ViewKind::History => client.history(request).await,
            ViewKind::Members => client.members(request).await,
            ViewKind::Changes => client.temporary_changes(request).await,
            ViewKind::Locks => client.locks(request).await,
            ViewKind::Doctor => client.doctor(request).await,
            ViewKind::Cluster => client.cluster_show(request).await,
            ViewKind::Trust => client.trust(request).await,
            ViewKind::Audit => client.audit(request).await,
        };
        Ok(reply?.into_inner().json)
    }

    /// Status views as JSON: one at once and one after each change.
    pub async fn watch(&self) -> Result<impl futures::Stream<Item = Result<String, Status>> + use<>, Status> {
        let frames = self.0.clone().watch(OperatorViewRequest { linearizable: false }).await?.into_inner();
        Ok(futures::StreamExt::map(frames, |frame| frame.map(|f| f.json)))
    }

    /// The text of a record file: what the agent's log holds.
    pub async fn record(&self, linearizable: bool) -> Result<String, Status> {
        let request = timed(OperatorViewRequest { linearizable }, LOOK_DEADLINE);
        let mut pieces = self.0.clone().record(request).await?.into_inner();
        let mut text = String::new();
        while let Some(piece) = pieces.message().await? {
            text.push_str(&piece.json);
        }
        Ok(text)
    }

    /// Asks whether this agent may stop for a moment; answers what it has to wait for, or nothing.
    pub async fn leave(&self) -> Result<String, Status> {
        let request = timed(OperatorLeaveRequest {}, CALL_DEADLINE);
        Ok(self.0.clone().leave(request).await?.into_inner().waits_for)
    }

    /// Makes a plan on the leader.
    pub async fn plan(&self, to: String, strategy: String, adopt: bool) -> Result<Planned, Status> {
        self.rehearsed_plan(to, strategy, adopt, String::new()).await
    }

    /// The same with the times of a rehearsal: the text of a timings file.
    pub async fn rehearsed_plan(
        &self,
        to: String,
        strategy: String,
        adopt: bool,
        timings: String,
    ) -> Result<Planned, Status> {
        self.planned(OperatorPlanRequest { to, strategy, adopt, timings, ..OperatorPlanRequest::default() })
            .await
    }

    /// Makes the plan by which the rollout that stands still can go on.
    pub async fn amended_plan(&self) -> Result<Planned, Status> {
        self.planned(OperatorPlanRequest { amend: true, ..OperatorPlanRequest::default() }).await
    }

    /// Makes the plan that removes what earlier rollouts left, and the failed databases named in `drop`.
    pub async fn clean_up_plan(&self, drop: Vec<String>) -> Result<Planned, Status> {
        self.planned(OperatorPlanRequest { clean_up: true, drop, ..OperatorPlanRequest::default() }).await
    }

    /// Makes the plan that reboots the members' hosts.
    pub async fn reboot_plan(&self) -> Result<Planned, Status> {
        self.planned(OperatorPlanRequest { reboot: true, ..OperatorPlanRequest::default() }).await
    }

    async fn planned(&self, wish: OperatorPlanRequest) -> Result<Planned, Status> {
        let request = timed(wish, LOOK_DEADLINE);
        let r = self.0.clone().plan(request).await?.into_inner();
        Ok(Planned { plan: r.plan, text: r.text, json: r.json, faults: r.faults, warnings: r.warnings })
    }

    /// Looks whether a plan could be carried out.
    pub async fn check(&self, to: String) -> Result<CheckAnswer, Status> {
        let request = timed(crate::pb::OperatorCheckRequest { linearizable: true, to }, LAST_LOOK_DEADLINE);
        let r = self.0.clone().check(request).await?.into_inner();
        Ok(CheckAnswer { json: r.json, text: r.text, blocked: r.blocked, warnings: r.warnings })
    }

    /// Tries an upgrade on copies, or looks how far that is: the JSON of what is known, or why nothing is tried.
    pub async fn trial(&self, request: OperatorTrialRequest) -> Result<Result<String, String>, Status> {
        let r = self.0.clone().trial(timed(request, LAST_LOOK_DEADLINE)).await?.into_inner();
        Ok(if r.faults.is_empty() { Ok(r.json) } else { Err(r.faults) })
    }

    /// Makes a pass for browsers, with this role or, if it is empty, with the caller's.
    pub async fn console(&self, role: String, valid_seconds: u64) -> Result<ConsolePass, Status> {
        let request = timed(OperatorConsoleRequest { role, valid_seconds }, CALL_DEADLINE);
        let r = self.0.clone().console(request).await?.into_inner();
        let (open_until, ends) = (r.open_until_ms, r.ends_ms);
        Ok(ConsolePass {
            pass: r.pass,
            name: r.name,
            role: r.role,
            open_until,
            ends,
            addresses: r.addresses,
            root: r.root,
            id: r.id,
            unlisted: r.unlisted,
            public_url: r.public_url,
        })
    }

    /// Signs a plan file.
    pub async fn approve(
        &self,
        id: String,
        plan: String,
        role: String,
        reference: String,
    ) -> Result<ChangeAnswer, Status> {
        let request = timed(OperatorApproveRequest { request_id: id, plan, reference, role }, LOOK_DEADLINE);
        answer(&self.0.clone().approve(request).await?.into_inner())
    }

    /// Starts a plan, or attaches to it; `anyway` also if the last look found something that would stop it.
    pub async fn apply(
        &self,
        id: String,
        plan: String,
        anyway: bool,
        skip: Vec<String>,
    ) -> Result<ChangeAnswer, Status> {
        self.apply_request(OperatorApplyRequest { request_id: id, plan, anyway, skip, start_at: None }).await
    }

    /// The same with every field.
    pub async fn apply_request(&self, request: OperatorApplyRequest) -> Result<ChangeAnswer, Status> {
        answer(&self.0.clone().apply(timed(request, LAST_LOOK_DEADLINE)).await?.into_inner())
    }

    pub async fn control(&self, id: String, what: Control, reason: String) -> Result<ChangeAnswer, Status> {
        let request = timed(OperatorReasonRequest { request_id: id, reason }, CALL_DEADLINE);
        let mut client = self.0.clone();
        let reply = match what {
            Control::Pause => client.pause(request).await,
            Control::Resume => client.resume(request).await,
            Control::Abort => client.abort(request).await,
        };
        answer(&reply?.into_inner())
    }

    /// Restores the whole set after the point of no return; `accept_loss` as in `Command::Restore`.
    pub async fn restore(
        &self,
        id: String,
        reason: String,
        accept_loss: Option<u64>,
        anyway: bool,
    ) -> Result<ChangeAnswer, Status> {
        let message = OperatorRestoreRequest { request_id: id, reason, accept_loss, anyway: Some(anyway) };
        answer(&self.0.clone().restore(timed(message, rollback_deadline(anyway))).await?.into_inner())
    }

    pub async fn retry(&self, id: String, step: u32) -> Result<ChangeAnswer, Status> {
        let request = timed(OperatorRetryRequest { request_id: id, step }, CALL_DEADLINE);
        answer(&self.0.clone().retry(request).await?.into_inner())
    }

    /// Lets another grant follow a lost or failed one; `to` empty leaves the choice to the election. With `restore_first`
    /// the proven set takes the place of the database before it.
    pub async fn takeover(
        &self,
        id: String,
        database: String,
        to: String,
        restore_first: bool,
        reason: String,
    ) -> Result<ChangeAnswer, Status> {
        let message = OperatorTakeoverRequest { request_id: id, database, to, reason, restore_first };
        answer(&self.0.clone().takeover(timed(message, CALL_DEADLINE)).await?.into_inner())
    }

    /// What a rollback would do and lose, as JSON.
    pub async fn rollback_preview(&self, to: String) -> Result<String, Status> {
        let request = timed(OperatorRollbackPreviewRequest { to }, LOOK_DEADLINE);
        Ok(self.0.clone().rollback_preview(request).await?.into_inner().json)
    }

    /// Approves the rollback of a rollout that has ended.
    pub async fn approve_rollback(
        &self,
        request_id: String,
        rollout: u64,
        reason: String,
    ) -> Result<ChangeAnswer, Status> {
        let message = OperatorRollbackRequest { request_id, rollout, reason, ..Default::default() };
        answer(&self.0.clone().approve_rollback(timed(message, CALL_DEADLINE)).await?.into_inner())
    }

    /// `loss_json` is the `loss` of the preview that was confirmed; empty for none.
    pub async fn rollback(
        &self,
        request_id: String,
        rollout: u64,
        reason: String,
        accept_loss: bool,
        loss_json: String,
        anyway: bool,
    ) -> Result<ChangeAnswer, Status> {
        let deadline = if loss_json.is_empty() { rollback_deadline(anyway) } else { PREVIEW_DEADLINE };
        let message = OperatorRollbackRequest {
            request_id,
            rollout,
            reason,
            accept_loss,
            anyway: Some(anyway),
            loss_json,
        };
        answer(&self.0.clone().rollback(timed(message, deadline)).await?.into_inner())
    }

    pub async fn include(&self, id: String, member: String, reason: String) -> Result<ChangeAnswer, Status> {
        let message = OperatorNameRequest { request_id: id, name: member, reason };
        answer(&self.0.clone().include(timed(message, CALL_DEADLINE)).await?.into_inner())
    }

    /// Accepts the installed release with the present schemas.
    pub async fn accept_schema(&self, request_id: String, reason: String) -> Result<ChangeAnswer, Status> {
        let request = timed(OperatorReasonRequest { request_id, reason }, LAST_LOOK_DEADLINE);
        answer(&self.0.clone().accept_schema(request).await?.into_inner())
    }

    /// Accepts a temporary change that will not be reverted.
    pub async fn accept_change(
        &self,
        id: String,
        key: String,
        reason: String,
    ) -> Result<ChangeAnswer, Status> {
        let request = timed(OperatorAcceptChangeRequest { request_id: id, key, reason }, CALL_DEADLINE);
        answer(&self.0.clone().accept_change(request).await?.into_inner())
    }

    pub async fn cluster_apply(
        &self,
        id: String,
        file_name: String,
        text: String,
        profile: String,
    ) -> Result<ChangeAnswer, Status> {
        let message = OperatorClusterApplyRequest { request_id: id, file_name, text, profile };
        answer(&self.0.clone().cluster_apply(timed(message, CALL_DEADLINE)).await?.into_inner())
    }

    /// Makes a join token; answers its text and until when it is valid (unix ms).
    pub async fn token_create(
        &self,
        id: String,
        member: String,
        valid: Duration,
    ) -> Result<(String, u64), Status> {
        let message = OperatorTokenCreateRequest { request_id: id, member, valid_seconds: valid.as_secs() };
        let reply = self.0.clone().token_create(timed(message, CALL_DEADLINE)).await?.into_inner();
        Ok((reply.token, reply.expires_ms))
    }

    pub async fn issue(
        &self,
        id: String,
        name: String,
        role: String,
        csr: Vec<u8>,
        days: u32,
    ) -> Result<Issued, Status> {
        let message = OperatorIssueRequest { request_id: id, name, role, csr, days };
        let r = self.0.clone().issue(timed(message, CALL_DEADLINE)).await?.into_inner();
        Ok(Issued { chain: r.chain, roots: r.roots, addresses: r.addresses })
    }

    /// Ends the certificate or link `id` of `name`; with an empty `id` all links.
    pub async fn revoke_credential(
        &self,
        request_id: String,
        name: String,
        id: String,
        reason: String,
    ) -> Result<ChangeAnswer, Status> {
        let message = OperatorRevokeCredentialRequest { request_id, name, id, reason };
        answer(&self.0.clone().revoke_credential(timed(message, CALL_DEADLINE)).await?.into_inner())
    }

    /// Lets these people, or `all`, renew their certificates.
    pub async fn permit_renewal(
        &self,
        request_id: String,
        names: Vec<String>,
        all: bool,
    ) -> Result<ChangeAnswer, Status> {
        let message = OperatorPermitRenewalRequest { request_id, names, all };
        answer(&self.0.clone().permit_renewal(timed(message, CALL_DEADLINE)).await?.into_inner())
    }

    /// Revokes, removes, adds a vote or ends a roll-over; `name` is empty for the latter.
    pub async fn change_trust(
        &self,
        id: String,
        what: TrustChange,
        name: String,
        reason: String,
    ) -> Result<ChangeAnswer, Status> {
        let request = timed(OperatorNameRequest { request_id: id, name, reason }, CALL_DEADLINE);
        let mut client = self.0.clone();
        let reply = match what {
            TrustChange::Revoke => client.revoke(request).await,
            TrustChange::MemberRemove => client.member_remove(request).await,
            TrustChange::AddVoter => client.add_voter(request).await,
            TrustChange::CaFinish => client.ca_finish(request).await,
        };
        answer(&reply?.into_inner())
    }

    /// Introduces a new authority: its root, its issuing certificate with key, and that certificate as the old root
    /// signed it (may be empty); all DER.
    pub async fn ca_rotate(
        &self,
        id: String,
        root: Vec<u8>,
        certificate: Vec<u8>,
        key: Vec<u8>,
        cross: Vec<u8>,
    ) -> Result<ChangeAnswer, Status> {
        let issuing = Some(IssuingAuthority { certificate, key });
        let message = OperatorCaRotateRequest { request_id: id, root, issuing, cross };
        answer(&self.0.clone().ca_rotate(timed(message, CALL_DEADLINE)).await?.into_inner())
    }
}
