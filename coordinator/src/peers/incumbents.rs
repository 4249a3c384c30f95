//! Who is heard under which name: one living agent a name. The incumbent keeps the name, the newcomer is refused.
//!
//! A certificate proves whose copy speaks, not which of two copies. What tells them apart is the running (boot and a
//! random number) and where it speaks from. Silence ends an incumbency: an agent that runs is heard at least once a
//! second by whoever leads, and by everybody while it leads itself. In a large group the leader's roster stands in for
//! those that this agent does not hear.

use crate::peers::roster::Roster;
use lockkeeper_core::{
    ids::{Incarnation, MemberName},
    time::{BootTime, Millis},
};
use lockkeeper_proto::port::AgentInstance;
use serde::{Deserialize, Serialize};
use std::{
    collections::BTreeMap,
    net::IpAddr,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

/// After so long without a word an incumbent may be followed by another running: three signs of life missed. Short
/// enough that a restarted agent whose peers could not be asked is heard soon.
pub const SILENCE: Millis = Millis(3_000);

/// For so long after its last listing on a roster, an agent does not lose its name to another address. By then it has greeted every
/// voter, if it runs and no leader hears it.
pub(super) const ADDRESS_RESERVED: Millis = Millis(17_000);

/// The same against another start. Longer, so that an original that calls from another address comes before its copy.
const START_RESERVED: Millis = Millis(20_000);

/// Who speaks. Travels in the roster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Speaker {
    /// Which making of the identity.
    pub incarnation: Incarnation,
    /// Which running.
    pub instance: AgentInstance,
    /// From where; none where the transport does not tell.
    pub from: Option<IpAddr>,
}

/// Another agent has the name.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("LK3311: the name {name} is in use by another running agent, last seen {} ms ago", silent.0)]
pub struct Rivalry {
    pub name: MemberName,
    /// Since when the incumbent has said nothing.
    pub silent: Millis,
}

#[derive(Debug, Clone)]
struct Incumbent {
    speaker: Speaker,
    heard: BootTime,
}

/// All incumbents this agent knows. In memory only: after a restart it asks the incumbents themselves.
#[derive(Debug, Default)]
pub struct Incumbents {
    heard: Mutex<BTreeMap<MemberName, Incumbent>>,
    roster: Arc<Roster>,
}

/// Whether `speaker` is the incumbent or may become it; else since when the incumbent is silent.
fn admitted(known: Option<(&Speaker, BootTime)>, speaker: &Speaker, now: BootTime) -> Result<(), Millis> {
    let Some((incumbent, heard)) = known else { return Ok(()) };
    // A newer making was admitted by the group itself, which revoked the older one.
    if incumbent.instance.is_silent() || speaker.incarnation > incumbent.incarnation {
        return Ok(());
    }
    let elsewhere = match (incumbent.from, speaker.from) {
        (Some(before), Some(now)) => before != now,
        (None, _) | (_, None) => false,
    };
    let silent = now.since(heard);
    if incumbent.instance == speaker.instance && !elsewhere || silent >= SILENCE {
        Ok(())
    } else {
        Err(silent)
    }
}

/// Whether `speaker` must not yet take the name of an agent that was listed so long ago.
fn is_reserved(listed: &Speaker, ago: Millis, speaker: &Speaker) -> bool {
    let is_another = admitted(Some((listed, BootTime(0))), speaker, BootTime(0)).is_err();
    is_another && ago < if listed.instance == speaker.instance { ADDRESS_RESERVED } else { START_RESERVED }
}

impl Incumbents {
    pub fn new(roster: Arc<Roster>) -> Self {
        Self { heard: Mutex::default(), roster }
    }

    /// Takes a word of `name` in, or refuses it.
    pub fn hear(&self, name: &MemberName, speaker: &Speaker, now: BootTime) -> Result<(), Rivalry> {
        if speaker.instance.is_silent() {
            return Ok(());
        }
        let mut all = self.lock();
        let known = all.get(name).map(|known| (&known.speaker, known.heard));
        let verdict = if known.is_none_or(|(_, heard)| now.since(heard) >= SILENCE)
            && let Some((Some(listed), at)) = self.roster.listed(name)
        {
            let verdict = admitted(Some((&listed, at)), speaker, now);
            // The leader may see another address of the same host, so that alone refuses nobody.
            let answered = verdict.is_ok() || listed.instance == speaker.instance;
            if answered
                && known.is_none_or(|(known, _)| known != speaker)
                && is_reserved(&listed, now.since(at), speaker)
            {
                all.remove(name);
                return Ok(());
            }
            if answered { Ok(()) } else { verdict }
        } else {
            admitted(known, speaker, now)
        };
        match verdict {
            Ok(()) => {
                all.insert(name.clone(), Incumbent { speaker: speaker.clone(), heard: now });
                Ok(())
            }
            Err(silent) => {
                let rivalry = Rivalry { name: name.clone(), silent };
                tracing::warn!(code = "LK3311", from = ?speaker.from, "{rivalry}");
                Err(rivalry)
            }
        }
    }

    /// Who this agent itself heard last under a name.
    pub fn speaker(&self, name: &MemberName) -> Option<Speaker> {
        self.lock().get(name).map(|known| known.speaker.clone())
    }

    /// The incumbent was found gone: `speaker` follows.
    pub fn adopt(&self, name: &MemberName, speaker: Speaker, now: BootTime) {
        self.lock().insert(name.clone(), Incumbent { speaker, heard: now });
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<MemberName, Incumbent>> {
        // The map is whole after every statement, so a panic elsewhere does not spoil it.
        self.heard.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn speaker(instance: &str, from: &str, incarnation: u32) -> Speaker {
        Speaker {
            incarnation: Incarnation(incarnation),
            instance: AgentInstance::told(instance),
            from: from.parse().ok(),
        }
    }

    #[test]
    fn the_incumbent_keeps_the_name_while_it_is_heard() {
        let name = MemberName::new("n1").unwrap();
        let incumbents = Incumbents::default();
        let (first, second) = (speaker("b1/1", "10.0.0.1", 1), speaker("b1/2", "10.0.0.1", 1));
        let at = |ms| BootTime(ms);
        incumbents.hear(&name, &first, at(0)).unwrap();
        assert_eq!(incumbents.hear(&name, &second, at(2_999)).unwrap_err().silent, Millis(2_999));
        incumbents.hear(&name, &first, at(2_999)).unwrap();
        incumbents.hear(&name, &second, at(5_000)).unwrap_err();
        incumbents.hear(&name, &second, at(5_999)).unwrap();
        assert!(incumbents.hear(&name, &first, at(6_000)).is_err(), "now the other one is the newcomer");
        incumbents.adopt(&name, first.clone(), at(6_001));
        incumbents.hear(&name, &first, at(6_002)).unwrap();
    }

    #[test]
    fn two_addresses_are_two_agents_and_a_newer_making_is_the_groups_word() {
        let known = speaker("b1/1", "10.0.0.1", 1);
        let admission =
            |speaker: &Speaker| admitted(Some((&known, BootTime(0))), speaker, BootTime(100)).is_ok();
        assert!(admission(&known));
        assert!(
            !admission(&speaker("b1/1", "10.0.0.2", 1)),
            "a copy with its memory has the same boot and number"
        );
        assert!(admission(&speaker("b1/1", "", 1)), "the transport does not always tell");
        assert!(!admission(&speaker("b2/1", "10.0.0.1", 1)));
        assert!(admission(&speaker("b2/1", "10.0.0.2", 2)));
        assert!(!admission(&speaker("b2/1", "10.0.0.1", 0)));
    }

    #[test]
    fn who_tells_nothing_is_neither_refused_nor_remembered() {
        let name = MemberName::new("n1").unwrap();
        let incumbents = Incumbents::default();
        incumbents.hear(&name, &speaker("b1/1", "", 1), BootTime(0)).unwrap();
        incumbents.hear(&name, &speaker("", "", 1), BootTime(1)).unwrap();
        assert!(incumbents.hear(&name, &speaker("b2/2", "", 1), BootTime(2)).is_err());
    }
}
