//! The `Group` port in process: a voter's own state, the Raft core beside it, the leader behind a channel.
//!
//! Knows nothing about what is proposed. Proposals and linearizable reads go to whoever leads.

use crate::{
    group::consensus::{Consensus, ConsensusError, Leadership},
    limits,
};
use async_trait::async_trait;
use lockkeeper_core::{
    ids::{LogIndex, MemberName, RequestId},
    rollout::{Command, Envelope, Reply, State, stored, trust::FEATURE},
    time::{LogTime, Millis},
};
use lockkeeper_proto::{
    client::group::GroupClient,
    port::{AgentInstance, Clock, Group, GroupError, Proposal, View},
    transport::{Dialer, ExpectedPeer},
};
use std::sync::{Arc, Mutex};
use tokio::sync::watch;

/// A voter's view of its group.
pub struct LocalGroup {
    me: MemberName,
    instance: AgentInstance,
    consensus: Arc<dyn Consensus>,
    state: watch::Receiver<Arc<State>>,
    leadership: watch::Receiver<Leadership>,
    dialer: Arc<dyn Dialer>,
    clock: Arc<dyn Clock>,
    views: watch::Receiver<Arc<View>>,
    /// The leader that says itself that no quorum confirms it.
    doubted: watch::Sender<Option<MemberName>>,
    // One channel to the leader, made anew when another one leads.
    channel: Mutex<Option<(MemberName, String, GroupClient)>>,
}

impl LocalGroup {
    /// Joins the parts. Spawns one task that stamps every new state.
    pub fn new(
        me: MemberName,
        instance: AgentInstance,
        consensus: Arc<dyn Consensus>,
        state: watch::Receiver<Arc<State>>,
        dialer: Arc<dyn Dialer>,
        clock: Arc<dyn Clock>,
    ) -> Arc<Self> {
        let leadership = consensus.leadership();
        let first = Arc::new(stamp(&me, &state.borrow(), &leadership.borrow(), None));
        let (send, views) = watch::channel(first);
        let (doubted, doubts) = watch::channel(None);
        tokio::spawn(stamping(me.clone(), state.clone(), leadership.clone(), doubts, send));
        Arc::new(Self {
            me,
            instance,
            consensus,
            state,
            leadership,
            dialer,
            clock,
            views,
            doubted,
            channel: Mutex::default(),
        })
    }

    /// Notes the leader that says itself that no quorum confirms it, or that none does. Such a leader is heard all the same, by
    /// those who have no vote for ever.
    pub fn doubt(&self, leader: Option<&MemberName>) {
        self.doubted.send_if_modified(|old| {
            let changed = old.as_ref() != leader;
            *old = leader.cloned();
            changed
        });
    }

    pub fn consensus(&self) -> &Arc<dyn Consensus> {
        &self.consensus
    }

    /// Commits on this node, which must lead. The time of the envelope is this node's.
    pub async fn propose_here(&self, proposal: Proposal) -> Result<Reply, ConsensusError> {
        if matches!(
            proposal.command,
            Command::Apply { .. } | Command::Rollback { .. } | Command::RollbackAccepting { .. }
        ) {
            self.raise_floor().await?;
        }
        if stored::check_readable(&self.state.borrow(), &proposal.command).is_err() {
            // The floor may have been raised by an entry that was not applied here yet.
            self.read_here().await?;
            if let Err(rejection) = stored::check_readable(&self.state.borrow(), &proposal.command) {
                return Ok(Reply::Rejected(rejection));
            }
        }
        self.commit(proposal).await
    }

    /// A rollout keeps the feature level at which it starts, and safety checks depend on that level. So it must not overtake
    /// the leader loop, which raises the floor only on its next turn.
    async fn raise_floor(&self) -> Result<(), ConsensusError> {
        if self.state.borrow().floor() >= FEATURE {
            return Ok(());
        }
        // A new leader may not have applied the last announcement yet.
        self.read_here().await?;
        let Some(raise) = self.state.borrow().pending_floor() else { return Ok(()) };
        let id = RequestId(uuid::Uuid::now_v7().to_string());
        let proposal = Proposal { id, actor: None, trace: String::new(), command: Command::Trust(raise) };
        // A rejection means that the floor can no longer be raised.
        self.commit(proposal).await.map(drop)
    }

    async fn commit(&self, proposal: Proposal) -> Result<Reply, ConsensusError> {
        let envelope = Envelope {
            id: proposal.id,
            time: LogTime(self.clock.wall_ms()),
            actor: proposal.actor,
            trace: proposal.trace,
            command: proposal.command,
        };
        let bytes = stored::encode_envelope(&envelope).map_err(|e| ConsensusError::Stopped(e.to_string()))?;
        let reply = self.consensus.propose(bytes).await?;
        stored::decode_reply(&reply).map_err(|e| ConsensusError::Stopped(e.to_string()))
    }

    /// Confirms with a quorum that this node leads.
    pub async fn read_here(&self) -> Result<LogIndex, ConsensusError> {
        self.consensus.read_index().await
    }

    /// Asks whoever leads, this node or another one, until somebody answers or time is up.
    async fn at_leader(&self, ask: &Ask) -> Result<Answer, GroupError> {
        let begun = self.clock.boot();
        let mut last = "no leader is known".to_owned();
        while self.clock.boot().since(begun) < limits::REQUEST_DEADLINE {
            let mut changes = self.leadership.clone();
            let leadership = changes.borrow_and_update().clone();
            let answer = match leadership.leader {
                Some((leader, _)) if leader == self.me => self.ask_here(ask).await,
                Some((leader, address)) => ask_there(self.client(&leader, &address), ask).await,
                None => Err(Again::Later(last.clone())),
            };
            match answer {
                Ok(answer) => return Ok(answer),
                Err(Again::No(error)) => return Err(error),
                Err(Again::Later(why)) => last = why,
            }
            // A new leader ends the pause: a planned hand-over is over in less.
            tokio::select! {
                biased;
                changed = changes.changed() => if changed.is_err() {
                    self.clock.sleep(limits::NO_LEADER_PAUSE).await;
                },
                () = self.clock.sleep(limits::NO_LEADER_PAUSE) => {}
            }
        }
        Err(GroupError::NoLeader(last))
    }

    async fn ask_here(&self, ask: &Ask) -> Result<Answer, Again> {
        Ok(match ask {
            Ask::Propose(proposal, _) => Answer::Reply(self.propose_here(proposal.clone()).await?),
            Ask::Read => Answer::Index(self.read_here().await?),
        })
    }

    fn client(&self, leader: &MemberName, address: &str) -> GroupClient {
        let mut cached = self.channel.lock().unwrap_or_else(std::sync::PoisonError::into_inner);
        match cached.as_ref() {
            Some((name, at, client)) if name == leader && at == address => client.clone(),
            Some(_) | None => {
                let channel = self.dialer.channel(address, ExpectedPeer::Member(leader.clone()));
                let client = GroupClient::new(channel, limits::MESSAGE_MAX).speaking_as(&self.instance);
                *cached = Some((leader.clone(), address.to_owned(), client.clone()));
                client
            }
        }
    }
}

/// What is asked of the leader: a proposal with its bytes, or how far to read.
enum Ask {
    Propose(Proposal, Vec<u8>),
    Read,
}

enum Answer {
    Reply(Reply),
    Index(LogIndex),
}

enum Again {
    Later(String),
    No(GroupError),
}

impl From<ConsensusError> for Again {
    fn from(error: ConsensusError) -> Self {
        match error {
            ConsensusError::NotLeader | ConsensusError::Timeout => Again::Later(error.to_string()),
            ConsensusError::Stopped(_) => Again::No(GroupError::Stopping),
        }
    }
}

#[async_trait]
impl Group for LocalGroup {
    fn follow(&self) -> watch::Receiver<Arc<View>> {
        self.views.clone()
    }

    async fn propose(&self, proposal: Proposal) -> Result<Reply, GroupError> {
        // Here too, because an older leader would drop the field before it looks.
        let readable = stored::check_readable(&self.state.borrow(), &proposal.command);
        if readable.is_err()
            && let Err(rejection) = stored::check_readable(&self.read().await?.state, &proposal.command)
        {
            return Ok(Reply::Rejected(rejection));
        }
        let envelope = Envelope {
            id: proposal.id.clone(),
            time: LogTime(0),
            actor: proposal.actor.clone(),
            trace: proposal.trace.clone(),
            command: proposal.command.clone(),
        };
        let bytes = stored::encode_envelope(&envelope).map_err(|e| GroupError::Refused(e.to_string()))?;
        if bytes.len() > limits::ENVELOPE_MAX {
            let text =
                format!("a command of {} bytes, at most {} are allowed", bytes.len(), limits::ENVELOPE_MAX);
            return Err(GroupError::Refused(text));
        }
        match self.at_leader(&Ask::Propose(proposal, bytes)).await? {
            Answer::Reply(reply) => Ok(reply),
            Answer::Index(_) => Err(GroupError::Refused("unexpected response from the leader".into())),
        }
    }

    async fn read(&self) -> Result<Arc<View>, GroupError> {
        let index = match self.at_leader(&Ask::Read).await? {
            Answer::Index(index) => index,
            Answer::Reply(_) => {
                return Err(GroupError::Refused("unexpected response from the leader".into()));
            }
        };
        let mut state = self.state.clone();
        let caught_up = state.wait_for(|s| s.applied >= index);
        match tokio::time::timeout(limits::REQUEST_DEADLINE.into(), caught_up).await {
            Ok(Ok(state)) => Ok(Arc::new(stamp(&self.me, &state, &self.leadership.borrow(), None))),
            Ok(Err(_)) => Err(GroupError::Stopping),
            Err(_) => Err(GroupError::Timeout(limits::REQUEST_DEADLINE.0)),
        }
    }
}

async fn ask_there(client: GroupClient, ask: &Ask) -> Result<Answer, Again> {
    Ok(match ask {
        Ask::Propose(_, bytes) => {
            Answer::Reply(within(limits::FORWARD_DEADLINE, client.propose(bytes.clone())).await?)
        }
        Ask::Read => Answer::Index(within(limits::FORWARD_DEADLINE, client.read_index()).await?),
    })
}

async fn within<T, E: std::fmt::Display>(
    limit: Millis,
    call: impl Future<Output = Result<T, E>>,
) -> Result<T, Again> {
    match tokio::time::timeout(limit.into(), call).await {
        Ok(Ok(value)) => Ok(value),
        Ok(Err(error)) => Err(Again::Later(error.to_string())),
        Err(_) => Err(Again::Later("the leader did not answer".into())),
    }
}

fn stamp(me: &MemberName, state: &Arc<State>, leadership: &Leadership, doubted: Option<&MemberName>) -> View {
    let leader = leadership.leader.as_ref().map(|(name, _)| name);
    View {
        state: state.clone(),
        applied: state.applied,
        source: Some(me.clone()),
        leader: leader.cloned(),
        term: leadership.term,
        quorum: leadership.quorum && (doubted.is_none() || doubted != leader),
    }
}

async fn stamping(
    me: MemberName,
    mut state: watch::Receiver<Arc<State>>,
    mut leadership: watch::Receiver<Leadership>,
    mut doubted: watch::Receiver<Option<MemberName>>,
    views: watch::Sender<Arc<View>>,
) {
    loop {
        let doubt = doubted.borrow_and_update().clone();
        let view = stamp(&me, &state.borrow_and_update(), &leadership.borrow_and_update(), doubt.as_ref());
        views.send_replace(Arc::new(view));
        let changed = tokio::select! {
            biased;
            changed = state.changed() => changed,
            changed = leadership.changed() => changed,
            Ok(()) = doubted.changed() => Ok(()),
            () = views.closed() => return,
        };
        if changed.is_err() {
            return;
        }
    }
}

#[cfg(test)]
mod tests;
