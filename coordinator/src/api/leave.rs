//! An agent is about to stop for a moment: its own API asks whoever leads, and that one decides by what it hears.

use super::{Api, answer::group_status};
use crate::limits;
use lockkeeper_core::{
    ids::MemberName,
    leave::{Asked, HEARD, waits_for},
    time::Millis,
};
use lockkeeper_proto::{
    client::group::GroupClient,
    port::{AgentInstance, Group as _, GroupError},
    transport::ExpectedPeer,
};
use tonic::Status;

/// A new leader does not know whom the one before let go: it listens until that one would be missed.
const LISTENS: Millis = Millis::from_secs(5);

impl Api {
    /// Asks for this agent; answers what it has to wait for, or nothing.
    pub(super) async fn leave(&self) -> Result<String, Status> {
        let leader = self.group.consensus().leadership().borrow().leader.clone();
        match leader {
            Some((name, _)) if name == self.me => self.let_go(&self.me, &self.instance),
            Some((name, address)) => {
                let channel = self.dialer.channel(&address, ExpectedPeer::Member(name));
                let client = GroupClient::new(channel, limits::MESSAGE_MAX).speaking_as(&self.instance);
                match tokio::time::timeout(limits::REQUEST_DEADLINE.into(), client.leave()).await {
                    Ok(answer) => answer,
                    Err(_) => Err(group_status(&GroupError::Timeout(limits::REQUEST_DEADLINE.0))),
                }
            }
            None => Err(nobody_leads()),
        }
    }

    /// Decides as the leader, and remembers whom it let go.
    pub(super) fn let_go(&self, who: &MemberName, instance: &AgentInstance) -> Result<String, Status> {
        let leadership = self.group.consensus().leadership().borrow().clone();
        let now = self.clock.boot();
        let since = self.facts.borrow().as_ref().map(|facts| facts.leading_since);
        let Some(since) = since.filter(|_| leadership.leading) else { return Err(nobody_leads()) };
        let voters = leadership.voter_names();
        if voters.len() > 1 && now.since(since) < LISTENS {
            return Ok(format!("{} has just become leader and is waiting for the other agents", self.me));
        }
        let sights = self.sightings.sights().into_iter();
        let heard = sights.filter(|(_, sight)| sight.last_seen.is_some_and(|at| now.since(at) < HEARD));
        let heard = heard.map(|(name, _)| name).collect();
        let away = self.turn.away(now);
        let rollout = self
            .group
            .follow()
            .borrow()
            .state
            .rollout
            .as_ref()
            .is_some_and(|rollout| !rollout.stands_still());
        let asked = Asked { who, voters: &voters, heard: &heard, away: away.as_ref(), rollout };
        if let Some(wait) = waits_for(&asked) {
            return Ok(wait.to_string());
        }
        if voters.contains(who) {
            self.turn.give(who.clone(), instance.clone(), now);
        }
        Ok(String::new())
    }
}

fn nobody_leads() -> Status {
    group_status(&GroupError::NoLeader("no leader is known".to_owned()))
}
