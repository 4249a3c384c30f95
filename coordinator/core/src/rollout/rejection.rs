//! Committed commands that lost, each with a code and a page. A rejection is an answer, not an error.
//!
//! The texts can be reworded freely. What the audit stores is in `stored::v1`.

use super::Cause;
use crate::{
    ids::{Attempt, BalancerName, DatabaseName, MemberName, RolloutId, StepId, Token},
    plan::{ChangeKey, SharedTarget},
    wording::change,
};
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Rejection {
    #[error("{0}")]
    NotInitialised(Cause),
    #[error("no rollout is active")]
    NoRollout,
    #[error("rollout {0} is active; one rollout at a time")]
    RolloutActive(RolloutId),
    #[error("the plan is out of date: {0}")]
    StalePlan(Cause),
    #[error("the plan has {found} of {needed} approvals")]
    NotApproved { found: u32, needed: u32 },
    #[error("{0} approved this plan, so another person must start it (policy.four_eyes)")]
    FourEyes(String),
    #[error("this attempt was superseded: its token is {found}, the current one is {present}")]
    StaleToken { found: Token, present: Token },
    #[error("step {step} attempt {attempt} is not assigned to {member}")]
    NotAssigned { step: StepId, attempt: Attempt, member: MemberName },
    #[error("not possible while the rollout is {status}")]
    WrongState { status: String },
    #[error(
        "the point of no return has passed, so the database may be modified; use lockkeeper resume, retry or rollback"
    )]
    PastPointOfNoReturn,
    #[error("the plan has no step {0}")]
    UnknownStep(StepId),
    #[error("step {0} has not failed")]
    NotFailed(StepId),
    #[error("step {step} waits for step {waits_for}")]
    NotReady { step: StepId, waits_for: StepId },
    #[error("step {step} waits for {inside}: members go one at a time")]
    SerialBusy { step: StepId, inside: MemberName },
    #[error("{member} may not run step {step}: {reason}")]
    WrongMember { step: StepId, member: MemberName, reason: Cause },
    #[error("the migration attempt on {0} has not ended yet")]
    GrantOpen(MemberName),
    #[error("no migration of this database is in progress")]
    NoGrant,
    #[error("a step is still running for {target}, so no other agent can take over")]
    ExecutorBusy { target: SharedTarget },
    #[error(
        "the database may be partly migrated and the migration tool cannot resume: restore the backup first"
    )]
    RestoreNeeded,
    #[error("{} has not been reverted yet", change(&_0.0))]
    #[serde(rename = "StillOwed")]
    NotReverted(ChangeKey),
    #[error("{0} is not a temporary change that waits to be reverted")]
    #[serde(rename = "NotOwed")]
    NothingToRevert(ChangeKey),
    #[error("step {0} has not finished")]
    Unsettled(StepId),
    #[error("step {0} failed: use lockkeeper retry {0}")]
    FailedStep(StepId),
    #[error("{0} is not a member of the group")]
    UnknownMember(MemberName),
    #[error("already in use: {0}")]
    InUse(Cause),
    #[error("join token refused: {0}")]
    BadJoinToken(Cause),
    #[error("{actor} ({role}) may not do this")]
    Forbidden { actor: String, role: String },
    #[error("this cannot change while rollout {0} is active")]
    DuringRollout(RolloutId),
    #[error("limit reached: {0}")]
    Limit(Cause),
    #[error("the plan is not valid: {0}")]
    BadPlan(Cause),
    #[error("the migration of {database} cannot be taken over: {reason}")]
    NotTakenOver { database: DatabaseName, reason: Cause },
    #[error("{member} cannot be changed now: {why}")]
    MemberBusy { member: MemberName, why: Cause },
    #[error("this needs feature {needs}, {}", known(*has))]
    FeatureMissing { needs: u32, has: u32 },
    #[error("CA rotation: {0}")]
    RollOver(Cause),
    #[error("revoked: {0}")]
    Revoked(Cause),
    #[error("the migration has not begun, so no restore is needed: lockkeeper abort reverts all changes")]
    BeforePointOfNoReturn,
    #[error("{}", loss_text(*.rows))]
    LossNotAccepted { rows: Option<u64> },
    #[error("{member} cannot be excluded: {reason}")]
    CannotExclude { member: MemberName, reason: Cause },
    #[error("{balancer} cannot be excluded: {reason}")]
    CannotLeaveOut { balancer: BalancerName, reason: Cause },
    #[error("this is not a database instance that can be excluded; those are: {known}")]
    UnknownInstance { known: String },
    #[error("{0} is not excluded")]
    NotExcluded(MemberName),
    #[error("step {step} waits: {member} is excluded, and its application may still run")]
    MayRun { step: StepId, member: MemberName },
    #[error("the databases of this rollout do not report client addresses: stop the client on its own host")]
    NoAddresses,
    #[error("the rollout cannot continue with this plan: {0}")]
    NotAmended(Cause),
    #[error(
        "policy.four_eyes requires a named person, and {0} is only a local account; use --context with your own certificate"
    )]
    NotAPerson(String),
    #[error("nothing can be rolled back: {0}")]
    NoRollback(Cause),
    #[error("step {0} is not running")]
    NotUnderWay(StepId),
    #[error(
        "four eyes: {approver} approved with a second certificate that {starter} issued, while the earlier one ({earlier}) is still valid"
    )]
    SecondCertificate { approver: String, starter: String, earlier: crate::ids::CredentialId },
}

fn loss_text(rows: Option<u64>) -> String {
    match rows {
        Some(rows) => {
            let rows = crate::wording::count(rows, "row");
            format!("restoring the backup loses {rows} written since the new version went live")
        }
        None => "restoring the backup loses everything that clients have written since; the rows cannot be counted"
            .to_owned(),
    }
}

/// Feature 0 stands for an agent that has not announced itself yet.
fn known(has: u32) -> String {
    if has == 0 {
        "and a new agent has not reported its version yet; try again a few seconds after it starts".to_owned()
    } else {
        format!("but some agents support only {has}; update the older agents")
    }
}

impl Rejection {
    pub const fn code(&self) -> &'static str {
        match self {
            Rejection::NotInitialised(_) => "LK3001",
            Rejection::NoRollout => "LK3002",
            Rejection::RolloutActive(_) => "LK3003",
            Rejection::StalePlan(_) => "LK3004",
            Rejection::NotApproved { .. } => "LK3005",
            Rejection::FourEyes(_) => "LK3006",
            Rejection::StaleToken { .. } => "LK3007",
            Rejection::NotAssigned { .. } => "LK3008",
            Rejection::WrongState { .. } => "LK3009",
            Rejection::PastPointOfNoReturn => "LK3010",
            Rejection::UnknownStep(_) => "LK3011",
            Rejection::NotFailed(_) => "LK3012",
            Rejection::NotReady { .. } => "LK3013",
            Rejection::SerialBusy { .. } => "LK3014",
            Rejection::WrongMember { .. } => "LK3015",
            Rejection::GrantOpen(_) => "LK3016",
            Rejection::NoGrant => "LK3017",
            Rejection::ExecutorBusy { .. } => "LK3018",
            Rejection::RestoreNeeded => "LK3019",
            Rejection::NotReverted(_) => "LK3020",
            Rejection::NothingToRevert(_) => "LK3021",
            Rejection::Unsettled(_) => "LK3022",
            Rejection::FailedStep(_) => "LK3023",
            Rejection::UnknownMember(_) => "LK3024",
            Rejection::InUse(_) => "LK3025",
            Rejection::BadJoinToken(_) => "LK3026",
            Rejection::Forbidden { .. } => "LK3027",
            Rejection::DuringRollout(_) => "LK3028",
            Rejection::Limit(_) => "LK3029",
            Rejection::BadPlan(_) => "LK3030",
            Rejection::NotTakenOver { .. } => "LK3031",
            Rejection::MemberBusy { .. } => "LK3061",
            Rejection::FeatureMissing { .. } => "LK3062",
            Rejection::RollOver(_) => "LK3063",
            Rejection::Revoked(_) => "LK3064",
            Rejection::BeforePointOfNoReturn => "LK3033",
            Rejection::LossNotAccepted { .. } => "LK3034",
            Rejection::CannotExclude { .. }
            | Rejection::CannotLeaveOut { .. }
            | Rejection::UnknownInstance { .. } => "LK3035",
            Rejection::NotExcluded(_) => "LK3036",
            Rejection::NoAddresses => "LK3037",
            Rejection::NotAmended(_) => "LK3038",
            Rejection::MayRun { .. } => "LK3039",
            Rejection::NotAPerson(_) => "LK3040",
            Rejection::SecondCertificate { .. } => "LK3041",
            Rejection::NoRollback(_) => "LK3042",
            Rejection::NotUnderWay(_) => "LK3043",
        }
    }
}
