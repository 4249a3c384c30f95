//! An agent that answers what a test tells it to, over a unix socket or mutual TLS, and notes what it was asked.

use futures::{Stream, stream};
use lockkeeper_core::{
    ids::{LogIndex, RolloutId},
    rollout::{Rejection, Reply, stored},
};
use lockkeeper_proto::{
    pb::{
        OperatorAcceptChangeRequest, OperatorApplyRequest, OperatorApproveRequest, OperatorCaRotateRequest,
        OperatorCancelRequest, OperatorCheckReply, OperatorClusterApplyRequest, OperatorConsoleReply,
        OperatorConsoleRequest, OperatorExcludeRequest, OperatorIssueReply, OperatorIssueRequest,
        OperatorLeaveReply, OperatorLeaveRequest, OperatorLogsRequest, OperatorNameRequest,
        OperatorPermitRenewalRequest, OperatorPlanReply, OperatorPlanRequest, OperatorReasonRequest,
        OperatorReply, OperatorRestoreRequest, OperatorRetryRequest, OperatorRevokeCredentialRequest,
        OperatorRollbackPreviewRequest, OperatorRollbackRequest, OperatorTakeoverRequest,
        OperatorTokenCreateReply, OperatorTokenCreateRequest, OperatorTrialReply, OperatorTrialRequest,
        OperatorView, OperatorViewRequest,
        operator_server::{Operator, OperatorServer},
    },
    transport::{Incoming, peer_server},
};
use std::{
    collections::BTreeMap,
    pin::Pin,
    sync::{Arc, Mutex},
};
use tokio::{sync::watch, task::AbortHandle};
use tonic::{Request, Response, Status};

/// What the agent will answer, and what it was asked.
#[derive(Default)]
pub struct Script {
    /// Views other than the status, by the call's name.
    pub views: BTreeMap<&'static str, String>,
    pub plan: OperatorPlanReply,
    pub check: OperatorCheckReply,
    /// What `trial` answers, one after the other; the last one again and again.
    pub trials: Vec<OperatorTrialReply>,
    pub reply: OperatorReply,
    /// What every call answers instead, if set.
    pub refuse: Option<Status>,
    pub token: OperatorTokenCreateReply,
    /// Answers a certificate request.
    #[allow(clippy::type_complexity, reason = "one closure, in a test")]
    pub issue: Option<Box<dyn Fn(&OperatorIssueRequest) -> OperatorIssueReply + Send>>,
    /// The status from the first look at the history on.
    pub later: Option<String>,
    /// Calls with their arguments, in order.
    pub asked: Vec<String>,
    /// How long the caller waits for `plan` and `apply`, as the wire says it.
    pub limits: BTreeMap<&'static str, String>,
}

/// A scripted agent. Dropped, it is gone at once, like one that was killed.
pub struct Agent {
    /// The status; a change of it reaches everybody who watches.
    pub status: watch::Sender<String>,
    /// Everything else.
    pub script: Arc<Mutex<Script>>,
    servers: Vec<AbortHandle>,
}

/// A committed change.
pub fn applied(index: u64, rollout: Option<u64>) -> OperatorReply {
    let reply = Reply::Applied { index: LogIndex(index), rollout: rollout.map(RolloutId) };
    OperatorReply { reply: stored::encode_reply(&reply), faults: String::new() }
}

/// A change that lost.
pub fn rejected(rejection: Rejection) -> OperatorReply {
    OperatorReply { reply: stored::encode_reply(&Reply::Rejected(rejection)), faults: String::new() }
}

impl Agent {
    pub fn new(status: &str) -> Self {
        let script = Script { reply: applied(4800, None), ..Script::default() };
        Self {
            status: watch::Sender::new(status.to_owned()),
            script: Arc::new(Mutex::new(script)),
            servers: Vec::new(),
        }
    }

    /// Serves whoever comes in.
    pub fn serve(&mut self, incoming: Incoming) {
        let service = Service { status: self.status.subscribe(), script: self.script.clone() };
        let server = peer_server().add_service(OperatorServer::new(service)).serve_with_incoming(incoming);
        self.servers.push(tokio::spawn(server).abort_handle());
    }

    pub fn set(&self, set: impl FnOnce(&mut Script)) {
        set(&mut self.script.lock().unwrap());
    }

    pub fn asked(&self) -> Vec<String> {
        self.script.lock().unwrap().asked.clone()
    }
}

impl Drop for Agent {
    fn drop(&mut self) {
        self.servers.iter().for_each(AbortHandle::abort);
    }
}

struct Service {
    status: watch::Receiver<String>,
    script: Arc<Mutex<Script>>,
}

impl Service {
    fn ask<T>(&self, text: String, answer: impl FnOnce(&mut Script) -> T) -> Result<Response<T>, Status> {
        let mut script = self.script.lock().unwrap();
        script.asked.push(text);
        match &script.refuse {
            Some(status) => Err(status.clone()),
            None => Ok(Response::new(answer(&mut script))),
        }
    }

    fn view(&self, name: &'static str) -> Result<Response<OperatorView>, Status> {
        self.ask(name.to_owned(), |s| OperatorView { json: s.views.get(name).cloned().unwrap_or_default() })
    }

    fn note_limit<T>(&self, call: &'static str, request: &Request<T>) {
        let limit = request.metadata().get("grpc-timeout").expect("every call has a limit");
        self.script.lock().unwrap().limits.insert(call, limit.to_str().unwrap().to_owned());
    }

    fn change(&self, text: String) -> Result<Response<OperatorReply>, Status> {
        self.ask(text, |s| s.reply.clone())
    }
}

type Answer<T> = Result<Response<T>, Status>;

#[tonic::async_trait]
impl Operator for Service {
    async fn status(&self, r: Request<OperatorViewRequest>) -> Answer<OperatorView> {
        let json = self.status.borrow().clone();
        self.ask(format!("status linearizable={}", r.get_ref().linearizable), |s| {
            let later = s.later.clone().filter(|_| s.asked.iter().any(|call| call == "history"));
            OperatorView { json: later.unwrap_or(json) }
        })
    }

    type WatchStream = Pin<Box<dyn Stream<Item = Result<OperatorView, Status>> + Send>>;

    async fn watch(&self, _: Request<OperatorViewRequest>) -> Answer<Self::WatchStream> {
        let frames = stream::unfold((self.status.clone(), true), |(mut status, first)| async move {
            if !first && status.changed().await.is_err() {
                return None;
            }
            let json = status.borrow_and_update().clone();
            Some((Ok(OperatorView { json }), (status, false)))
        });
        self.ask("watch".to_owned(), |_| Box::pin(frames) as Self::WatchStream)
    }

    async fn audit(&self, _: Request<OperatorViewRequest>) -> Answer<OperatorView> {
        self.view("audit")
    }

    type RecordStream = Pin<Box<dyn Stream<Item = Result<OperatorView, Status>> + Send>>;

    async fn record(&self, _: Request<OperatorViewRequest>) -> Answer<Self::RecordStream> {
        self.ask("record".to_owned(), |s| {
            let text = s.views.get("record").cloned().unwrap_or_default();
            let pieces = text
                .into_bytes()
                .chunks(1000)
                .map(|c| String::from_utf8(c.to_vec()).unwrap())
                .collect::<Vec<_>>();
            Box::pin(stream::iter(pieces.into_iter().map(|json| Ok(OperatorView { json }))))
                as Self::RecordStream
        })
    }

    async fn history(&self, _: Request<OperatorViewRequest>) -> Answer<OperatorView> {
        self.view("history")
    }

    async fn members(&self, _: Request<OperatorViewRequest>) -> Answer<OperatorView> {
        self.view("members")
    }

    async fn temporary_changes(&self, _: Request<OperatorViewRequest>) -> Answer<OperatorView> {
        self.view("changes")
    }

    async fn locks(&self, _: Request<OperatorViewRequest>) -> Answer<OperatorView> {
        self.view("locks")
    }

    async fn doctor(&self, _: Request<OperatorViewRequest>) -> Answer<OperatorView> {
        self.view("doctor")
    }

    async fn cluster_show(&self, _: Request<OperatorViewRequest>) -> Answer<OperatorView> {
        self.view("cluster")
    }

    async fn plan(&self, r: Request<OperatorPlanRequest>) -> Answer<OperatorPlanReply> {
        self.note_limit("plan", &r);
        let r = r.into_inner();
        let wish = match (r.amend, r.clean_up) {
            (true, _) => "plan --amend".to_owned(),
            (false, true) => "plan --clean-up".to_owned(),
            (false, false) => format!("plan {} {}", r.to, r.strategy),
        };
        self.ask(wish, |s| s.plan.clone())
    }

    async fn check(
        &self,
        _: Request<lockkeeper_proto::pb::OperatorCheckRequest>,
    ) -> Answer<OperatorCheckReply> {
        self.ask("check".to_owned(), |s| s.check.clone())
    }

    async fn approve(&self, r: Request<OperatorApproveRequest>) -> Answer<OperatorReply> {
        let r = r.into_inner();
        self.change(format!("approve {} bytes as {} for {}", r.plan.len(), r.role, r.reference))
    }

    async fn apply(&self, r: Request<OperatorApplyRequest>) -> Answer<OperatorReply> {
        self.note_limit("apply", &r);
        self.change(format!("apply {} bytes", r.into_inner().plan.len()))
    }

    async fn pause(&self, r: Request<OperatorReasonRequest>) -> Answer<OperatorReply> {
        self.change(format!("pause {}", r.into_inner().reason))
    }

    async fn resume(&self, _: Request<OperatorReasonRequest>) -> Answer<OperatorReply> {
        self.change("resume".to_owned())
    }

    async fn abort(&self, r: Request<OperatorReasonRequest>) -> Answer<OperatorReply> {
        self.change(format!("abort {}", r.into_inner().reason))
    }

    async fn restore(&self, r: Request<OperatorRestoreRequest>) -> Answer<OperatorReply> {
        let r = r.into_inner();
        self.change(format!("restore {} accepting {:?}", r.reason, r.accept_loss))
    }

    async fn retry(&self, r: Request<OperatorRetryRequest>) -> Answer<OperatorReply> {
        self.change(format!("retry {}", r.into_inner().step))
    }

    async fn takeover(&self, r: Request<OperatorTakeoverRequest>) -> Answer<OperatorReply> {
        let r = r.into_inner();
        self.change(format!("takeover {} to {:?} for {}", r.database, r.to, r.reason))
    }

    async fn exclude(&self, r: Request<OperatorExcludeRequest>) -> Answer<OperatorReply> {
        let r = r.into_inner();
        let off = if r.powered_off { " powered off" } else { "" };
        self.change(format!("exclude {:?}{off} address {:?} for {}", r.member, r.address, r.reason))
    }

    async fn include(&self, r: Request<OperatorNameRequest>) -> Answer<OperatorReply> {
        let r = r.into_inner();
        self.change(format!("include {} for {}", r.name, r.reason))
    }

    async fn accept_change(&self, r: Request<OperatorAcceptChangeRequest>) -> Answer<OperatorReply> {
        let r = r.into_inner();
        self.change(format!("accept {} for {}", r.key, r.reason))
    }

    async fn cluster_apply(&self, r: Request<OperatorClusterApplyRequest>) -> Answer<OperatorReply> {
        let r = r.into_inner();
        self.change(format!("cluster apply {} {} bytes", r.file_name, r.text.len()))
    }

    async fn token_create(&self, r: Request<OperatorTokenCreateRequest>) -> Answer<OperatorTokenCreateReply> {
        let r = r.into_inner();
        self.ask(format!("token {} {} s", r.member, r.valid_seconds), |s| s.token.clone())
    }

    async fn issue(&self, r: Request<OperatorIssueRequest>) -> Answer<OperatorIssueReply> {
        let r = r.into_inner();
        self.ask(format!("issue {} {}", r.name, r.role), |s| {
            s.issue.as_ref().map(|f| f(&r)).unwrap_or_default()
        })
    }

    async fn leave(&self, _: Request<OperatorLeaveRequest>) -> Answer<OperatorLeaveReply> {
        self.ask("leave".to_owned(), |_| OperatorLeaveReply::default())
    }

    async fn trial(&self, r: Request<OperatorTrialRequest>) -> Answer<OperatorTrialReply> {
        let r = r.into_inner();
        self.ask(format!("trial to {:?} on {:?}, end {}", r.to, r.member, r.end), |s| {
            if s.trials.len() > 1 {
                s.trials.remove(0)
            } else {
                s.trials.first().cloned().unwrap_or_default()
            }
        })
    }

    async fn console(&self, r: Request<OperatorConsoleRequest>) -> Answer<OperatorConsoleReply> {
        self.ask(format!("console as {:?}", r.into_inner().role), |_| OperatorConsoleReply::default())
    }

    async fn trust(&self, _: Request<OperatorViewRequest>) -> Answer<OperatorView> {
        self.view("trust")
    }

    async fn revoke(&self, r: Request<OperatorNameRequest>) -> Answer<OperatorReply> {
        let r = r.into_inner();
        self.change(format!("revoke {} for {}", r.name, r.reason))
    }

    async fn revoke_credential(&self, r: Request<OperatorRevokeCredentialRequest>) -> Answer<OperatorReply> {
        self.change(format!("revoke credential {}", r.into_inner().id))
    }

    async fn permit_renewal(&self, r: Request<OperatorPermitRenewalRequest>) -> Answer<OperatorReply> {
        self.change(format!("renew {:?}", r.into_inner().names))
    }

    async fn rollback_preview(&self, _: Request<OperatorRollbackPreviewRequest>) -> Answer<OperatorView> {
        Err(Status::unimplemented("tested with real agents"))
    }

    async fn approve_rollback(&self, _: Request<OperatorRollbackRequest>) -> Answer<OperatorReply> {
        Err(Status::unimplemented("tested with real agents"))
    }

    async fn rollback(&self, _: Request<OperatorRollbackRequest>) -> Answer<OperatorReply> {
        Err(Status::unimplemented("tested with real agents"))
    }

    async fn submit(&self, _: Request<lockkeeper_proto::pb::OperatorSubmitRequest>) -> Answer<OperatorReply> {
        self.script.lock().unwrap().asked.push("submit".to_owned());
        Err(Status::unimplemented("tested with real agents"))
    }

    async fn pending(&self, _: Request<OperatorViewRequest>) -> Answer<OperatorView> {
        Err(Status::unimplemented("tested with real agents"))
    }

    async fn withdraw(
        &self,
        _: Request<lockkeeper_proto::pb::OperatorWithdrawRequest>,
    ) -> Answer<OperatorReply> {
        Err(Status::unimplemented("tested with real agents"))
    }

    async fn accept_schema(&self, _: Request<OperatorReasonRequest>) -> Answer<OperatorReply> {
        Err(Status::unimplemented("tested with real agents"))
    }

    async fn cancel(&self, _: Request<OperatorCancelRequest>) -> Answer<OperatorReply> {
        Err(Status::unimplemented("tested with real agents"))
    }

    async fn notify_test(
        &self,
        _: Request<lockkeeper_proto::pb::OperatorNotifyTestRequest>,
    ) -> Answer<OperatorView> {
        Err(Status::unimplemented("tested with real agents"))
    }

    async fn logs(&self, _: Request<OperatorLogsRequest>) -> Answer<OperatorView> {
        Err(Status::unimplemented("tested with real agents"))
    }

    async fn member_remove(&self, r: Request<OperatorNameRequest>) -> Answer<OperatorReply> {
        let r = r.into_inner();
        self.change(format!("remove {} for {}", r.name, r.reason))
    }

    async fn add_voter(&self, r: Request<OperatorNameRequest>) -> Answer<OperatorReply> {
        self.change(format!("add voter {}", r.into_inner().name))
    }

    async fn ca_rotate(&self, r: Request<OperatorCaRotateRequest>) -> Answer<OperatorReply> {
        let r = r.into_inner();
        self.change(format!("rotate, cross-signed {}", !r.cross.is_empty()))
    }

    async fn ca_finish(&self, _: Request<OperatorNameRequest>) -> Answer<OperatorReply> {
        self.change("finish".to_owned())
    }
}
