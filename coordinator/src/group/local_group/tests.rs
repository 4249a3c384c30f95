//! What may not enter the log does not.

use super::*;
use crate::group::consensus::Seat;
use lockkeeper_core::{
    ids::{Digest, NodeId, RequestId},
    rollout::{Command, Rejection, TrustCommand, trust::Authority},
    time::BootTime,
};
use std::sync::atomic::{AtomicUsize, Ordering};
use tonic::transport::Channel;

/// A leader that counts what it is asked to commit.
struct Counting {
    commits: AtomicUsize,
    leadership: watch::Sender<Leadership>,
}

#[async_trait]
impl Consensus for Counting {
    async fn propose(&self, _command: Vec<u8>) -> Result<Vec<u8>, ConsensusError> {
        self.commits.fetch_add(1, Ordering::SeqCst);
        Ok(stored::encode_reply(&Reply::Applied { index: LogIndex(1), rollout: None }))
    }

    async fn read_index(&self) -> Result<LogIndex, ConsensusError> {
        Ok(LogIndex(0))
    }

    fn leadership(&self) -> watch::Receiver<Leadership> {
        self.leadership.subscribe()
    }

    async fn add_learner(&self, _id: NodeId, _seat: Seat) -> Result<(), ConsensusError> {
        Ok(())
    }

    async fn set_voters(&self, _voters: Vec<NodeId>) -> Result<(), ConsensusError> {
        Ok(())
    }

    async fn remove_learner(&self, _id: NodeId) -> Result<(), ConsensusError> {
        Ok(())
    }

    async fn shutdown(&self) {}
}

struct Nowhere;

impl Dialer for Nowhere {
    fn channel(&self, _address: &str, _expect: ExpectedPeer) -> Channel {
        unreachable!("the leader asks itself")
    }
}

struct Noon;

#[async_trait]
impl Clock for Noon {
    fn boot(&self) -> BootTime {
        BootTime(0)
    }

    fn wall_ms(&self) -> u64 {
        0
    }

    async fn sleep(&self, _duration: Millis) {}
}

/// As long as one agent is of an older build, it could not read the entry, and its state would differ.
#[tokio::test]
async fn a_command_that_an_older_agent_does_not_know_never_enters_the_log() {
    let me = MemberName::new("n1").unwrap();
    let consensus = Arc::new(Counting {
        commits: AtomicUsize::new(0),
        leadership: watch::channel(Leadership::default()).0,
    });
    let (state, seen) = watch::channel(Arc::new(State::default()));
    let instance = Instance::new(None, "test");
    let group = LocalGroup::new(me, instance, consensus.clone(), seen, Arc::new(Nowhere), Arc::new(Noon));
    let new = Authority {
        root: Digest::of(b"root"),
        root_pem: String::new(),
        issuing: None,
        cross_pem: None,
        since: LogTime(0),
    };
    let rotate = Command::Trust(TrustCommand::CaRotate { old: Vec::new(), new });
    let ask = |id: &str| Proposal {
        id: RequestId(id.into()),
        actor: None,
        trace: String::new(),
        command: rotate.clone(),
    };

    let refused = group.propose_here(ask("1")).await.unwrap();
    assert_eq!(refused, Reply::Rejected(Rejection::FeatureMissing { needs: 2, has: 1 }));
    assert_eq!(consensus.commits.load(Ordering::SeqCst), 0);

    state.send_modify(|state| Arc::make_mut(state).trust.feature_floor = 2);
    assert!(matches!(group.propose_here(ask("2")).await, Ok(Reply::Applied { .. })));
    assert_eq!(consensus.commits.load(Ordering::SeqCst), 1);
}
