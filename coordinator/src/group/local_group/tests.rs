//! What may not enter the log does not.

use super::*;
use crate::group::consensus::Seat;
use lockkeeper_core::{
    ids::{Digest, Incarnation, NodeId, RequestId, RolloutId},
    rollout::{Command, Rejection, TrustCommand, state::Node, trust::Authority},
    time::BootTime,
};
use tonic::transport::Channel;

/// A leader that counts what it is asked to commit.
struct Counting {
    commits: Mutex<Vec<Command>>,
    leadership: watch::Sender<Leadership>,
}

#[async_trait]
impl Consensus for Counting {
    async fn propose(&self, command: Vec<u8>) -> Result<Vec<u8>, ConsensusError> {
        self.commits.lock().unwrap().push(stored::decode_envelope(&command).unwrap().command);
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
    let consensus =
        Arc::new(Counting { commits: Mutex::default(), leadership: watch::channel(Leadership::default()).0 });
    let (state, seen) = watch::channel(Arc::new(State::default()));
    let instance = AgentInstance::new(None, "test");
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
    assert_eq!(consensus.commits.lock().unwrap().len(), 0);

    state.send_modify(|state| Arc::make_mut(state).trust.feature_floor = 2);
    assert!(matches!(group.propose_here(ask("2")).await, Ok(Reply::Applied { .. })));
    assert_eq!(consensus.commits.lock().unwrap().len(), 1);
}

/// No leader loop runs here, as if its next turn came too late.
#[tokio::test]
async fn the_floor_is_raised_before_a_rollout_becomes_active() {
    let node = |feature| Node {
        id: NodeId(1),
        incarnation: Incarnation(1),
        address: String::new(),
        fingerprint: Digest::of(b"machine"),
        agent_version: "test".into(),
        feature,
        actions: [].into(),
        at: LogTime(0),
    };
    let raise = Command::Trust(TrustCommand::RaiseFloor { feature: FEATURE });
    let command = Command::Rollback { rollout: RolloutId(1), reason: String::new(), accept_loss: false };
    for (floor, oldest, first) in
        [(6, FEATURE, Some(&raise)), (6, 6, None), (FEATURE, FEATURE, Some(&command))]
    {
        let [me, other] = ["n1", "n2"].map(|name| MemberName::new(name).unwrap());
        let mut state = State::default();
        state.trust.feature_floor = floor;
        state.nodes.extend([(me.clone(), node(FEATURE)), (other, node(oldest))]);
        let leadership = watch::channel(Leadership::default()).0;
        let consensus = Arc::new(Counting { commits: Mutex::default(), leadership });
        let (_state, seen) = watch::channel(Arc::new(state));
        let instance = AgentInstance::new(None, "test");
        let group = LocalGroup::new(me, instance, consensus.clone(), seen, Arc::new(Nowhere), Arc::new(Noon));
        let proposal = Proposal {
            id: RequestId("1".into()),
            actor: None,
            trace: String::new(),
            command: command.clone(),
        };

        group.propose_here(proposal).await.unwrap();
        assert_eq!(consensus.commits.lock().unwrap().first(), first, "floor {floor}, oldest agent {oldest}");
    }
}
