//! The replicated state. Plain data, the same on every member that applied the same prefix of the log.

mod course;
mod decision;
mod grant;
mod incidents;
pub(crate) mod names;
mod opening;
pub mod pairs;
mod renewal;
mod rollout;
mod status;
mod step;
mod temporary_changes;
mod ways;

pub use course::{Course, Stop};
pub use decision::{Decision, Restore};
pub use grant::{Grant, GrantState};
pub use incidents::{FailedAttempt, HaltEnd, HaltRecord, Incidents};
pub use opening::Opening;
pub use rollout::{Event, Rollout};
pub use status::Status;
pub use step::{StepPhase, StepRecord};
pub use temporary_changes::{RevertState, TemporaryChange, was_out};

use super::{
    command::Reply, excluded::Exclusion, marks::Marks, notices::Delivery, people::CertificateOrigin,
    trust::Trust,
};
use crate::{
    audit::AuditHead,
    cluster::ClusterSpec,
    identity::Actor,
    ids::{
        ClusterId, ClusterName, CredentialId, Digest, Generation, Incarnation, LogIndex, MemberName, NodeId,
        PlanHash, RequestId,
    },
    plan::{ActionKind, Plan, trial::TrialHistory},
    time::LogTime,
};
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::Arc,
};

/// Everything the group agrees on.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct State {
    pub applied: LogIndex,
    /// Never falling wall-clock time of the log.
    pub time: LogTime,
    pub group: Option<GroupIdentity>,
    pub config: Option<Arc<Config>>,
    pub nodes: BTreeMap<MemberName, Node>,
    /// Open and used join tokens.
    pub join_tokens: BTreeMap<Digest, JoinToken>,
    /// Identities whose certificates are void.
    pub revoked: BTreeSet<(MemberName, Incarnation)>,
    pub approvals: BTreeMap<PlanHash, Vec<Approval>>,
    pub rollout: Option<Rollout>,
    /// Finished rollouts, newest last.
    pub history: VecDeque<Arc<Rollout>>,
    /// Answers to the latest requests, oldest first.
    pub requests: VecDeque<(RequestId, Reply)>,
    pub audit: AuditHead,
    #[serde(default)]
    pub trust: Trust,
    /// The last time a person opened the boot guard, by host.
    #[serde(default)]
    pub guard_openings: BTreeMap<MemberName, Opening>,
    /// What became of notices, by notice and receiver.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub notices: BTreeMap<String, Delivery>,
    /// What tells this group from a copy of all its members.
    #[serde(default)]
    pub marks: Arc<Marks>,
    /// Members that are left out until a person includes them; no plan is about them, and their applications stay off.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub excluded: BTreeMap<MemberName, Exclusion>,
    /// The last trials that have ended.
    #[serde(default, skip_serializing_if = "TrialHistory::is_empty")]
    pub trials: TrialHistory,
    /// The plan that was last submitted for approval, until a rollout starts or ends.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub submission: Option<Submission>,
    /// Releases and schemas that operators have accepted for the boot guard, oldest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub accepted: Vec<crate::rollout::accepted::Accepted>,
    /// What rollouts have left, also those that the history has forgotten. Until it is first noted, the history tells.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub left: Option<Arc<Vec<super::left::Made>>>,
}

/// A plan that the group keeps so that people can approve and start it without its file. Being here permits nothing.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Submission {
    pub plan: Arc<Plan>,
    pub by: Actor,
    pub at: LogTime,
    pub withdrawn: Option<Decision>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct GroupIdentity {
    pub cluster: ClusterId,
    pub name: ClusterName,
    /// First half of every token.
    pub generation: Generation,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Config {
    /// Counts the files that were applied, from 1.
    pub version: u64,
    /// BLAKE3 of the text.
    pub digest: Digest,
    pub text: String,
    /// Text of a profile that is not built in.
    pub profile: String,
    pub spec: ClusterSpec,
    pub at: LogTime,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Node {
    /// Its number in Raft.
    pub id: NodeId,
    pub incarnation: Incarnation,
    /// `host:port` of its agent.
    pub address: String,
    /// Digest of its sealed machine fingerprint.
    pub fingerprint: Digest,
    /// Its build, empty until it announced itself.
    pub agent_version: String,
    /// Highest command feature it knows.
    pub feature: u32,
    /// Actions it can and may do.
    pub actions: BTreeSet<ActionKind>,
    pub at: LogTime,
}

/// A join token, by the digest of its secret.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct JoinToken {
    pub member: MemberName,
    pub expires: LogTime,
    pub used: Option<LogTime>,
}

/// A signature under a plan's hash.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Approval {
    pub actor: Actor,
    /// Ticket or reason.
    pub reference: String,
    pub at: LogTime,
    /// The certificate or link with which it was given.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub credential: Option<CredentialId>,
    /// Who issued the certificate behind that, if the log lists it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub certificate: Option<CertificateOrigin>,
}

impl State {
    /// The digest of the whole state, for comparing members.
    pub fn digest(&self) -> Digest {
        // Serialising plain data with text keys cannot fail; an empty text would only make digests differ.
        Digest::of(&serde_json::to_vec(self).unwrap_or_default())
    }
}
