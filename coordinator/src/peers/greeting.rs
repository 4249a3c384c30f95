//! A word to every other agent, once a second, so that each knows which running has this node's name. The leader hears
//! of it by signs of life; this is for all others, so that a copy is the newcomer wherever it calls first.
//!
//! In a large group the leader's [`roster`] replaces most greetings.

use crate::{
    group::local_group::LocalGroup,
    limits,
    peers::alarm::Alarm,
    peers::links::Links,
    peers::roster::{self, Roster},
};
use futures::{StreamExt as _, stream::FuturesUnordered};
use lockkeeper_core::{ids::MemberName, rollout::State, time::Millis};
use lockkeeper_proto::{
    client::group::GroupClient,
    port::{AgentInstance, Clock, Group as _},
    transport::code_of,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

/// Further greetings begin this late, and then gradually. Each needs a TLS handshake, and many at once keep busy voters from
/// electing a leader.
const WIDEN_AFTER: Millis = Millis(5_000);

/// In this time they spread to all who are to be greeted.
const WIDEN_OVER: Millis = Millis(8_000);

/// What decides whom an agent greets.
struct Position<'a> {
    me: &'a MemberName,
    leader: Option<&'a MemberName>,
    /// Who leads, or led last.
    last_leader: Option<&'a MemberName>,
    voters: &'a [MemberName],
    /// For how long this agent has had no roster from a leader; none if it never had one.
    without_roster: Option<Millis>,
}

impl Position<'_> {
    /// Whom it greets, with their addresses. Never the leader: heartbeats tell it the same.
    fn greeted<'s>(&self, state: &'s State) -> BTreeMap<&'s MemberName, &'s str> {
        let Self { me, leader, voters, .. } = *self;
        let names: Vec<_> = if voters.is_empty() || !roster::is_used(state) {
            state.nodes.keys().collect()
        } else if leader == Some(me) {
            state.nodes.keys().take(self.share_of(state.nodes.len())).chain(voters).collect()
        } else if voters.contains(me) {
            voters.iter().collect()
        } else {
            let (first, count) = (
                state.nodes.get(me).map_or(0, |node| node.id.0 as usize % voters.len()),
                self.share_of(voters.len()),
            );
            // If this is a copy, the last leader probably still leads, and hears the original.
            voters
                .iter()
                .cycle()
                .skip(first)
                .take(count)
                .chain(self.last_leader.filter(|_| count > 0))
                .collect()
        };
        let others = names.into_iter().filter(|name| *name != me && Some(*name) != leader);
        others
            .filter_map(|name| state.nodes.get_key_value(name))
            .map(|(name, node)| (name, node.address.as_str()))
            .collect()
    }

    /// How many of so many are greeted by now.
    fn share_of(&self, all: usize) -> usize {
        let Some(time) = self.without_roster else { return all };
        let widened = time.0.saturating_sub(WIDEN_AFTER.0).min(WIDEN_OVER.0);
        (all as u64 * widened).div_ceil(WIDEN_OVER.0) as usize
    }
}

pub struct Greeting {
    pub me: MemberName,
    pub instance: AgentInstance,
    pub group: Arc<LocalGroup>,
    pub links: Arc<Links>,
    /// Whom the leader of a large group hears.
    pub roster: Arc<Roster>,
    pub clock: Arc<dyn Clock>,
    /// Collects their word that another agent has this name.
    pub alarm: Arc<Alarm>,
}

impl Greeting {
    pub async fn run(self) {
        let mut views = self.group.follow();
        // A silent peer holds up nobody but itself: refusals that come further apart than a beat ring no alarm.
        let (mut under_way, mut awaited) = (FuturesUnordered::new(), BTreeSet::new());
        let mut last_leader = None;
        while views.has_changed().is_ok() {
            let (state, leader) = {
                let view = views.borrow_and_update();
                (view.state.clone(), view.leader.clone())
            };
            last_leader = leader.clone().or(last_leader);
            let voters = self.group.consensus().leadership().borrow().voter_names();
            let position = Position {
                me: &self.me,
                leader: leader.as_ref(),
                last_leader: last_leader.as_ref(),
                voters: &voters,
                without_roster: self.roster.confirmed().map(|at| self.clock.boot().since(at)),
            };
            let greeted = position.greeted(&state);
            self.links.retain(|name| greeted.contains_key(name));
            for (name, address) in greeted {
                if awaited.insert(name.clone()) {
                    under_way.push(self.greet(name.clone(), address.to_owned()));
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

#[cfg(test)]
mod tests;
