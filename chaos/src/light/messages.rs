//! What processes of the light tier say to each other.

use lockkeeper_coordinator::{group::consensus::ConsensusError, peers::sight::Beat};
use lockkeeper_core::{
    ids::{LogIndex, MemberName},
    plan::Strategy,
    rollout::{Reply, State},
    view::rollback::RollbackView,
};
use lockkeeper_proto::{client::operator::ChangeAnswer, port::Proposal};
use std::sync::Arc;
use tokio::sync::oneshot;
use tonic::Status;

pub type Bytes = Arc<[u8]>;

/// What a process is fed by the log.
#[derive(Debug, Clone)]
pub enum Fed {
    /// The next committed entry.
    Entry(LogIndex, Bytes),
    /// A whole state that reaches to the index, instead of the entries up to it.
    Snapshot(LogIndex, Arc<Vec<u8>>),
}

/// What is asked of a process, and where its answer goes. A duplicated message has nobody who waits.
#[derive(Debug)]
pub struct Call {
    pub from: MemberName,
    pub ask: Ask,
}

#[derive(Debug)]
pub enum Ask {
    /// Commit this; you lead, I believe.
    Propose(Proposal, Option<oneshot::Sender<Result<Reply, ConsensusError>>>),
    /// How far is committed?
    ReadIndex(oneshot::Sender<Result<LogIndex, ConsensusError>>),
    /// I am alive.
    Beat(Beat),
    Status(oneshot::Sender<Result<String, Status>>),
    Plan(String, Strategy, oneshot::Sender<Result<(String, String), Status>>),
    Preview(oneshot::Sender<Result<(RollbackView, Arc<State>), Status>>),
    Change(Box<Proposal>, oneshot::Sender<Result<ChangeAnswer, Status>>),
}

impl Ask {
    /// The same message once more, if it is one that a network may duplicate.
    pub fn again(&self) -> Option<Self> {
        match self {
            Ask::Propose(proposal, _) => Some(Ask::Propose(proposal.clone(), None)),
            Ask::ReadIndex(_)
            | Ask::Beat(_)
            | Ask::Status(_)
            | Ask::Plan(..)
            | Ask::Preview(_)
            | Ask::Change(..) => None,
        }
    }
}
