//! One agent asks another about the group's state.

use crate::{
    pb::{
        GroupBeatRequest, GroupClaimRequest, GroupIssuingRequest, GroupLeaveRequest, GroupNotifyTestRequest,
        GroupObserveRequest, GroupProposeRequest, GroupReadRequest, GroupWhoRequest, group_claim_reply::Word,
        group_client::GroupClient as Generated,
    },
    port::AgentInstance,
    transport::Speaking,
};
use lockkeeper_core::{
    ids::{Digest, LogIndex, MemberName},
    observe::{FactsQuery, HostFacts},
    rollout::{Reply, notify_test::TestResult, stored},
    view::Sighting,
};
use std::{collections::BTreeMap, time::Duration};
use tonic::{Status, service::interceptor::InterceptedService, transport::Channel};

/// Limit of one look at a host: hashing a release of 1 GiB takes about 5 s, a database that is down 10 s.
pub const OBSERVE_DEADLINE: Duration = Duration::from_secs(45);

#[derive(Debug, Clone)]
pub struct GroupClient {
    client: Generated<InterceptedService<Channel, Speaking>>,
    channel: Channel,
    limit: usize,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Claimed {
    /// Nobody lives under it, as far as the peer sees.
    Free {
        /// Whether the peer hears a quorum.
        quorum: bool,
    },
    /// Another running answers under it.
    Alive(String),
    /// Another running was heard a moment ago.
    Recent(String),
}

impl GroupClient {
    /// Over a channel; messages may have up to `limit` bytes.
    pub fn new(channel: Channel, limit: usize) -> Self {
        Self::made(channel, limit, Speaking::default())
    }

    #[must_use]
    pub fn speaking_as(self, instance: &AgentInstance) -> Self {
        Self::made(self.channel, self.limit, Speaking::of(instance))
    }

    fn made(channel: Channel, limit: usize, speaking: Speaking) -> Self {
        let client = Generated::with_interceptor(channel.clone(), speaking)
            .max_decoding_message_size(limit)
            .max_encoding_message_size(limit);
        Self { client, channel, limit }
    }

    /// Asks whether another agent lives under this one's name.
    pub async fn claim(&self) -> Result<Claimed, Status> {
        self.claiming(String::new()).await
    }

    /// Tells that this machine is a copy of the node whose name it has, and why it knows that. Claims nothing.
    pub async fn tell_copy(&self, why: &str) -> Result<(), Status> {
        self.claiming(why.to_owned()).await.map(drop)
    }

    async fn claiming(&self, copy: String) -> Result<Claimed, Status> {
        let reply = self.client.clone().claim(GroupClaimRequest { copy }).await?.into_inner();
        Ok(match reply.word() {
            Word::Free => Claimed::Free { quorum: reply.quorum },
            Word::Alive => Claimed::Alive(reply.why),
            Word::Recent => Claimed::Recent(reply.why),
        })
    }

    /// Lets the agent send a test notice.
    pub async fn notify_test(&self, requested_by: &str) -> Result<Vec<TestResult>, Status> {
        let mut request =
            tonic::Request::new(GroupNotifyTestRequest { requested_by: requested_by.to_owned() });
        request.set_timeout(OBSERVE_DEADLINE);
        let reply = self.client.clone().notify_test(request).await?.into_inner();
        serde_json::from_slice(reply.results_json.as_bytes()).map_err(|e| Status::data_loss(e.to_string()))
    }

    /// Asks which running answers.
    pub async fn who(&self) -> Result<AgentInstance, Status> {
        let reply = self.client.clone().who(GroupWhoRequest {}).await?.into_inner();
        Ok(AgentInstance::told(&reply.instance))
    }

    /// Forwards an encoded envelope to the leader.
    pub async fn propose(&self, envelope: Vec<u8>) -> Result<Reply, Status> {
        let reply = self.client.clone().propose(GroupProposeRequest { envelope }).await?.into_inner();
        stored::decode_reply(&reply.reply).map_err(|e| Status::data_loss(e.to_string()))
    }

    /// Asks the leader how far one must have applied to read everything committed before this call.
    pub async fn read_index(&self) -> Result<LogIndex, Status> {
        Ok(LogIndex(self.client.clone().read(GroupReadRequest {}).await?.into_inner().read_index))
    }

    /// Gives a sign of life; answers what the other side holds.
    pub async fn beat(&self, beat: GroupBeat) -> Result<BeatAnswer, Status> {
        let request = GroupBeatRequest {
            member: beat.member,
            incarnation: beat.incarnation,
            agent_version: beat.agent_version,
            facts_json: beat.facts_json,
            facts_digest: beat.facts_digest,
            facts_age_ms: beat.facts_age_ms,
            wall_ms: beat.wall_ms,
            guests_until_ms: beat.guests_until_ms,
            roster_digest: beat.roster_digest,
            brief: beat.brief,
        };
        let reply = self.client.clone().beat(request).await?.into_inner();
        let sightings = match reply.sightings_json.as_str() {
            "" => None,
            text => {
                Some(serde_json::from_slice(text.as_bytes()).map_err(|e| Status::data_loss(e.to_string()))?)
            }
        };
        Ok(BeatAnswer {
            facts_digest: reply.facts_digest,
            leading: reply.leading,
            sightings,
            guests_until_ms: reply.guests_until_ms,
            roster_digest: reply.roster_digest,
            roster_json: reply.roster_json,
        })
    }

    /// Asks the other side to look at its host; answers what it saw and its wall clock.
    pub async fn observe(&self, query: &FactsQuery) -> Result<(HostFacts, u64), Status> {
        let query_json = serde_json::to_string(query).map_err(|e| Status::internal(e.to_string()))?;
        let mut request = tonic::Request::new(GroupObserveRequest { query_json });
        request.set_timeout(OBSERVE_DEADLINE);
        let reply = self.client.clone().observe(request).await?.into_inner();
        let facts = serde_json::from_slice(reply.facts_json.as_bytes())
            .map_err(|e| Status::data_loss(e.to_string()))?;
        Ok((facts, reply.wall_ms))
    }

    /// Asks for the issuing certificate with this digest; answers certificate and key, both DER.
    pub async fn issuing(&self, digest: &Digest) -> Result<(Vec<u8>, Vec<u8>), Status> {
        let reply =
            self.client.clone().issuing(GroupIssuingRequest { digest: digest.0.clone() }).await?.into_inner();
        Ok((reply.certificate, reply.key))
    }

    /// Asks the leader whether this agent may stop for a moment; answers what it has to wait for, or nothing.
    pub async fn leave(&self) -> Result<String, Status> {
        Ok(self.client.clone().leave(GroupLeaveRequest {}).await?.into_inner().waits_for)
    }
}

#[derive(Debug, Clone, Default, PartialEq)]
pub struct BeatAnswer {
    /// Digest of the host facts the other side holds; when it differs they are sent whole.
    pub facts_digest: String,
    pub leading: bool,
    /// What a leader has heard of everybody, if it tells.
    pub sightings: Option<BTreeMap<MemberName, Sighting>>,
    /// Until when it lets browsers in without a certificate.
    pub guests_until_ms: u64,
    /// Digest of its roster; empty if it has none.
    pub roster_digest: String,
    /// The roster, unless the caller holds it already.
    pub roster_json: String,
}

#[derive(Debug, Clone, Default)]
pub struct GroupBeat {
    pub member: String,
    pub incarnation: u32,
    pub agent_version: String,
    pub facts_json: String,
    pub facts_digest: String,
    pub facts_age_ms: u64,
    pub wall_ms: u64,
    pub guests_until_ms: u64,
    pub roster_digest: String,
    pub brief: bool,
}
