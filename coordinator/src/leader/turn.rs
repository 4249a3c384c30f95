//! Whose agent the leader let go last, so that the next one waits for it. In memory only: a new leader listens first.

use lockkeeper_core::{
    ids::MemberName,
    time::{BootTime, Millis},
};
use lockkeeper_proto::port::AgentInstance;
use std::sync::{Mutex, PoisonError};

/// A turn that nobody used ends after it: whoever was let go changed its mind. systemd gives an agent 30 s to stop.
const UNUSED: Millis = Millis::from_secs(60);

/// A new start is back once its heartbeats span this long. Its first calls come while it is starting, and it may still fail.
const RUNS_FOR: Millis = Millis(500);

#[derive(Debug, Default)]
pub struct Turn(Mutex<Option<Away>>);

#[derive(Debug, Clone)]
struct Away {
    name: MemberName,
    /// The running that was let go.
    instance: AgentInstance,
    at: BootTime,
    /// The latest other start under this name, and its first heartbeat.
    successor: Option<(AgentInstance, BootTime)>,
}

impl Turn {
    /// Who was let go and is not back.
    pub fn away(&self, now: BootTime) -> Option<MemberName> {
        let turn = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        turn.as_ref().filter(|away| now.since(away.at) < UNUSED).map(|away| away.name.clone())
    }

    /// Ends the turn if this heartbeat shows that its agent is back.
    pub fn heartbeat(&self, name: &MemberName, instance: &AgentInstance, now: BootTime) {
        let mut turn = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let Some(away) = turn.as_mut().filter(|away| away.name == *name && away.instance != *instance) else {
            return;
        };
        match &away.successor {
            Some((known, first)) if known == instance => {
                if now.since(*first) >= RUNS_FOR {
                    *turn = None;
                }
            }
            _ => away.successor = Some((instance.clone(), now)),
        }
    }

    /// Lets this one go.
    pub fn give(&self, name: MemberName, instance: AgentInstance, at: BootTime) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) =
            Some(Away { name, instance, at, successor: None });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Whether n1, whose start `b/1` was let go at 0, is away at `now` after these heartbeats.
    fn is_away(heartbeats: &[(&str, &str, u64)], now: u64) -> bool {
        let (turn, name) = (Turn::default(), |text| MemberName::new(text).unwrap());
        turn.give(name("n1"), AgentInstance::told("b/1"), BootTime(0));
        for (member, start, at) in heartbeats {
            turn.heartbeat(&name(member), &AgentInstance::told(start), BootTime(*at));
        }
        turn.away(BootTime(now)) == Some(name("n1"))
    }

    #[test]
    fn a_turn_ends_when_its_agent_is_back_or_never_went() {
        assert_eq!(Turn::default().away(BootTime(0)), None);
        assert!(!is_away(&[("n1", "b/2", 100), ("n1", "b/2", 1_100)], 1_100));
        let late = [("n1", "b/2", 100), ("n1", "b/2", 1_100), ("n1", "b/1", 1_200)];
        assert!(!is_away(&late, 1_300), "it stays ended");
        let stayed = [("n1", "b/1", 100), ("n1", "b/1", 1_100)];
        assert!(is_away(&stayed, UNUSED.0 - 1));
        assert!(!is_away(&stayed, UNUSED.0));
    }

    #[test]
    fn an_agent_that_is_starting_or_keeps_crashing_is_not_back() {
        assert!(is_away(&[("n1", "b/2", 100), ("n1", "b/2", 120)], 5_000));
        assert!(is_away(&[("n1", "b/2", 100), ("n1", "b/3", 2_100), ("n1", "b/4", 4_100)], 5_000));
        assert!(is_away(&[("n2", "b/2", 100), ("n2", "b/2", 1_100)], 5_000));
    }
}
