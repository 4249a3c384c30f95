//! What the console does for people: lets them in, and asks on their behalf what the command line asks by gRPC.

use super::{
    Api,
    answer::{applied, bad},
    asked::reasoned,
    operator::OperatorApi,
    plans::precondition,
    readers::shown_to,
    rights,
};
use crate::console::{Pass, unwritten};
use lockkeeper_core::{
    identity::{Actor, Right, Role},
    ids::{CredentialId, RolloutId},
    observe::OutputQuery,
    plan::{Glyphs, PlanReport},
    rollout::{
        Command, Reply, TrustCommand,
        advice::{Advice, Choice},
        people::PeopleCommand,
        state::Approval,
        stored,
    },
    time::LogTime,
    view::rollback::ShownLoss,
    view::{Audience, logs::LogsView},
};
use lockkeeper_pages::{
    actions::{self, Open, Visitor},
    dialog::{self, Confirmation, Dialog},
    printable,
};
use lockkeeper_proto::{
    pb::{
        OperatorApplyRequest, OperatorApproveRequest, OperatorConsoleReply, OperatorConsoleRequest,
        OperatorLogsRequest, OperatorReasonRequest, OperatorReply, OperatorRollbackRequest,
        OperatorWithdrawRequest, operator_server::Operator as _,
    },
    port::Group as _,
    transport::{code_of, coded_status, peer_info},
};
use tonic::{Code, Request, Response, Status};

/// The longest life of a link, in seconds: that of a person's certificate by default.
const LINK_SECONDS_MAX: u64 = 30 * 24 * 3_600;

/// The answer to a click on a button that has gone meanwhile.
const OUTDATED: &str = "This is no longer possible: the state has changed.";

impl Api {
    /// A pass for browsers, and the addresses to open with it. From now on they are let in without a certificate.
    pub(super) async fn let_in(
        &self,
        actor: Actor,
        request: &Request<OperatorConsoleRequest>,
    ) -> Result<OperatorConsoleReply, Status> {
        let (certificate, asked) = (rights::credential(request), request.get_ref());
        if asked.valid_seconds > LINK_SECONDS_MAX {
            return Err(bad("valid", "a link lasts at most 30 days"));
        }
        let role = match asked.role.as_str() {
            "" => actor.role,
            role => role.parse::<Role>().map_err(|e| bad("role", e))?,
        };
        if actor.role.shared_with(role) != role {
            let text = format!(
                "LK3027: {} has the role {}, and can create links only for that role or viewer",
                actor.name, actor.role
            );
            return Err(coded_status(Code::PermissionDenied, "LK3027", text));
        }
        let (_, mut addresses) = self.token_parts()?;
        let mine = self.group.follow().borrow().state.nodes.get(&self.me).map(|node| node.address.clone());
        if let Some(mine) = mine {
            addresses.retain(|address| *address != mine);
            addresses.insert(0, mine);
        }
        self.issues()?;
        let id = CredentialId(format!("{:032x}", rand::random::<u128>()));
        let now = self.clock.wall_ms();
        let mut short = Pass::made(actor.name.clone(), role, now);
        short.credentials = std::iter::once(id.clone()).chain(certificate.clone()).collect();
        let until = match asked.valid_seconds {
            0 if role == Role::Viewer => short.ends,
            0 => short.until,
            seconds => now + seconds * 1000,
        };
        let certificate_ends =
            peer_info(request).ok().and_then(|info| Some(info.certificate.as_ref()?.1.not_after_ms));
        let mut pass = short.clone().open_until(until.min(certificate_ends.unwrap_or(u64::MAX)));
        let mut unlisted = "";
        if self.lists_credentials() {
            let link = PeopleCommand::Link {
                id: id.clone(),
                role,
                expires: LogTime(pass.ends),
                parent: certificate,
            };
            let command = Command::Trust(TrustCommand::People(link));
            match self.change(id.to_string(), actor, tracing::Span::current(), command).await {
                Ok(reply) => applied(reply)?,
                // People need to see most when the group cannot decide.
                Err(_) => {
                    (pass.role, unlisted) =
                        (Role::Viewer, "this agent reaches no quorum, so the link can only view")
                }
            }
        } else {
            unlisted = "some agents are too old for this; update them";
        }
        if !unlisted.is_empty() {
            // A link that the log does not list gets no long life.
            (pass.until, pass.ends) = (pass.until.min(short.ends), short.ends);
        }
        let signed = pass.signed(&self.keys);
        let signed =
            signed.ok_or_else(|| precondition("LK3107", "this node holds no issuing key".to_owned()))?;
        self.guests.welcome(short.ends);
        Ok(OperatorConsoleReply {
            id: id.0,
            public_url: self.public_url.get().cloned().unwrap_or_default(),
            unlisted: unlisted.to_owned(),
            pass: signed,
            name: pass.name,
            role: pass.role.to_string(),
            open_until_ms: pass.until,
            ends_ms: pass.ends,
            addresses,
            root: self.keys.roots().pop().unwrap_or_default(),
        })
    }

    /// What a person reads before approving or starting a plan: what it does, the question, and who signed it already.
    pub(crate) async fn explain(&self, by: &Actor, plan: &str) -> Result<serde_json::Value, String> {
        let plan = match self.submitted(by, plan).await {
            Ok(Ok(plan)) => plan,
            Ok(Err(refusal)) => return Err(told(Ok(refusal)).err().unwrap_or_default()),
            Err(status) => return Err(status.message().to_owned()),
        };
        let state = self.group.follow().borrow().state.clone();
        let state = Audience::of(by.role).state(&state);
        let signed = state.approvals.get(&plan.hash).into_iter().flatten();
        let counts = |by: &Actor| {
            state.trust.role_within(&by.name, by.role).is_some_and(|role| role.may(Right::Approve))
        };
        let signed: Vec<&Approval> = signed.filter(|approval| counts(&approval.actor)).collect();
        let issuers: Vec<_> =
            signed.iter().map(|approval| Some(&approval.certificate.as_ref()?.issued_by)).collect();
        let signed: Vec<&str> = signed.iter().map(|approval| approval.actor.name.as_str()).collect();
        let report = PlanReport::new(&plan, None, Vec::new());
        let visitor = Visitor { state: &state, actor: by, quorum: true };
        Ok(serde_json::json!({
            "dialog": dialog::plan(&visitor, &plan, LogTime(self.clock.wall_ms()), &unwritten),
            "text": report.text(Glyphs::Unicode),
            "question": plan.question(),
            "needs": report.needs,
            "signed": signed,
            "issuers": issuers,
        }))
    }

    /// The question behind a button, as things stand now.
    pub(crate) async fn dialog(&self, actor: &Actor, open: Open) -> Result<Dialog, String> {
        let audience = Audience::of(actor.role);
        let view = self.group.read().await.map_err(|error| error.to_string())?;
        let view = shown_to(audience, &view);
        let visitor = Visitor { state: &view.state, actor, quorum: true };
        Ok(match open {
            Open::Plan { hash } => {
                let submission =
                    view.state.submission.as_ref().filter(|s| s.plan.hash == hash && s.withdrawn.is_none());
                dialog::plan(
                    &visitor,
                    &submission.ok_or(OUTDATED)?.plan,
                    LogTime(self.clock.wall_ms()),
                    &unwritten,
                )
            }
            Open::Withdraw { hash } => dialog::withdraw(&visitor, hash),
            Open::Pause => dialog::pause(),
            Open::Advice { rollout, choice } => {
                let shown =
                    self.status(&view).rollout.filter(|shown| shown.id == rollout.0).ok_or(OUTDATED)?;
                let mut advised =
                    shown.why.into_iter().flat_map(|why| why.actions).chain([Advice::from(Choice::Abort)]);
                dialog::advice(rollout, &advised.find(|advice| advice.choice == choice).ok_or(OUTDATED)?)
            }
            Open::Rollback | Open::RollbackAgain => {
                let mut preview =
                    self.rollback_view("", audience).await.map_err(|status| status.message().to_owned())?;
                if open == Open::RollbackAgain {
                    preview.loss = preview.loss.map(ShownLoss::at_any_count);
                }
                dialog::rollback(&visitor, &preview, &unwritten)
            }
            Open::File | Open::Log { .. } => return Err("this button asks no question".to_owned()),
        })
    }

    /// A part of a step's output, for those who may run `lockkeeper logs`.
    pub(crate) async fn step_log(&self, pass: &Pass, query: OutputQuery) -> Result<LogsView, String> {
        let OutputQuery { rollout, step, attempt, offset } = query;
        let message = OperatorLogsRequest { rollout: rollout.0, step: step.0, attempt: attempt.0, offset };
        let answer = OperatorApi(self.clone()).logs(self.request(pass, message)).await;
        let json = answer.map_err(|status| status.message().to_owned())?.into_inner().json;
        let mut view: LogsView =
            serde_json::from_slice(json.as_bytes()).map_err(|error| error.to_string())?;
        view.report = printable(&view.report);
        if let Some(part) = &mut view.output {
            part.text = printable(&part.text);
        }
        Ok(view)
    }

    /// Does what the same call of the command line does, with its rights and its refusals. Answers what was committed, or why
    /// nothing was.
    ///
    /// The page may have given the same request to an agent that fell silent. If that one has committed it, the checks here would
    /// refuse what is already done, so the log's answer counts.
    pub(crate) async fn ask(&self, pass: &Pass, id: String, ask: Confirmation) -> Result<String, String> {
        let logged = || {
            let state = self.group.follow().borrow().state.clone();
            state.requests.iter().find(|(known, _)| known.0 == id).map(|(_, reply)| replied(reply))
        };
        if let Some(answer) = logged() {
            return answer;
        }
        self.carry_out(pass, id.clone(), ask).await.or_else(|why| logged().unwrap_or(Err(why)))
    }

    async fn carry_out(&self, pass: &Pass, request_id: String, ask: Confirmation) -> Result<String, String> {
        let service = OperatorApi(self.clone());
        let with_reason = |reason: String| {
            self.request(pass, OperatorReasonRequest { request_id: request_id.clone(), reason })
        };
        let answer = match ask {
            Confirmation::Approve { plan, reference } => {
                let message =
                    OperatorApproveRequest { request_id, plan, reference, role: pass.role.to_string() };
                service.approve(self.request(pass, message)).await
            }
            Confirmation::Apply { plan } => {
                let message = OperatorApplyRequest {
                    request_id,
                    plan,
                    anyway: false,
                    skip: Vec::new(),
                    start_at: None,
                };
                service.apply(self.request(pass, message)).await
            }
            Confirmation::Withdraw { hash, reason } => {
                let reason = reasoned(reason).map_err(|status| status.message().to_owned())?;
                service
                    .withdraw(
                        self.request(pass, OperatorWithdrawRequest { request_id, plan_hash: hash.0, reason }),
                    )
                    .await
            }
            Confirmation::Pause { reason } => service.pause(with_reason(reason)).await,
            Confirmation::Resume => service.resume(with_reason(String::new())).await,
            Confirmation::Abort { reason } => service.abort(with_reason(reason)).await,
            Confirmation::Advice { rollout, choice, reason } => {
                service.follow_advice(with_reason(reason), rollout, &choice).await
            }
            Confirmation::Rollback { rollout, accept_loss, loss, reason } => {
                let message = OperatorRollbackRequest {
                    request_id,
                    rollout: rollout.0,
                    reason,
                    accept_loss,
                    anyway: Some(false),
                    loss_json: loss.map(|loss| serde_json::json!(loss).to_string()).unwrap_or_default(),
                };
                service.rollback(self.request(pass, message)).await
            }
            Confirmation::ApproveRollback { rollout, reason } => {
                let message =
                    OperatorRollbackRequest { request_id, rollout: rollout.0, reason, ..Default::default() };
                service.approve_rollback(self.request(pass, message)).await
            }
        };
        told(answer.map(Response::into_inner))
    }

    /// A request on behalf of the person with `pass`.
    fn request<T>(&self, pass: &Pass, message: T) -> Request<T> {
        let mut request = Request::new(message);
        request.extensions_mut().insert(pass.actor(self.me.as_str()));
        if let Some(credential) = pass.credentials.first() {
            request.extensions_mut().insert(credential.clone());
        }
        request
    }
}

impl OperatorApi {
    async fn follow_advice(
        &self,
        request: Request<OperatorReasonRequest>,
        rollout: RolloutId,
        choice: &Choice,
    ) -> Result<Response<OperatorReply>, Status> {
        let actor = self.actor(&request, Right::Operate)?;
        let OperatorReasonRequest { request_id, reason } = request.into_inner();
        let reason = if actions::needs_reason(choice) { reasoned(reason)? } else { reason };
        let command =
            actions::command(choice, reason).ok_or_else(|| bad("choice", "it needs the command line"))?;
        // A dialog may have stood open for long, and the same takeover means something else after another attempt.
        let open = Open::Advice { rollout, choice: choice.clone() };
        self.0.dialog(&actor, open).await.map_err(|why| precondition("LK3009", why))?;
        self.0.may_go_back(&actor, &command).await?;
        self.changed(request_id, actor, tracing::Span::current(), command).await
    }
}

fn told(answer: Result<OperatorReply, Status>) -> Result<String, String> {
    let answer = answer.map_err(|status| match code_of(&status) {
        Some(_) => status.message().to_owned(),
        None => format!("{:?}: {}", status.code(), status.message()),
    })?;
    if !answer.faults.is_empty() {
        return Err(answer.faults);
    }
    replied(&stored::decode_reply(&answer.reply).map_err(|error| error.to_string())?)
}

fn replied(reply: &Reply) -> Result<String, String> {
    match reply {
        Reply::Applied { rollout, .. } => Ok(rollout.map(|id| format!("rollout {id}")).unwrap_or_default()),
        Reply::Rejected(rejection) => Err(dialog::refusal(rejection)),
    }
}
