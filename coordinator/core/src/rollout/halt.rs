//! Why a rollout halts.

use super::word::Word;
use crate::{
    ids::{DatabaseName, Generation, MemberName, StepId},
    plan::ChangeKey,
    wording,
};
use serde::{Deserialize, Serialize};
use std::fmt;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum HaltCause {
    StepFailed {
        step: StepId,
        code: String,
    },
    /// The agent that has an assignment was not heard of for `lost_after`.
    MemberLost {
        member: MemberName,
        step: StepId,
    },
    /// The node of an open migration attempt was not heard of for `lost_after`.
    UpgraderLost {
        member: MemberName,
        database: DatabaseName,
    },
    /// An assignment is past its hard deadline and its agent did not say so.
    NoAnswer {
        member: MemberName,
        step: StepId,
    },
    #[serde(rename = "OwedDiffers")]
    RevertDiffers {
        key: ChangeKey,
    },
    /// The group was recovered; a person looks before it goes on.
    Recovered {
        generation: Generation,
    },
    /// The fencing table of a database refused a step: another group under the same name has acted there.
    TwinGroup {
        step: StepId,
    },
    /// A member that had passed its health check no longer does.
    MemberFailed {
        member: MemberName,
        /// The member's health check, which counts as failed from now on.
        step: StepId,
        /// What its agent observed.
        text: String,
    },
    OutageTooLong {
        limit: crate::time::Millis,
    },
    /// Users get clearly more server errors than before the upgrade.
    ErrorsRose {
        text: String,
    },
    /// The new release has failed, could not be rolled back, and serves users again.
    BackInService {
        /// How it failed.
        text: String,
    },
    /// A member that the rollout had taken out serves users, and no database is locked.
    ReopenedByHand {
        member: MemberName,
    },
}

impl HaltCause {
    pub const fn code(&self) -> &'static str {
        let word = match self {
            HaltCause::StepFailed { .. } => Word::StepFailed,
            HaltCause::MemberLost { .. } => Word::MemberLost,
            HaltCause::UpgraderLost { .. } => Word::UpgraderLost,
            HaltCause::NoAnswer { .. } => Word::NoAnswer,
            HaltCause::RevertDiffers { .. } => Word::RevertDiffers,
            HaltCause::Recovered { .. } => Word::Recovered,
            HaltCause::TwinGroup { .. } => Word::TwinGroup,
            HaltCause::MemberFailed { .. } => Word::MemberFailed,
            HaltCause::OutageTooLong { .. } => Word::OutageTooLong,
            HaltCause::ErrorsRose { .. } => Word::ErrorsRose,
            HaltCause::BackInService { .. } => Word::BackInService,
            HaltCause::ReopenedByHand { .. } => Word::ReopenedByHand,
        };
        word.as_str()
    }
}

impl fmt::Display for HaltCause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            HaltCause::StepFailed { step, code } => write!(f, "step {step} failed: {code}"),
            HaltCause::MemberLost { member, step } => {
                write!(f, "{member} stopped responding during step {step}")
            }
            HaltCause::UpgraderLost { member, database } => {
                write!(f, "{member} stopped responding during the migration of database \"{database}\"")
            }
            HaltCause::NoAnswer { member, step } => {
                write!(f, "step {step} timed out, and {member} has reported no result")
            }
            HaltCause::MemberFailed { member, text, .. } => {
                write!(f, "{member} passed its health check and has failed since: {text}")
            }
            HaltCause::OutageTooLong { limit } => write!(f, "the outage has lasted longer than {limit}"),
            HaltCause::ErrorsRose { text } => write!(f, "users get more errors: {text}"),
            HaltCause::BackInService { text } => write!(f, "{text}; the new release was put back in service"),
            HaltCause::ReopenedByHand { member } => write!(f, "{member} was put back in service by hand"),
            HaltCause::RevertDiffers { key } => {
                write!(f, "{} was reverted, but does not have its original value", wording::change(&key.0))
            }
            HaltCause::Recovered { generation } => write!(
                f,
                "the cluster was recovered from a loss of quorum (generation {generation}); earlier checks will be repeated"
            ),
            HaltCause::TwinGroup { step } => write!(
                f,
                "step {step} was refused: another Lockkeeper cluster with the same identity uses this database; one of the two is a clone"
            ),
        }
    }
}
