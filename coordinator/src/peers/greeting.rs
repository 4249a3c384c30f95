//! A word to every other agent, once a second, so that each knows which running has this node's name. The leader hears
//! of it by signs of life; this is for all others, so that a copy is the newcomer wherever it calls first.

use crate::{group::local_group::LocalGroup, limits, peers::alarm::Alarm, peers::links::Links};
use futures::{StreamExt as _, stream::FuturesUnordered};
use lockkeeper_core::ids::MemberName;
use lockkeeper_proto::{
    client::group::GroupClient,
    port::{Clock, Group as _, Instance},
    transport::code_of,
};
use std::{collections::BTreeSet, sync::Arc};

/// What the loop needs.
pub struct Greeting {
    /// This node.
    pub me: MemberName,
    /// This running.
    pub instance: Instance,
    /// Its group.
    pub group: Arc<LocalGroup>,
    /// Ways to the others.
    pub links: Arc<Links>,
    /// Time.
    pub clock: Arc<dyn Clock>,
    /// Collects their word that another agent has this name.
    pub alarm: Arc<Alarm>,
}

impl Greeting {
    /// Runs until the group stops.
    pub async fn run(self) {
        let mut views = self.group.follow();
        // A silent peer holds up nobody but itself: refusals that come further apart than a beat ring no alarm.
        let (mut under_way, mut awaited) = (FuturesUnordered::new(), BTreeSet::new());
        while views.has_changed().is_ok() {
            let (state, leader) = {
                let view = views.borrow_and_update();
                (view.state.clone(), view.leader.clone())
            };
            // Signs of life tell the leader the same.
            let is_greeted = |name: &MemberName| {
                *name != self.me && Some(name) != leader.as_ref() && state.nodes.contains_key(name)
            };
            self.links.retain(is_greeted);
            for (name, node) in state.nodes.iter().filter(|(name, _)| is_greeted(name)) {
                if awaited.insert(name.clone()) {
                    under_way.push(self.greet(name.clone(), node.address.clone()));
                }
            }
            let mut beat = self.clock.sleep(limits::BEAT_EVERY);
            loop {
                tokio::select! {
                    biased;
                    Some(name) = under_way.next() => { awaited.remove(&name); }
                    () = &mut beat => break,
                }
            }
        }
    }

    async fn greet(&self, name: MemberName, address: String) -> MemberName {
        let who = |channel| async {
            GroupClient::new(channel, limits::MESSAGE_MAX).speaking_as(&self.instance).who().await
        };
        if let Some(Err(status)) = self.links.greet(&name, &address, who).await
            && code_of(&status) == Some("LK3311")
        {
            self.alarm.refused(status.message());
        }
        name
    }
}
