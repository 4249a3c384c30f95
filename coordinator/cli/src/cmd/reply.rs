//! What a change was answered: applied, rejected, or the file was not accepted.

use super::Context;
use crate::{exit::Exit, out, render::failure};
use lockkeeper_core::{
    ids::{LogIndex, RequestId, RolloutId},
    rollout::Reply,
};
use lockkeeper_proto::client::operator::ChangeAnswer;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Applied {
    pub index: LogIndex,
    pub rollout: Option<RolloutId>,
}

/// A fresh id, so that a repeated request is answered like the first.
pub fn request_id() -> String {
    RequestId(uuid::Uuid::now_v7().to_string()).0
}

/// The change, or the exit code after it was said why there is none; `refused` when the group did not take the file.
pub fn applied(context: &Context, answer: ChangeAnswer, refused: Exit) -> Result<Applied, Exit> {
    match answer {
        ChangeAnswer::Reply(Reply::Applied { index, rollout }) => Ok(Applied { index, rollout }),
        ChangeAnswer::Reply(Reply::Rejected(rejection)) => {
            out::say(&failure::rejection(&rejection, context.paint()));
            Err(Exit::Rejected)
        }
        ChangeAnswer::Faults(text) => {
            out::say(&text);
            Err(refused)
        }
    }
}
