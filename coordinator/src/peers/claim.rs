//! Before an agent opens its store it asks the peers it knew: does another agent live under my name?
//!
//! Knows whom to ask and how to take three answers. Does not know what a peer looks at, nor what follows.

use crate::limits;
use lockkeeper_core::{ids::MemberName, time::Millis};
use lockkeeper_proto::{
    client::group::{Claimed, GroupClient},
    port::{AgentInstance, Clock},
    transport::{Dialer, ExpectedPeer},
};
use std::sync::Arc;

/// One peer's answer; it may have to dial the incumbent first.
const ANSWER: Millis = Millis(2_500);

/// Between two rounds while a peer has heard the incumbent just now.
const PAUSE: Millis = Millis(300);

/// An incumbent that is gone is remembered for three seconds; after this it lives.
const PATIENCE: Millis = Millis(6_000);

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ClaimAnswer {
    /// Nobody said that another agent lives.
    Free {
        /// Whether a peer that hears a quorum said that it does not.
        confirmed: bool,
    },
    /// Another agent lives; who said what.
    Rival(String),
}

pub struct Claim {
    pub me: MemberName,
    pub instance: AgentInstance,
    /// The others, with their addresses.
    pub peers: Vec<(MemberName, String)>,
    pub dialer: Arc<dyn Dialer>,
    pub clock: Arc<dyn Clock>,
}

impl Claim {
    /// Asks until the answers are clear.
    pub async fn ask(&self) -> ClaimAnswer {
        let begun = self.clock.boot();
        loop {
            let answers = futures::future::join_all(self.peers.iter().map(|peer| self.one(peer))).await;
            let (mut recent, mut confirmed) = (None, false);
            for (peer, answer) in self.peers.iter().zip(answers) {
                match answer {
                    Some(Claimed::Alive(why)) => {
                        return ClaimAnswer::Rival(format!("{} says: {why}", peer.0));
                    }
                    Some(Claimed::Recent(why)) => recent = Some(format!("{} says: {why}", peer.0)),
                    Some(Claimed::Free { quorum }) => confirmed |= quorum,
                    None => {}
                }
            }
            match recent {
                None => return ClaimAnswer::Free { confirmed },
                Some(why) if self.clock.boot().since(begun) >= PATIENCE => return ClaimAnswer::Rival(why),
                Some(_) => self.clock.sleep(PAUSE).await,
            }
        }
    }

    /// Tells everybody once that this machine is a copy, and why that is known here. Whoever cannot be told, is not.
    pub async fn tell_copy(&self, why: &str) {
        let tell = |(name, address): &(MemberName, String)| {
            let client = self.way(name, address);
            async move { tokio::time::timeout(ANSWER.into(), client.tell_copy(why)).await }
        };
        let told = futures::future::join_all(self.peers.iter().map(tell)).await;
        let heard = told.iter().filter(|told| matches!(told, Ok(Ok(())))).count();
        tracing::info!(heard, asked = told.len(), "the group was told that this machine is a copy");
    }

    fn way(&self, name: &MemberName, address: &str) -> GroupClient {
        let channel = self.dialer.channel(address, ExpectedPeer::Member(name.clone()));
        GroupClient::new(channel, limits::MESSAGE_MAX).speaking_as(&self.instance)
    }

    async fn one(&self, (name, address): &(MemberName, String)) -> Option<Claimed> {
        let client = self.way(name, address);
        match tokio::time::timeout(ANSWER.into(), client.claim()).await {
            Ok(Ok(claimed)) => Some(claimed),
            Ok(Err(status)) => {
                tracing::debug!(peer = %name, %status, "a peer could not be asked");
                None
            }
            Err(_) => None,
        }
    }
}
