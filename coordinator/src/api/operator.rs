//! The `Operator` service: people and scripts read and decide. Every call checks the role its comment in the proto
//! file names, before anything else.

use super::{
    Api,
    answer::{bad, faulty, group_status},
    asked::{reasoned, span},
    exclude::exclusion,
    people,
    readers::shown_to,
    records, rights,
};
use crate::limits;
use futures::Stream;
use lockkeeper_core::{
    identity::{Actor, Right, Role},
    ids::{ActorName, DatabaseName, MemberName, PlanHash, StepId},
    plan::ChangeKey,
    rollout::{Command, Reply, TrustCommand, stored},
};
use lockkeeper_proto::pb::{OperatorCheckRequest, OperatorSubmitRequest, OperatorWithdrawRequest};
use lockkeeper_proto::{
    pb::{
        OperatorAcceptChangeRequest, OperatorApplyRequest, OperatorApproveRequest, OperatorCaRotateRequest,
        OperatorCancelRequest, OperatorCheckReply, OperatorClusterApplyRequest, OperatorConsoleReply,
        OperatorConsoleRequest, OperatorExcludeRequest, OperatorIssueReply, OperatorIssueRequest,
        OperatorLeaveReply, OperatorLeaveRequest, OperatorLogsRequest, OperatorNameRequest,
        OperatorNotifyTestRequest, OperatorPermitRenewalRequest, OperatorPlanReply, OperatorPlanRequest,
        OperatorReasonRequest, OperatorReply, OperatorRestoreRequest, OperatorRetryRequest,
        OperatorRevokeCredentialRequest, OperatorRollbackPreviewRequest, OperatorRollbackRequest,
        OperatorTakeoverRequest, OperatorTokenCreateReply, OperatorTokenCreateRequest, OperatorTrialReply,
        OperatorTrialRequest, OperatorView, OperatorViewRequest,
        operator_server::{Operator, OperatorServer},
    },
    port::Group as _,
};
use std::{collections::BTreeSet, pin::Pin};
use tonic::{Request, Response, Status};

pub fn operator_service(api: Api) -> OperatorServer<OperatorApi> {
    OperatorServer::new(OperatorApi(api))
        .max_decoding_message_size(limits::MESSAGE_MAX)
        .max_encoding_message_size(limits::MESSAGE_MAX)
}

/// The answer to a call that changes something.
type Changed = Result<Response<OperatorReply>, Status>;

pub struct OperatorApi(pub(super) Api);

impl OperatorApi {
    pub(super) fn actor<T>(&self, request: &Request<T>, right: Right) -> Result<Actor, Status> {
        let view = self.0.group.follow().borrow().clone();
        rights::actor(request, right, &view.state.trust, &self.0.local, self.0.me.as_str())
    }

    pub(super) async fn changed(
        &self,
        id: String,
        actor: Actor,
        span: tracing::Span,
        command: Command,
    ) -> Changed {
        Ok(answered(&self.0.change(id, actor, span, command).await?))
    }
}

fn answered(reply: &Reply) -> Response<OperatorReply> {
    Response::new(OperatorReply { reply: stored::encode_reply(reply), faults: String::new() })
}

#[tonic::async_trait]
impl Operator for OperatorApi {
    async fn status(&self, request: Request<OperatorViewRequest>) -> Result<Response<OperatorView>, Status> {
        self.shown(request, Api::status_json).await
    }

    type WatchStream = Pin<Box<dyn Stream<Item = Result<OperatorView, Status>> + Send>>;

    async fn watch(
        &self,
        request: Request<OperatorViewRequest>,
    ) -> Result<Response<Self::WatchStream>, Status> {
        let (audience, api) = (self.audience(&request)?, self.0.clone());
        let mut views = api.group.follow();
        let frames = async_stream::stream! {
            loop {
                api.sightings.refresh().await;
                let view = shown_to(audience, &views.borrow_and_update().clone());
                yield Ok(OperatorView { json: audience.json(api.status_json(&view)) });
                if views.changed().await.is_err() {
                    return;
                }
            }
        };
        Ok(Response::new(Box::pin(frames)))
    }

    async fn history(&self, request: Request<OperatorViewRequest>) -> Result<Response<OperatorView>, Status> {
        self.shown(request, Api::history_json).await
    }

    async fn members(&self, request: Request<OperatorViewRequest>) -> Result<Response<OperatorView>, Status> {
        self.shown(request, Api::members_json).await
    }

    async fn temporary_changes(
        &self,
        request: Request<OperatorViewRequest>,
    ) -> Result<Response<OperatorView>, Status> {
        self.shown(request, Api::changes_json).await
    }

    async fn locks(&self, request: Request<OperatorViewRequest>) -> Result<Response<OperatorView>, Status> {
        let (view, audience) = self.seen(&request).await?;
        Ok(Response::new(OperatorView { json: audience.json(self.0.locks_json(&view).await) }))
    }

    async fn doctor(&self, request: Request<OperatorViewRequest>) -> Result<Response<OperatorView>, Status> {
        let (view, audience) = self.seen(&request).await?;
        Ok(Response::new(OperatorView { json: audience.json(self.0.doctor_json(&view).await) }))
    }

    async fn cluster_show(
        &self,
        request: Request<OperatorViewRequest>,
    ) -> Result<Response<OperatorView>, Status> {
        self.verbatim(request, Api::cluster_json).await
    }

    async fn audit(&self, request: Request<OperatorViewRequest>) -> Result<Response<OperatorView>, Status> {
        self.verbatim(request, Api::audit_json).await
    }

    type RecordStream = Pin<Box<dyn Stream<Item = Result<OperatorView, Status>> + Send>>;

    async fn record(
        &self,
        request: Request<OperatorViewRequest>,
    ) -> Result<Response<Self::RecordStream>, Status> {
        self.actor(&request, Right::Administer)?;
        let view = self.0.view(request.get_ref().linearizable).await.map_err(|e| group_status(&e))?;
        let text = self.0.record(&view)?;
        let pieces = records::pieces(&text).into_iter().map(|json| Ok(OperatorView { json }));
        Ok(Response::new(Box::pin(futures::stream::iter(pieces.collect::<Vec<_>>()))))
    }

    async fn leave(
        &self,
        request: Request<OperatorLeaveRequest>,
    ) -> Result<Response<OperatorLeaveReply>, Status> {
        self.actor(&request, Right::Operate)?;
        Ok(Response::new(OperatorLeaveReply { waits_for: self.0.leave().await? }))
    }

    async fn plan(
        &self,
        request: Request<OperatorPlanRequest>,
    ) -> Result<Response<OperatorPlanReply>, Status> {
        let (audience, wish) = (self.audience(&request)?, request.into_inner());
        let made = match (wish.amend, wish.clean_up) {
            (true, _) => self.0.amend_plan(audience).await,
            (false, true) => self.0.clean_up_plan(wish.drop, audience).await,
            (false, false) => self.0.make_plan(wish, audience).await,
        };
        made.map(Response::new)
    }

    async fn check(
        &self,
        request: Request<OperatorCheckRequest>,
    ) -> Result<Response<OperatorCheckReply>, Status> {
        self.0.check(&request.get_ref().to, self.audience(&request)?).await.map(Response::new)
    }

    async fn trial(
        &self,
        request: Request<OperatorTrialRequest>,
    ) -> Result<Response<OperatorTrialReply>, Status> {
        let actor = self.actor(&request, Right::Operate)?;
        self.0.trial(&actor, request.into_inner()).await.map(Response::new)
    }

    async fn console(
        &self,
        request: Request<OperatorConsoleRequest>,
    ) -> Result<Response<OperatorConsoleReply>, Status> {
        let actor = self.actor(&request, Right::Read)?;
        self.0.let_in(actor, &request).await.map(Response::new)
    }

    async fn submit(&self, request: Request<OperatorSubmitRequest>) -> Changed {
        let actor = self.actor(&request, Right::Operate)?;
        let (span, r) = (span(&request, "submit"), request.into_inner());
        let plan = match self.0.submitted(&actor, &r.plan).await? {
            Ok(plan) => plan,
            Err(refusal) => return Ok(Response::new(refusal)),
        };
        if let Err(faults) = self.0.may_start(&actor, &plan, None).await? {
            return Ok(faulty(faults));
        }
        self.changed(r.request_id, actor, span, Command::Submit { plan: Box::new(plan) }).await
    }

    async fn pending(&self, request: Request<OperatorViewRequest>) -> Result<Response<OperatorView>, Status> {
        self.verbatim(request, Api::pending_json).await
    }

    async fn withdraw(&self, request: Request<OperatorWithdrawRequest>) -> Changed {
        let actor = self.actor(&request, Right::Approve).or_else(|_| self.actor(&request, Right::Operate))?;
        let (span, r) = (span(&request, "withdraw"), request.into_inner());
        let command = Command::Withdraw { plan: PlanHash(r.plan_hash), reason: r.reason };
        self.changed(r.request_id, actor, span, command).await
    }

    async fn approve(&self, request: Request<OperatorApproveRequest>) -> Changed {
        let actor = self.actor(&request, Right::Approve)?;
        let span = span(&request, "approve");
        let credential = rights::credential(&request);
        let r = request.into_inner();
        let role: Role = r.role.parse().map_err(|e| bad("role", e))?;
        if !role.may(Right::Approve) {
            return Err(bad("role", format!("{role} cannot approve; allowed: approver, admin")));
        }
        let plan = match self.0.submitted(&actor, &r.plan).await? {
            Ok(plan) => plan,
            Err(refusal) => return Ok(Response::new(refusal)),
        };
        rights::counts(&actor, &plan.policy)?;
        // Nobody shall put a name under what can't be applied any more.
        if let Err(faults) = self.0.may_start(&actor, &plan, None).await? {
            return Ok(faulty(faults));
        }
        let credential = credential.filter(|_| self.0.lists_credentials());
        let command = Command::Approve { plan: plan.hash, reference: r.reference, credential };
        self.changed(r.request_id, actor, span, command).await
    }

    async fn apply(&self, request: Request<OperatorApplyRequest>) -> Changed {
        let actor = self.actor(&request, Right::Operate)?;
        let span = span(&request, "apply");
        let r = request.into_inner();
        let plan = match self.0.submitted(&actor, &r.plan).await? {
            Ok(plan) => plan,
            Err(refusal) => return Ok(Response::new(refusal)),
        };
        let mut skipped = BTreeSet::from_iter(r.skip);
        // For the audit, where every agent can record it. No finding has this code.
        if r.anyway
            && self.0.group.follow().borrow().state.floor()
                >= lockkeeper_core::rollout::health::OBSERVED_FEATURE
        {
            skipped.insert("all".to_owned());
        }
        let checks = !r.anyway && !self.0.refuses_start(&actor, &plan);
        if let Err(faults) = self.0.may_start(&actor, &plan, checks.then(|| skipped.clone())).await? {
            return Ok(faulty(faults));
        }
        let start_at = r.start_at.map(lockkeeper_core::time::LogTime);
        self.changed(r.request_id, actor, span, Command::Apply { plan: Box::new(plan), skipped, start_at })
            .await
    }

    async fn pause(&self, request: Request<OperatorReasonRequest>) -> Changed {
        let actor = self.actor(&request, Right::Operate)?;
        let span = span(&request, "pause");
        let r = request.into_inner();
        self.changed(r.request_id, actor, span, Command::Pause { reason: reasoned(r.reason)? }).await
    }

    async fn resume(&self, request: Request<OperatorReasonRequest>) -> Changed {
        let actor = self.actor(&request, Right::Operate)?;
        let span = span(&request, "resume");
        self.changed(request.into_inner().request_id, actor, span, Command::Resume).await
    }

    async fn abort(&self, request: Request<OperatorReasonRequest>) -> Changed {
        let actor = self.actor(&request, Right::Operate)?;
        let span = span(&request, "abort");
        let r = request.into_inner();
        self.changed(r.request_id, actor, span, Command::Abort { reason: r.reason }).await
    }

    async fn restore(&self, request: Request<OperatorRestoreRequest>) -> Changed {
        let actor = self.actor(&request, Right::Operate)?;
        let anyway = request.get_ref().anyway();
        let (span, r) = (span(&request, "restore"), request.into_inner());
        let command = Command::Restore { reason: r.reason, accept_loss: r.accept_loss };
        if !anyway {
            self.0.may_go_back(&actor, &command).await?;
        }
        self.changed(r.request_id, actor, span, command).await
    }

    async fn rollback_preview(
        &self,
        request: Request<OperatorRollbackPreviewRequest>,
    ) -> Result<Response<OperatorView>, Status> {
        let json = self.0.rollback_json(&request.get_ref().to, self.audience(&request)?).await?;
        Ok(Response::new(OperatorView { json }))
    }

    async fn approve_rollback(&self, request: Request<OperatorRollbackRequest>) -> Changed {
        let actor = self.actor(&request, Right::Approve)?;
        let command = self.0.rollback_approval(&actor, &request).await?;
        let span = span(&request, "approve-rollback");
        self.changed(request.into_inner().request_id, actor, span, command).await
    }

    async fn rollback(&self, request: Request<OperatorRollbackRequest>) -> Changed {
        let actor = self.actor(&request, Right::Operate)?;
        let (span, r) = (span(&request, "rollback"), request.into_inner());
        let (id, command) = (r.request_id.clone(), self.0.checked_rollback(&actor, r).await?);
        self.changed(id, actor, span, command).await
    }

    async fn cancel(&self, request: Request<OperatorCancelRequest>) -> Changed {
        let actor = self.actor(&request, Right::Operate)?;
        let (span, r) = (span(&request, "cancel"), request.into_inner());
        self.changed(r.request_id, actor, span, Command::Cancel { step: StepId(r.step), reason: r.reason })
            .await
    }

    async fn logs(&self, request: Request<OperatorLogsRequest>) -> Result<Response<OperatorView>, Status> {
        self.actor(&request, Right::Operate)?;
        Ok(Response::new(OperatorView { json: self.0.logs_json(request.get_ref()).await? }))
    }

    async fn notify_test(
        &self,
        request: Request<OperatorNotifyTestRequest>,
    ) -> Result<Response<OperatorView>, Status> {
        let actor = self.actor(&request, Right::Operate)?;
        Ok(Response::new(OperatorView { json: self.0.notify_test(request.get_ref(), &actor.name).await? }))
    }

    async fn retry(&self, request: Request<OperatorRetryRequest>) -> Changed {
        let actor = self.actor(&request, Right::Operate)?;
        let span = span(&request, "retry");
        let r = request.into_inner();
        self.changed(r.request_id, actor, span, Command::Retry { step: StepId(r.step) }).await
    }

    async fn takeover(&self, request: Request<OperatorTakeoverRequest>) -> Changed {
        let actor = self.actor(&request, Right::Operate)?;
        let span = span(&request, "takeover");
        let r = request.into_inner();
        let database: DatabaseName = r.database.parse().map_err(|e| bad("database", e))?;
        let to = Some(r.to).filter(|to| !to.is_empty());
        let to = to.map(|to| to.parse::<MemberName>()).transpose().map_err(|e| bad("to", e))?;
        let command =
            Command::Takeover { database, to, restore_first: r.restore_first, reason: reasoned(r.reason)? };
        self.changed(r.request_id, actor, span, command).await
    }

    async fn exclude(&self, request: Request<OperatorExcludeRequest>) -> Changed {
        let actor = self.actor(&request, Right::Operate)?;
        let span = span(&request, "exclude");
        let r = request.into_inner();
        let id = r.request_id.clone();
        match exclusion(&self.0, r).await? {
            Ok(command) => self.changed(id, actor, span, command).await,
            Err(rejection) => Ok(answered(&Reply::Rejected(rejection))),
        }
    }

    async fn include(&self, request: Request<OperatorNameRequest>) -> Changed {
        let actor = self.actor(&request, Right::Operate)?;
        let span = span(&request, "include");
        let r = request.into_inner();
        let member: MemberName = r.name.parse().map_err(|e| bad("member", e))?;
        let command = Command::Include { member, reason: reasoned(r.reason)? };
        self.changed(r.request_id, actor, span, command).await
    }

    async fn accept_schema(&self, request: Request<OperatorReasonRequest>) -> Changed {
        let actor = self.actor(&request, Right::Operate)?;
        let (span, r) = (span(&request, "accept-schema"), request.into_inner());
        self.changed(r.request_id, actor, span, super::accept::acceptance(&self.0, r.reason).await?).await
    }

    async fn accept_change(&self, request: Request<OperatorAcceptChangeRequest>) -> Changed {
        let actor = self.actor(&request, Right::Operate)?;
        let span = span(&request, "accept-owed");
        let r = request.into_inner();
        let command = Command::AcceptChange { key: ChangeKey(r.key), reason: r.reason };
        self.changed(r.request_id, actor, span, command).await
    }

    async fn cluster_apply(&self, request: Request<OperatorClusterApplyRequest>) -> Changed {
        let actor = self.actor(&request, Right::Administer)?;
        let span = span(&request, "cluster-apply");
        let r = request.into_inner();
        let command = match self.0.read_cluster(&r.file_name, r.text, r.profile) {
            Ok(command) => command,
            Err(faults) => return Ok(faulty(faults)),
        };
        self.changed(r.request_id, actor, span, command).await
    }

    async fn token_create(
        &self,
        request: Request<OperatorTokenCreateRequest>,
    ) -> Result<Response<OperatorTokenCreateReply>, Status> {
        let actor = self.actor(&request, Right::Administer)?;
        let span = span(&request, "token-create");
        let r = request.into_inner();
        self.0.join_token(actor, span, r).await.map(Response::new)
    }

    async fn issue(
        &self,
        request: Request<OperatorIssueRequest>,
    ) -> Result<Response<OperatorIssueReply>, Status> {
        let actor = self.actor(&request, Right::Administer)?;
        let span = span(&request, "issue");
        self.0.issue(actor, span, request.into_inner()).await.map(Response::new)
    }

    async fn revoke_credential(&self, request: Request<OperatorRevokeCredentialRequest>) -> Changed {
        let actor = self.actor(&request, Right::Read)?;
        let (span, r) = (span(&request, "revoke-credential"), request.into_inner());
        self.changed(r.request_id.clone(), actor, span, people::revocation(r)?).await
    }

    async fn permit_renewal(&self, request: Request<OperatorPermitRenewalRequest>) -> Changed {
        let actor = self.actor(&request, Right::Administer)?;
        let (span, r) = (span(&request, "permit-renewal"), request.into_inner());
        self.changed(r.request_id.clone(), actor, span, people::renewal_permit(&r)?).await
    }

    async fn trust(&self, request: Request<OperatorViewRequest>) -> Result<Response<OperatorView>, Status> {
        self.verbatim(request, Api::trust_json).await
    }

    async fn revoke(&self, request: Request<OperatorNameRequest>) -> Changed {
        let actor = self.actor(&request, Right::Administer)?;
        let span = span(&request, "revoke");
        let r = request.into_inner();
        let name: ActorName = r.name.parse().map_err(|e| bad("name", e))?;
        let command = TrustCommand::OperatorRevoke { name, reason: r.reason };
        self.changed(r.request_id, actor, span, Command::Trust(command)).await
    }

    async fn member_remove(&self, request: Request<OperatorNameRequest>) -> Changed {
        let actor = self.actor(&request, Right::Administer)?;
        let span = span(&request, "member-remove");
        let r = request.into_inner();
        let member: MemberName = r.name.parse().map_err(|e| bad("name", e))?;
        let command = TrustCommand::MemberRemove { member, reason: r.reason };
        self.changed(r.request_id, actor, span, Command::Trust(command)).await
    }

    async fn add_voter(&self, request: Request<OperatorNameRequest>) -> Changed {
        let actor = self.actor(&request, Right::Administer)?;
        let span = span(&request, "add-voter");
        let r = request.into_inner();
        let member: MemberName = r.name.parse().map_err(|e| bad("name", e))?;
        self.changed(r.request_id, actor, span, Command::Trust(TrustCommand::AddVoter { member })).await
    }

    async fn ca_rotate(&self, request: Request<OperatorCaRotateRequest>) -> Changed {
        let actor = self.actor(&request, Right::Administer)?;
        let span = span(&request, "ca-rotate");
        let r = request.into_inner();
        let id = r.request_id.clone();
        let command = self.0.ca_rotate_command(r)?;
        self.changed(id, actor, span, command).await
    }

    async fn ca_finish(&self, request: Request<OperatorNameRequest>) -> Changed {
        let actor = self.actor(&request, Right::Administer)?;
        let span = span(&request, "ca-finish");
        let id = request.into_inner().request_id;
        self.changed(id, actor, span, Command::Trust(TrustCommand::CaFinish)).await
    }
}
