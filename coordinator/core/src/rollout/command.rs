//! Commands: everything that can be put into the log, and what applying answers.

pub use super::{blocked::BlockedReport, halt::HaltCause, kind::CommandKind};
use super::{rejection::Rejection, state::Opening, trust::TrustCommand};
use crate::{
    cluster::{ClientAddress, ClusterSpec},
    identity::Actor,
    ids::{
        Attempt, BalancerName, ClusterId, ClusterName, CredentialId, DatabaseName, Digest, Generation,
        Incarnation, LogIndex, MemberName, NodeId, PlanHash, RequestId, RolloutId, StepId, Token,
    },
    plan::{ActionKind, ChangeKey, Plan, SharedTarget, trial::Trial},
    time::LogTime,
};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// A command with who asked, when, and under which trace.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Envelope {
    /// Makes a repetition harmless.
    pub id: RequestId,
    /// The proposing leader's wall clock.
    pub time: LogTime,
    /// The person behind it; none for what agents and the leader do by themselves.
    pub actor: Option<Actor>,
    /// W3C `traceparent` of the caller, empty for none.
    pub trace: String,
    pub command: Command,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum Command {
    /// The group's first entry.
    Init {
        cluster: ClusterId,
        name: ClusterName,
        generation: Generation,
    },
    /// A node's identity is part of the group from now on.
    Enrol(Enrol),
    TokenCreate {
        /// Digest of its secret.
        hash: Digest,
        member: MemberName,
        /// Not valid after.
        expires: LogTime,
    },
    /// An agent tells what it can do.
    Announce {
        member: MemberName,
        agent_version: String,
        /// Command features it knows.
        feature: u32,
        /// Actions its build and local policy allow.
        actions: BTreeSet<ActionKind>,
    },
    /// A new cluster file (and profile, if it is not built in).
    SetCluster {
        /// The file's text, for people and for the next plan.
        text: String,
        /// Text of a profile that is not built in; empty otherwise.
        profile: String,
        spec: Box<ClusterSpec>,
    },
    Approve {
        plan: PlanHash,
        /// Ticket or reason.
        reference: String,
        /// The certificate or link of the call.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        credential: Option<CredentialId>,
    },
    /// A person starts an approved plan.
    Apply {
        plan: Box<Plan>,
        /// The findings of the preflight checks that the person has waived.
        #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
        skipped: BTreeSet<String>,
        /// Until then it only stages the release.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        start_at: Option<LogTime>,
    },
    /// The leader makes one agent the executor of a shared target.
    SetExecutor {
        rollout: RolloutId,
        target: SharedTarget,
        member: MemberName,
    },
    /// The leader elects the member that migrates a database, for one attempt.
    Elect {
        rollout: RolloutId,
        database: DatabaseName,
        member: MemberName,
    },
    Assign {
        rollout: RolloutId,
        step: StepId,
        member: MemberName,
    },
    /// An agent is about to change a setting and has captured its value.
    #[serde(rename = "OwedIntent")]
    RecordChange {
        attempt: AttemptRef,
        /// The present value.
        captured: String,
    },
    /// An agent cannot go on until somebody else acts; `None` when it can again.
    ReportBlocked {
        attempt: AttemptRef,
        blocked: Option<BlockedReport>,
    },
    /// An agent's last word on an attempt.
    Outcome {
        attempt: AttemptRef,
        result: OutcomeResult,
    },
    /// A person pauses the rollout at the next step boundary.
    Pause {
        reason: String,
    },
    Resume,
    /// A person turns back; only before the point of no return.
    Abort {
        reason: String,
    },
    Retry {
        step: StepId,
    },
    /// A person accepts that a temporary change is not reverted.
    #[serde(rename = "AcceptOwed")]
    AcceptChange {
        key: ChangeKey,
        reason: String,
    },
    /// The leader stops: something is wrong that no attempt reported.
    Halt {
        rollout: RolloutId,
        cause: HaltCause,
    },
    /// The leader closes a rollout whose steps are all settled.
    Finish {
        rollout: RolloutId,
    },
    /// A person decides what follows a lost or failed migration whose node is verified to be locked out.
    Takeover {
        database: DatabaseName,
        /// Who makes the next attempt; none leaves it to the election.
        to: Option<MemberName>,
        /// Whether the verified backup takes the place of the database first.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        restore_first: bool,
        reason: String,
    },
    /// The leader lets another migration attempt follow a lost one, as the approved plan says.
    Regrant {
        rollout: RolloutId,
        database: DatabaseName,
    },
    /// Who may speak: see [`TrustCommand`].
    Trust(TrustCommand),
    /// A person founds a new generation on the longest surviving log. Never proposed: applied once, offline, by
    /// `lockkeeper recover`.
    Recover {
        /// Above all that were ever seen.
        generation: Generation,
        /// Nodes that are powered off for good.
        lost: BTreeSet<MemberName>,
        reason: String,
    },
    /// A person restores the whole set; only after the point of no return.
    Restore {
        reason: String,
        /// Rows written by the new version that may be lost; `u64::MAX`: however many.
        accept_loss: Option<u64>,
    },
    /// An agent tells that a person opened its host's boot guard, or what that let through since.
    GuardOpened {
        member: MemberName,
        /// Who opened it, why, until when, and how often it was used.
        opening: Opening,
    },
    /// People were told of something, or could not be.
    Notified(super::notices::SendResult),
    /// A person leaves out a member that cannot come back: nothing waits for it any more, and its application stays off.
    Exclude {
        member: MemberName,
        reason: String,
        /// The person says that its host is off; may be said later, of a member that is left out already.
        powered_off: bool,
    },
    /// A person ends that; the member comes back through an upgrade of its own.
    Include {
        member: MemberName,
        reason: String,
    },
    /// The agent of an excluded member tells that the application there is verified as stopped.
    LateStop {
        member: MemberName,
    },
    /// A person permits that an unknown client's sessions are ended when a database is made quiet.
    PermitAddress {
        /// Where they come from.
        address: ClientAddress,
        reason: String,
    },
    /// A person leaves out a balancer that is gone for good.
    ExcludeBalancer {
        balancer: BalancerName,
        reason: String,
    },
    /// An agent tells what came of a trial on its host.
    TrialEnded {
        database: DatabaseName,
        /// The trial, with its end.
        trial: Box<Trial>,
    },
    /// A person takes a rollout back, also one that has ended.
    Rollback {
        /// Which: the one that the person was shown.
        rollout: RolloutId,
        reason: String,
        /// Whether the person accepts losing all that was written since the backup.
        accept_loss: bool,
    },
    /// A person ends the attempt at a step that is under way. Its agent stops it as at its time limit, and it fails.
    Cancel {
        step: StepId,
        reason: String,
    },
    /// A person asks for the approval of a plan. It replaces the one that was submitted before.
    Submit {
        plan: Box<Plan>,
    },
    /// An operator withdraws the submitted plan, or an approver rejects it. Its approvals are void.
    Withdraw {
        /// The one that the person was shown.
        plan: PlanHash,
        reason: String,
    },
    /// A person says that a database server cannot become the primary, so that nothing waits for it.
    ExcludeInstance {
        /// Its address or name.
        instance: String,
        reason: String,
    },
    /// An agent reports a database's primary and standbys.
    DatabaseObserved {
        rollout: RolloutId,
        database: DatabaseName,
        member: MemberName,
        /// The revision of the database's history when it began to look.
        revision: u64,
        seen: Box<crate::observe::Replication>,
    },
    /// The leader takes the next step of an automatic rollback, as the approved plan says.
    AutoRollback {
        rollout: RolloutId,
        /// What the hosts have reported against it. The rollout then stays halted.
        obstacle: Option<String>,
    },
    /// The leader lets the rollout go on after a failure, as the approved plan says.
    AutoContinue {
        rollout: RolloutId,
        recourse: super::automatic::Recourse,
    },
    /// An operator says that the installed release works with the present schemas.
    AcceptSchema {
        version: crate::version::Version,
        schemas: crate::rollout::accepted::Schemas,
        reason: String,
    },
    /// An agent has removed what `policy.keep_upgrades` let expire.
    Removed {
        member: MemberName,
        /// The directory, or the name of the failed database.
        leftover: String,
    },
    /// An agent has dumped the copy that a backup has on the database server, and has verified the dump.
    Dumped {
        member: MemberName,
        /// The backup's directory.
        backup: String,
    },
    /// The leader rolls a completed upgrade back, as the approved plan says.
    AutoReopen {
        rollout: RolloutId,
        /// The errors that users get.
        text: String,
    },
    /// As `Rollback`, with the losses that the preview has shown.
    RollbackAccepting {
        rollout: RolloutId,
        reason: String,
        accepted: super::keeping::AcceptedLosses,
    },
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Enrol {
    pub member: MemberName,
    /// The voter number its certificate request asked nothing about; assigned by the proposer, checked here.
    pub node_id: NodeId,
    pub incarnation: Incarnation,
    /// `host:port` of its agent.
    pub address: String,
    /// Digest of the sealed machine fingerprint.
    pub fingerprint: Digest,
    /// The token that let it in; none for the first node.
    pub token: Option<Digest>,
}

/// Names one attempt with its token. An agent must repeat all of it.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct AttemptRef {
    pub rollout: RolloutId,
    pub step: StepId,
    pub attempt: Attempt,
    pub token: Token,
    pub member: MemberName,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum OutcomeResult {
    Done {
        evidence: String,
        /// Values for later steps.
        outputs: BTreeMap<String, String>,
        /// For a giving-back step: the value read back.
        read_back: Option<String>,
        /// When the real action began and ended, by the acting host's wall clock (unix ms).
        action_ms: Option<(u64, u64)>,
    },
    Failed {
        /// A code with a page.
        code: String,
        /// What, expected, found.
        text: String,
        /// For a database upgrade: the state in which the database was found.
        verdict: Option<Verdict>,
    },
    /// Not started, because the rollout stopped wanting it.
    Dropped,
}

/// What the schema probe says of a database whose upgrade did not succeed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Verdict {
    /// As before the migration attempt.
    Untouched,
    /// As it should be after.
    Finished,
    /// Neither, or it cannot be told.
    Touched,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum Reply {
    Applied {
        index: LogIndex,
        rollout: Option<RolloutId>,
    },
    /// It lost; nothing changed.
    Rejected(Rejection),
}
