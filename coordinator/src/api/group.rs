//! The `Group` service: other agents forward proposals, confirm reads, follow the state and give signs of life.

use super::{
    Api,
    claim::{claim, copy_heard},
};
use crate::{
    group::consensus::ConsensusError, limits, peers::incumbents::Speaker, peers::roster, peers::sight::Beat,
};
use futures::Stream;
use lockkeeper_core::{
    identity::Role,
    ids::MemberName,
    observe::FactsQuery,
    rollout::{Command, TrustCommand, stored},
    time::Millis,
};
use lockkeeper_proto::{
    client::group::Claimed,
    pb::{
        GroupBeatReply, GroupBeatRequest, GroupClaimReply, GroupClaimRequest, GroupFollowRequest,
        GroupIssuingRequest, GroupLeaveReply, GroupLeaveRequest, GroupNotifyTestReply,
        GroupNotifyTestRequest, GroupObserveReply, GroupObserveRequest, GroupProposeReply,
        GroupProposeRequest, GroupReadReply, GroupReadRequest, GroupStateFrame, GroupWhoReply,
        GroupWhoRequest, IssuingAuthority,
        group_claim_reply::Word,
        group_server::{Group, GroupServer},
    },
    port::{Group as _, Proposal, View},
    transport::{coded_status, node, peer_info, speaker},
};
use std::{pin::Pin, sync::Arc};
use tonic::{Code, Request, Response, Status};

pub fn group_service(api: Api) -> GroupServer<GroupApi> {
    GroupServer::new(GroupApi(api))
        .max_decoding_message_size(limits::MESSAGE_MAX)
        .max_encoding_message_size(limits::MESSAGE_MAX)
}

pub struct GroupApi(Api);

fn not_here(error: &ConsensusError) -> Status {
    coded_status(Code::Unavailable, "LK3101", format!("LK3101: {error}"))
}

#[tonic::async_trait]
impl Group for GroupApi {
    async fn propose(
        &self,
        request: Request<GroupProposeRequest>,
    ) -> Result<Response<GroupProposeReply>, Status> {
        let from = self.peer(&request)?.0;
        let envelope = stored::decode_envelope(&request.into_inner().envelope)
            .map_err(|e| coded_status(Code::InvalidArgument, "LK3203", e.to_string()))?;
        check_speaker(&from, &envelope.command, envelope.actor.as_ref().map(|a| a.role))?;
        let proposal = Proposal {
            id: envelope.id,
            actor: envelope.actor,
            trace: envelope.trace,
            command: envelope.command,
        };
        let reply = self.0.group.propose_here(proposal).await.map_err(|e| not_here(&e))?;
        Ok(Response::new(GroupProposeReply { reply: stored::encode_reply(&reply) }))
    }

    async fn read(&self, request: Request<GroupReadRequest>) -> Result<Response<GroupReadReply>, Status> {
        self.peer(&request)?;
        let index = self.0.group.read_here().await.map_err(|e| not_here(&e))?;
        Ok(Response::new(GroupReadReply { read_index: index.0 }))
    }

    type FollowStream = Pin<Box<dyn Stream<Item = Result<GroupStateFrame, Status>> + Send>>;

    async fn follow(
        &self,
        request: Request<GroupFollowRequest>,
    ) -> Result<Response<Self::FollowStream>, Status> {
        self.peer(&request)?;
        let mut views = self.0.group.follow();
        let frames = async_stream::stream! {
            loop {
                let view = views.borrow_and_update().clone();
                yield Ok(frame(&view));
                if views.changed().await.is_err() {
                    return;
                }
            }
        };
        Ok(Response::new(Box::pin(frames)))
    }

    async fn beat(&self, request: Request<GroupBeatRequest>) -> Result<Response<GroupBeatReply>, Status> {
        let (member, speaking) = self.peer(&request)?;
        self.0.turn.heartbeat(&member, &speaking.instance, self.0.clock.boot());
        let beat = request.into_inner();
        self.0.guests.welcome(beat.guests_until_ms);
        let leading = self.0.group.consensus().leadership().borrow().leading;
        let (held, brief) = (beat.roster_digest, beat.brief);
        let beat = Beat {
            member,
            agent_version: beat.agent_version,
            facts_json: beat.facts_json,
            facts_digest: beat.facts_digest,
            facts_age: Millis(beat.facts_age_ms),
            wall_ms: beat.wall_ms,
        };
        let facts_digest = self.0.sightings.heard(&beat, self.0.clock.boot(), self.0.clock.wall_ms());
        let roster = if leading { self.roster() } else { Arc::default() };
        let unchanged = !held.is_empty() && held == roster.digest;
        let roster_json = if unchanged { String::new() } else { roster.json.clone() };
        let left_out = brief && unchanged;
        let sightings_json =
            if leading && !left_out { self.0.sightings.told(self.0.clock.boot()) } else { String::new() };
        let guests_until_ms = self.0.guests.until();
        Ok(Response::new(GroupBeatReply {
            facts_digest,
            leading,
            sightings_json,
            guests_until_ms,
            roster_digest: roster.digest.clone(),
            roster_json,
        }))
    }

    async fn observe(
        &self,
        request: Request<GroupObserveRequest>,
    ) -> Result<Response<GroupObserveReply>, Status> {
        node(&request)?;
        observe(&self.0, request.into_inner()).await.map(Response::new)
    }

    async fn notify_test(
        &self,
        request: Request<GroupNotifyTestRequest>,
    ) -> Result<Response<GroupNotifyTestReply>, Status> {
        node(&request)?;
        let results = self.0.send_test_notice(&request.get_ref().requested_by).await?;
        let results_json = serde_json::to_string(&results).map_err(|e| Status::internal(e.to_string()))?;
        Ok(Response::new(GroupNotifyTestReply { results_json }))
    }

    async fn claim(&self, request: Request<GroupClaimRequest>) -> Result<Response<GroupClaimReply>, Status> {
        let (name, speaking) = who_speaks(&request)?;
        if speaking.instance.is_silent() {
            return Err(coded_status(
                Code::InvalidArgument,
                "LK3106",
                "LK3106: lockkeeper-instance: it is missing",
            ));
        }
        let copy = request.into_inner().copy;
        if !copy.is_empty() {
            tracing::warn!(code = "LK6215", member = %name, from = ?speaking.from, "a copy of a member is running: {copy}");
            copy_heard(&self.0, &name, &speaking);
            let reply = GroupClaimReply { word: Word::Alive.into(), why: copy, quorum: false };
            return Ok(Response::new(reply));
        }
        let (word, why, quorum) = match claim(&self.0, &name, speaking).await {
            Claimed::Free { quorum } => (Word::Free, String::new(), quorum),
            Claimed::Alive(why) => (Word::Alive, why, false),
            Claimed::Recent(why) => (Word::Recent, why, false),
        };
        Ok(Response::new(GroupClaimReply { word: word.into(), why, quorum }))
    }

    async fn who(&self, request: Request<GroupWhoRequest>) -> Result<Response<GroupWhoReply>, Status> {
        self.peer(&request)?;
        Ok(Response::new(GroupWhoReply { instance: self.0.instance.to_string() }))
    }

    async fn issuing(
        &self,
        request: Request<GroupIssuingRequest>,
    ) -> Result<Response<IssuingAuthority>, Status> {
        self.peer(&request)?;
        let peer = node(&request)?;
        self.0.issuing_for(peer, request.get_ref()).map(Response::new)
    }

    async fn leave(&self, request: Request<GroupLeaveRequest>) -> Result<Response<GroupLeaveReply>, Status> {
        let (name, speaking) = self.peer(&request)?;
        let waits_for = self.0.let_go(&name, &speaking.instance)?;
        Ok(Response::new(GroupLeaveReply { waits_for }))
    }
}

/// The node behind a request, and which running of it.
fn who_speaks<T>(request: &Request<T>) -> Result<(MemberName, Speaker), Status> {
    let peer = node(request)?;
    let from = peer_info(request)?.address.map(|address| address.ip());
    let speaking = Speaker { incarnation: peer.incarnation, instance: speaker(request), from };
    Ok((peer.name.clone(), speaking))
}

impl GroupApi {
    fn roster(&self) -> Arc<roster::Encoded> {
        let (api, now) = (&self.0, self.0.clock.boot());
        api.roster.current(now, || {
            if api.instance.is_silent() || !roster::is_used(&api.group.follow().borrow().state) {
                return roster::Entries::new();
            }
            let voters = api.group.consensus().leadership().borrow().voter_names();
            roster::entries(&api.sightings, &api.incumbents, &voters, now)
        })
    }

    /// The node behind a request, unless another running agent has its name.
    fn peer<T>(&self, request: &Request<T>) -> Result<(MemberName, Speaker), Status> {
        let (name, speaking) = who_speaks(request)?;
        let heard = self.0.incumbents.hear(&name, &speaking, self.0.clock.boot());
        heard.map_err(|rivalry| coded_status(Code::PermissionDenied, "LK3311", rivalry.to_string()))?;
        Ok((name, speaking))
    }
}

async fn observe(api: &Api, request: GroupObserveRequest) -> Result<GroupObserveReply, Status> {
    let query: FactsQuery = serde_json::from_slice(request.query_json.as_bytes())
        .map_err(|e| coded_status(Code::InvalidArgument, "LK3106", format!("LK3106: query_json: {e}")))?;
    let facts = api.observer.observe(&query).await;
    let facts_json = serde_json::to_string(&facts).map_err(|e| Status::internal(e.to_string()))?;
    Ok(GroupObserveReply { facts_json, wall_ms: api.clock.wall_ms() })
}

fn frame(view: &View) -> GroupStateFrame {
    GroupStateFrame {
        applied: view.applied.0,
        state: stored::encode_state(&view.state),
        leader: view.leader.as_ref().map(ToString::to_string).unwrap_or_default(),
        term: view.term,
        quorum: view.quorum,
    }
}

/// Of itself an agent tells its certificate; the rest people or the leader say.
fn speaks(from: &lockkeeper_core::ids::MemberName, command: &TrustCommand, role: Option<Role>) -> bool {
    match command {
        TrustCommand::Certificate { member, .. } => member == from,
        TrustCommand::OperatorIssue { .. }
        | TrustCommand::OperatorRevoke { .. }
        | TrustCommand::MemberRemove { .. }
        | TrustCommand::AddVoter { .. }
        | TrustCommand::CaRotate { .. }
        | TrustCommand::People(_)
        | TrustCommand::CaFinish => role.is_some(),
        TrustCommand::MemberGone { .. }
        | TrustCommand::CaAdvance { .. }
        | TrustCommand::RaiseFloor { .. } => false,
    }
}

/// An agent speaks for its own attempts only, never for the leader, and for a person only in what people may ask.
fn check_speaker(
    from: &lockkeeper_core::ids::MemberName,
    command: &Command,
    role: Option<Role>,
) -> Result<(), Status> {
    let own = match command {
        Command::RecordChange { attempt, .. }
        | Command::ReportBlocked { attempt, .. }
        | Command::Outcome { attempt, .. } => attempt.member == *from,
        Command::Announce { member, .. } | Command::GuardOpened { member, .. } | Command::LateStop { member } => {
            member == from
        }
        Command::DatabaseObserved { member, .. } | Command::Removed { member, .. } | Command::Dumped { member, .. } => member == from,
        Command::TrialEnded { trial, .. } => trial.on == *from,
        Command::Trust(command) => speaks(from, command, role),
        // A join came in at that agent; the token's hash is checked where it is applied.
        Command::Enrol(enrol) => enrol.token.is_some(),
        Command::TokenCreate { .. }
        | Command::SetCluster { .. }
        | Command::Approve { .. }
        | Command::Apply { .. }
        | Command::Submit { .. }
        | Command::Withdraw { .. }
        | Command::Pause { .. }
        | Command::Resume
        | Command::Abort { .. }
        | Command::Retry { .. }
        | Command::AcceptChange { .. }
        | Command::AcceptSchema { .. }
        | Command::Takeover { .. }
        | Command::Exclude { .. }
        | Command::Include { .. }
        | Command::PermitAddress { .. }
        | Command::ExcludeBalancer { .. }
        | Command::ExcludeInstance { .. }
        | Command::Rollback { .. } | Command::RollbackAccepting { .. } | Command::Cancel { .. }
        | Command::Restore { .. } => role.is_some(),
        // What a leader proposes, it proposes on its own node.
        Command::Init { .. }
        | Command::SetExecutor { .. }
        | Command::Elect { .. }
        | Command::Assign { .. }
        | Command::Halt { .. }
        | Command::Finish { .. }
        | Command::Regrant { .. }
        | Command::AutoRollback { .. }
        | Command::AutoReopen { .. }
        | Command::AutoContinue { .. }
        | Command::Notified(_)
        // Applied offline, never proposed.
        | Command::Recover { .. } => false,
    };
    if own {
        Ok(())
    } else {
        let text = format!("LK3105: {from} may not propose {:?} for anybody else", command.kind());
        Err(coded_status(Code::PermissionDenied, "LK3105", text))
    }
}
