//! In a large group the leader relays whom it hears, so that agents need not greet each other.
//!
//! The roster travels in the answers to heartbeats, and only when it has changed. Otherwise its digest confirms it, at a cost
//! that does not depend on the size of the group.

use crate::{
    limits,
    peers::{
        incumbents::{Incumbents, Speaker},
        sight::Sightings,
    },
};
use lockkeeper_core::{
    ids::{Digest, MemberName},
    rollout::State,
    time::{BootTime, Millis},
};
use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

/// Agents know rosters from this feature level on.
const FEATURE: u32 = 8;

/// The leader had a heartbeat within this time from everybody on a roster that it sends or confirms.
pub(super) const HEARD_WITHIN: Millis = Millis(1_500);

/// One roster answers all heartbeats for this long.
const REUSED_FOR: Millis = Millis(100);

/// Whether this group uses a roster. An older agent learns only from greetings, so beside one everybody keeps greeting.
pub fn is_used(state: &State) -> bool {
    state.nodes.len() > limits::ALL_GREET_MAX
        && state.nodes.values().all(|node| node.feature >= FEATURE || node.agent_version.is_empty())
}

/// Who is heard under which name. The leader has no speaker: everybody hears it directly.
pub type Entries = BTreeMap<MemberName, Option<Speaker>>;

/// The leader's entries at this moment.
pub fn entries(
    sightings: &Sightings,
    incumbents: &Incumbents,
    voters: &[MemberName],
    now: BootTime,
) -> Entries {
    let is_recent = |at: BootTime| now.since(at).0 + REUSED_FOR.0 <= HEARD_WITHIN.0;
    let heard = sightings.sights().into_iter().filter(|(_, sight)| sight.last_seen.is_some_and(is_recent));
    heard
        .map(|(name, _)| {
            // Voters greet each other, and must go by the addresses that they see themselves.
            let speaker = incumbents
                .speaker(&name)
                .map(|known| Speaker { from: known.from.filter(|_| !voters.contains(&name)), ..known });
            (name, speaker)
        })
        .collect()
}

/// A roster as it is sent; empty where none is used.
#[derive(Debug, Default)]
pub struct Encoded {
    entries: Entries,
    pub json: String,
    pub digest: String,
}

/// The leader's side.
#[derive(Debug, Default)]
pub struct Publisher(Mutex<(BootTime, Arc<Encoded>)>);

impl Publisher {
    /// The roster to answer a heartbeat with.
    pub fn current(&self, now: BootTime, entries: impl FnOnce() -> Entries) -> Arc<Encoded> {
        let mut last = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if now.since(last.0) >= REUSED_FOR {
            let entries = entries();
            last.0 = now;
            if entries.is_empty() {
                last.1 = Arc::default();
            } else if entries != last.1.entries {
                // Plain data with text keys always serialises.
                let json = serde_json::to_string(&entries).unwrap_or_default();
                last.1 = Arc::new(Encoded { digest: Digest::of(json.as_bytes()).0, json, entries });
            }
        }
        last.1.clone()
    }
}

/// A follower's side: what leaders have relayed.
#[derive(Debug, Default)]
pub struct Roster(Mutex<Received>);

#[derive(Debug, Default)]
struct Received {
    digest: String,
    confirmed: Option<BootTime>,
    /// With the last confirmation of those who are no longer listed: one late heartbeat must not free a name.
    entries: BTreeMap<MemberName, (Option<Speaker>, Option<BootTime>)>,
}

impl Roster {
    /// Of the last roster; empty before the first.
    pub fn digest(&self) -> String {
        self.lock().digest.clone()
    }

    /// Takes in the answer to a heartbeat. It counts from when that was `sent`, so a slow answer keeps no name taken for longer.
    pub fn receive(&self, digest: &str, json: &str, sent: BootTime) {
        if digest.is_empty() {
            return;
        }
        let mut held = self.lock();
        if held.digest != digest {
            let Ok(entries) = serde_json::from_slice::<Entries>(json.as_bytes()) else { return };
            let confirmed = held.confirmed;
            for (_, until) in held.entries.values_mut() {
                *until = until.or(confirmed);
            }
            held.entries.extend(entries.into_iter().map(|(name, speaker)| (name, (speaker, None))));
            digest.clone_into(&mut held.digest);
        }
        held.confirmed = Some(sent);
    }

    /// When a leader last accepted this agent's heartbeat and answered with a roster.
    pub fn confirmed(&self) -> Option<BootTime> {
        self.lock().confirmed
    }

    /// Who was last listed under a name, and when.
    pub fn listed(&self, name: &MemberName) -> Option<(Option<Speaker>, BootTime)> {
        let held = self.lock();
        let (speaker, until) = held.entries.get(name)?;
        Some((speaker.clone(), until.or(held.confirmed)?))
    }

    fn lock(&self) -> MutexGuard<'_, Received> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests;
