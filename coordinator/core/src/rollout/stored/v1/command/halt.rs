//! The frozen form of a halt's cause.

use super::{database, member};
use crate::{
    ids::{Generation, StepId},
    plan::ChangeKey,
    rollout::{command::HaltCause, stored::StoredError},
};
use serde::{Deserialize, Serialize};

#[derive(Serialize, Deserialize)]
pub(super) enum HaltV1 {
    StepFailed { step: u32, code: String },
    MemberLost { member: String, step: u32 },
    UpgraderLost { member: String, database: String },
    NoAnswer { member: String, step: u32 },
    OwedDiffers { key: String },
    Recovered { generation: u64 },
    TwinGroup { step: u32 },
    MemberFailed { member: String, step: u32, text: String },
    OutageTooLong { limit: u64 },
    ErrorsRose { text: String },
    BackInService { text: String },
    ReopenedByHand { member: String },
}

impl HaltV1 {
    pub(super) fn of(cause: &HaltCause) -> Self {
        match cause.clone() {
            HaltCause::StepFailed { step, code } => HaltV1::StepFailed { step: step.0, code },
            HaltCause::MemberLost { member, step } => {
                HaltV1::MemberLost { member: member.into(), step: step.0 }
            }
            HaltCause::UpgraderLost { member, database } => {
                HaltV1::UpgraderLost { member: member.into(), database: database.into() }
            }
            HaltCause::NoAnswer { member, step } => HaltV1::NoAnswer { member: member.into(), step: step.0 },
            HaltCause::OutageTooLong { limit } => HaltV1::OutageTooLong { limit: limit.0 },
            HaltCause::BackInService { text } => HaltV1::BackInService { text },
            HaltCause::ReopenedByHand { member } => HaltV1::ReopenedByHand { member: member.into() },
            HaltCause::ErrorsRose { text } => HaltV1::ErrorsRose { text },
            HaltCause::RevertDiffers { key } => HaltV1::OwedDiffers { key: key.0 },
            HaltCause::Recovered { generation } => HaltV1::Recovered { generation: generation.0 },
            HaltCause::TwinGroup { step } => HaltV1::TwinGroup { step: step.0 },
            HaltCause::MemberFailed { member, step, text } => {
                HaltV1::MemberFailed { member: member.to_string(), step: step.0, text: text.to_string() }
            }
        }
    }

    pub(super) fn thaw(self) -> Result<HaltCause, StoredError> {
        Ok(match self {
            HaltV1::StepFailed { step, code } => HaltCause::StepFailed { step: StepId(step), code },
            HaltV1::MemberLost { member: m, step } => {
                HaltCause::MemberLost { member: member(&m)?, step: StepId(step) }
            }
            HaltV1::UpgraderLost { member: m, database: d } => {
                HaltCause::UpgraderLost { member: member(&m)?, database: database(&d)? }
            }
            HaltV1::NoAnswer { member: m, step } => {
                HaltCause::NoAnswer { member: member(&m)?, step: StepId(step) }
            }
            HaltV1::OutageTooLong { limit } => HaltCause::OutageTooLong { limit: crate::time::Millis(limit) },
            HaltV1::BackInService { text } => HaltCause::BackInService { text },
            HaltV1::ReopenedByHand { member: m } => HaltCause::ReopenedByHand { member: member(&m)? },
            HaltV1::ErrorsRose { text } => HaltCause::ErrorsRose { text },
            HaltV1::OwedDiffers { key } => HaltCause::RevertDiffers { key: ChangeKey(key) },
            HaltV1::Recovered { generation } => HaltCause::Recovered { generation: Generation(generation) },
            HaltV1::TwinGroup { step } => HaltCause::TwinGroup { step: StepId(step) },
            HaltV1::MemberFailed { member: m, step, text } => {
                HaltCause::MemberFailed { member: member(&m)?, step: StepId(step), text }
            }
        })
    }
}
