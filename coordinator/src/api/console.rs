//! What the console does for people: lets them in, and asks on their behalf what the command line asks by gRPC.

use super::{
    Api,
    answer::{applied, bad},
    operator::OperatorApi,
    plans::precondition,
};
use crate::console::Pass;
use lockkeeper_core::{
    identity::{Actor, Right, Role},
    ids::CredentialId,
    plan::{Glyphs, PlanReport},
    rollout::{Command, Reply, TrustCommand, people::PeopleCommand, state::Approval},
    stored,
    time::LogTime,
};
use lockkeeper_proto::{
    pb::{
        OperatorApplyRequest, OperatorApproveRequest, OperatorConsoleReply, OperatorReasonRequest,
        OperatorReply, operator_server::Operator as _,
    },
    port::Group as _,
    transport::{code_of, coded_status},
};
use serde::Deserialize;
use tonic::{Code, Request, Status};

/// What a person asks for by a click. The words are those of the command line.
#[derive(Debug, Clone, Deserialize)]
#[serde(tag = "what", rename_all = "kebab-case")]
pub enum Ask {
    /// Signs a plan, in the caller's role.
    Approve {
        /// The plan file, byte for byte.
        plan: String,
        /// Ticket or reason.
        reference: String,
    },
    /// Starts its rollout.
    Apply {
        /// The plan file, byte for byte.
        plan: String,
    },
    /// At the next step's boundary.
    Pause {
        /// Why.
        reason: String,
    },
    /// Lets it go on.
    Resume,
    /// Turns back.
    Abort {
        /// Why.
        reason: String,
    },
}

impl Api {
    /// A pass for browsers, and the addresses to open with it. From now on they are let in without a certificate.
    pub(super) async fn let_in(
        &self,
        actor: Actor,
        certificate: Option<CredentialId>,
        role: &str,
    ) -> Result<OperatorConsoleReply, Status> {
        let role = match role {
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
        let mut pass = Pass::made(actor.name.clone(), role, self.clock.wall_ms());
        pass.credentials = std::iter::once(id.clone()).chain(certificate.clone()).collect();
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
        let signed = pass.signed(&self.keys);
        let signed =
            signed.ok_or_else(|| precondition("LK3107", "this node holds no issuing key".to_owned()))?;
        self.guests.welcome(pass.ends);
        Ok(OperatorConsoleReply {
            id: id.0,
            public_url: String::new(),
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
        let signed = state.approvals.get(&plan.hash).into_iter().flatten();
        let counts = |by: &Actor| {
            state.trust.role_within(&by.name, by.role).is_some_and(|role| role.may(Right::Approve))
        };
        let signed: Vec<&Approval> = signed.filter(|approval| counts(&approval.actor)).collect();
        let issuers: Vec<_> =
            signed.iter().map(|approval| Some(&approval.certificate.as_ref()?.issued_by)).collect();
        let signed: Vec<&str> = signed.iter().map(|approval| approval.actor.name.as_str()).collect();
        let report = PlanReport::new(&plan, None, Vec::new());
        Ok(serde_json::json!({
            "text": report.text(Glyphs::Unicode),
            "question": plan.question(),
            "needs": report.needs,
            "signed": signed,
            "issuers": issuers,
        }))
    }

    /// Does what the same call of the command line does, with its rights and its refusals. Answers what was committed, or why
    /// nothing was.
    pub(crate) async fn ask(&self, pass: &Pass, request_id: String, ask: Ask) -> Result<String, String> {
        let service = OperatorApi(self.clone());
        let actor = pass.actor(self.me.as_str());
        let role = actor.role.to_string();
        let reason = |reason: String| OperatorReasonRequest { request_id: request_id.clone(), reason };
        let answer = match ask {
            Ask::Approve { plan, reference } => {
                let message = OperatorApproveRequest { request_id, plan, reference, role };
                let mut request = by(actor, message);
                if let Some(credential) = pass.credentials.first() {
                    request.extensions_mut().insert(credential.clone());
                }
                service.approve(request).await
            }
            Ask::Apply { plan } => {
                let message = OperatorApplyRequest { request_id, plan, anyway: false, skip: Vec::new() };
                service.apply(by(actor, message)).await
            }
            Ask::Pause { reason: why } => service.pause(by(actor, reason(why))).await,
            Ask::Resume => service.resume(by(actor, reason(String::new()))).await,
            Ask::Abort { reason: why } => service.abort(by(actor, reason(why))).await,
        };
        told(answer.map(tonic::Response::into_inner))
    }
}

/// A call of this person's.
fn by<T>(actor: Actor, message: T) -> Request<T> {
    let mut request = Request::new(message);
    request.extensions_mut().insert(actor);
    request
}

fn told(answer: Result<OperatorReply, Status>) -> Result<String, String> {
    let answer = answer.map_err(|status| match code_of(&status) {
        Some(_) => status.message().to_owned(),
        None => format!("{:?}: {}", status.code(), status.message()),
    })?;
    if !answer.faults.is_empty() {
        return Err(answer.faults);
    }
    match stored::decode_reply(&answer.reply).map_err(|error| error.to_string())? {
        Reply::Applied { rollout, .. } => Ok(rollout.map(|id| format!("rollout {id}")).unwrap_or_default()),
        Reply::Rejected(rejection) => {
            Err(format!("{}: {}", rejection.code(), lockkeeper_core::wording::rejection(&rejection)))
        }
    }
}
