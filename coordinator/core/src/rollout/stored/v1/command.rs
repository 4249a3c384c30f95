//! Frozen structs of commands, format 1. Numbers and texts only; never edited after release.

mod convert;
mod halt;

use super::{malformed, trust::TrustV1};
use crate::{
    identity::Actor,
    ids::{
        Attempt, ClusterId, ClusterName, DatabaseName, Digest, Generation, Incarnation, LogIndex, MemberName,
        NodeId, PlanHash, RequestId, RolloutId, StepId, Token,
    },
    plan::{ActionKind, ChangeKey, SharedTarget},
    rollout::{
        Command, Envelope, Opening, OutcomeResult,
        command::{AttemptRef, BlockedReport, Enrol, Verdict},
        notices::SendResult,
        stored::StoredError,
    },
    time::LogTime,
};
use halt::HaltV1;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

#[derive(Serialize, Deserialize)]
pub(super) struct EnvelopeV1 {
    id: String,
    time: u64,
    actor: Option<(String, String, String)>,
    trace: String,
    command: CommandV1,
}

/// The order of the variants is part of the format.
#[derive(Serialize, Deserialize)]
enum CommandV1 {
    Init {
        cluster: String,
        name: String,
        generation: u64,
    },
    Enrol {
        member: String,
        node_id: u64,
        incarnation: u32,
        address: String,
        fingerprint: String,
        token: Option<String>,
    },
    TokenCreate {
        hash: String,
        member: String,
        expires: u64,
    },
    Announce {
        member: String,
        agent_version: String,
        feature: u32,
        actions: Vec<String>,
    },
    SetCluster {
        text: String,
        profile: String,
        spec_json: String,
    },
    Approve {
        plan: String,
        reference: String,
    },
    Apply {
        plan_json: String,
    },
    SetExecutor {
        rollout: u64,
        target: TargetV1,
        member: String,
    },
    Elect {
        rollout: u64,
        database: String,
        member: String,
    },
    Assign {
        rollout: u64,
        step: u32,
        member: String,
    },
    OwedIntent {
        attempt: AttemptV1,
        captured: String,
    },
    ReportBlocked {
        attempt: AttemptV1,
        blocked: Option<(String, String, String)>,
    },
    Outcome {
        attempt: AttemptV1,
        result: ResultV1,
    },
    Pause {
        reason: String,
    },
    Resume,
    Abort {
        reason: String,
    },
    Retry {
        step: u32,
    },
    AcceptOwed {
        key: String,
        reason: String,
    },
    Halt {
        rollout: u64,
        cause: HaltV1,
    },
    Finish {
        rollout: u64,
    },
    Takeover {
        database: String,
        to: Option<String>,
        reason: String,
    },
    Regrant {
        rollout: u64,
        database: String,
    },
    Trust(TrustV1),
    Recover {
        generation: u64,
        lost: Vec<String>,
        reason: String,
    },
    Restore {
        reason: String,
        accept_loss: Option<u64>,
    },
    GuardOpened {
        member: String,
        opening: OpeningV1,
    },
    Notified {
        key: String,
        error: Option<String>,
    },
    RestoreAndTakeover {
        database: String,
        to: Option<String>,
        reason: String,
    },
    Exclude {
        member: String,
        reason: String,
    },
    Include {
        member: String,
        reason: String,
    },
    PermitAddress {
        address: String,
        reason: String,
    },
    LateStop {
        member: String,
    },
    /// As `Exclude`, of a host that is off.
    ExcludeOff {
        member: String,
        reason: String,
    },
    ExcludeBalancer {
        balancer: String,
        reason: String,
    },
    TrialEnded {
        database: String,
        trial_json: String,
    },
    /// As `Approve`, with the certificate or link.
    ApproveWith {
        plan: String,
        reference: String,
        credential: String,
    },
    Rollback {
        rollout: u64,
        reason: String,
        accept_loss: bool,
    },
    Cancel {
        step: u32,
        reason: String,
    },
    /// As `Apply`, with waived findings.
    ApplySkipping {
        plan_json: String,
        skipped: Vec<String>,
    },
    Submit {
        plan_json: String,
    },
    Withdraw {
        plan: String,
        reason: String,
    },
    ExcludeInstance {
        instance: String,
        reason: String,
    },
    DatabaseObserved {
        rollout: u64,
        database: String,
        member: String,
        revision: u64,
        seen_json: String,
    },
    AutoRollback {
        rollout: u64,
        obstacle: Option<String>,
    },
    /// As `ApplySkipping`, with a start time.
    ApplyAt {
        plan_json: String,
        skipped: Vec<String>,
        start_at: u64,
    },
    AcceptSchema {
        version: String,
        schemas: BTreeMap<String, String>,
        reason: String,
    },
    Removed {
        member: String,
        leftover: String,
    },
    AutoContinue {
        rollout: u64,
        recourse: RecourseV1,
    },
    Dumped {
        member: String,
        backup: String,
    },
    AutoReopen(u64, String),
    /// The rollout, the reason, and by database the tables; none for any loss.
    RollbackAccepting(u64, String, BTreeMap<String, Option<Vec<String>>>),
}

#[derive(Serialize, Deserialize)]
enum RecourseV1 {
    Resume,
    SetAside,
    Exclude(String),
    Reinstate,
    Include(String),
}

#[derive(Serialize, Deserialize)]
struct OpeningV1 {
    by: String,
    reason: String,
    opened: u64,
    until: u64,
    once: bool,
    uses: u32,
    last_use: Option<u64>,
}

impl OpeningV1 {
    fn of(o: Opening) -> Self {
        let Opening { by, reason, opened, until, once, uses, last_use } = o;
        Self { by, reason, opened, until, once, uses, last_use }
    }

    fn thaw(self) -> Opening {
        let Self { by, reason, opened, until, once, uses, last_use } = self;
        Opening { by, reason, opened, until, once, uses, last_use }
    }
}

#[derive(Serialize, Deserialize)]
enum TargetV1 {
    Balancer(String),
    Database(String),
}

#[derive(Serialize, Deserialize)]
struct AttemptV1 {
    rollout: u64,
    step: u32,
    attempt: u32,
    generation: u64,
    index: u64,
    member: String,
}

#[derive(Serialize, Deserialize)]
enum ResultV1 {
    Done {
        evidence: String,
        outputs: BTreeMap<String, String>,
        read_back: Option<String>,
        action_ms: Option<(u64, u64)>,
    },
    Failed {
        code: String,
        text: String,
        verdict: Option<u8>,
    },
    Dropped,
}

impl EnvelopeV1 {
    pub(super) fn of(e: &Envelope) -> Result<Self, StoredError> {
        Ok(Self {
            id: e.id.0.clone(),
            time: e.time.0,
            actor: e.actor.as_ref().map(|a| (a.name.clone(), a.role.as_str().to_owned(), a.via.clone())),
            trace: e.trace.clone(),
            command: CommandV1::of(&e.command)?,
        })
    }

    pub(super) fn thaw(self) -> Result<Envelope, StoredError> {
        let actor = match self.actor {
            None => None,
            Some((name, role, via)) => Some(Actor { name, role: text("role", &role)?, via }),
        };
        Ok(Envelope {
            id: RequestId(self.id),
            time: LogTime(self.time),
            actor,
            trace: self.trace,
            command: self.command.thaw()?,
        })
    }
}

/// Reads a text as a checked name, role or word.
pub(super) fn text<T>(what: &'static str, value: &str) -> Result<T, StoredError>
where
    T: std::str::FromStr,
    T::Err: std::fmt::Display,
{
    value.parse().map_err(|e| malformed(what, e))
}

fn member(value: &str) -> Result<MemberName, StoredError> {
    text("member name", value)
}

fn database(value: &str) -> Result<DatabaseName, StoredError> {
    text("database name", value)
}

fn action(word: &str) -> Result<ActionKind, StoredError> {
    let found = ActionKind::ALL.into_iter().find(|k| k.as_str() == word);
    found.ok_or_else(|| malformed("action kind", word))
}

impl TargetV1 {
    fn of(target: &SharedTarget) -> Self {
        match target {
            SharedTarget::Balancer(b) => TargetV1::Balancer(b.to_string()),
            SharedTarget::Database(d) => TargetV1::Database(d.to_string()),
        }
    }

    fn thaw(self) -> Result<SharedTarget, StoredError> {
        Ok(match self {
            TargetV1::Balancer(b) => SharedTarget::Balancer(text("balancer name", &b)?),
            TargetV1::Database(d) => SharedTarget::Database(database(&d)?),
        })
    }
}

impl AttemptV1 {
    fn of(a: &AttemptRef) -> Self {
        Self {
            rollout: a.rollout.0,
            step: a.step.0,
            attempt: a.attempt.0,
            generation: a.token.generation.0,
            index: a.token.index.0,
            member: a.member.to_string(),
        }
    }

    fn thaw(self) -> Result<AttemptRef, StoredError> {
        Ok(AttemptRef {
            rollout: RolloutId(self.rollout),
            step: StepId(self.step),
            attempt: Attempt(self.attempt),
            token: Token { generation: Generation(self.generation), index: LogIndex(self.index) },
            member: member(&self.member)?,
        })
    }
}

impl ResultV1 {
    fn of(result: &OutcomeResult) -> Self {
        match result.clone() {
            OutcomeResult::Done { evidence, outputs, read_back, action_ms } => {
                ResultV1::Done { evidence, outputs, read_back, action_ms }
            }
            OutcomeResult::Failed { code, text, verdict } => {
                let verdict = verdict.map(|v| match v {
                    Verdict::Untouched => 0,
                    Verdict::Finished => 1,
                    Verdict::Touched => 2,
                });
                ResultV1::Failed { code, text, verdict }
            }
            OutcomeResult::Dropped => ResultV1::Dropped,
        }
    }

    fn thaw(self) -> Result<OutcomeResult, StoredError> {
        Ok(match self {
            ResultV1::Done { evidence, outputs, read_back, action_ms } => {
                OutcomeResult::Done { evidence, outputs, read_back, action_ms }
            }
            ResultV1::Failed { code, text, verdict } => {
                let verdict = match verdict {
                    None => None,
                    Some(0) => Some(Verdict::Untouched),
                    Some(1) => Some(Verdict::Finished),
                    Some(2) => Some(Verdict::Touched),
                    Some(other) => return Err(malformed("verdict", other)),
                };
                OutcomeResult::Failed { code, text, verdict }
            }
            ResultV1::Dropped => OutcomeResult::Dropped,
        })
    }
}
