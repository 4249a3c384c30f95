//! Whose agent the leader let go last, so that the next one waits for it. In memory only: a new leader listens first.

use lockkeeper_core::{
    ids::MemberName,
    time::{BootTime, Millis},
};
use lockkeeper_proto::port::Instance;
use std::sync::{Mutex, PoisonError};

/// A turn that nobody used ends after it: whoever was let go changed its mind. systemd gives an agent 30 s to stop.
const UNUSED: Millis = Millis::from_secs(60);

/// The one turn there is.
#[derive(Debug, Default)]
pub struct Turn(Mutex<Option<Away>>);

#[derive(Debug, Clone)]
struct Away {
    name: MemberName,
    /// The running that was let go. Another one under this name: it is back.
    instance: Instance,
    at: BootTime,
}

impl Turn {
    /// Who was let go and is not back; `running` tells which running is heard under a name.
    pub fn away(
        &self,
        now: BootTime,
        running: impl FnOnce(&MemberName) -> Option<Instance>,
    ) -> Option<MemberName> {
        let mut turn = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let away = turn.clone()?;
        let back = running(&away.name).is_some_and(|heard| heard != away.instance);
        if back || now.since(away.at) >= UNUSED {
            *turn = None;
            return None;
        }
        Some(away.name)
    }

    /// Lets this one go.
    pub fn give(&self, name: MemberName, instance: Instance, at: BootTime) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = Some(Away { name, instance, at });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_turn_ends_when_its_agent_is_back_or_never_went() {
        let (turn, name) = (Turn::default(), MemberName::new("n1").unwrap());
        let (old, new) = (Instance::told("b/1"), Instance::told("b/2"));
        let away = |at, running: &Instance| turn.away(BootTime(at), |_| Some(running.clone()));
        assert_eq!(away(0, &old), None);
        turn.give(name.clone(), old.clone(), BootTime(0));
        assert_eq!(away(1, &old), Some(name.clone()));
        assert_eq!(away(2, &new), None);
        assert_eq!(away(3, &old), None, "it stays ended");
        turn.give(name.clone(), new.clone(), BootTime(10));
        assert_eq!(away(10 + UNUSED.0 - 1, &new), Some(name));
        assert_eq!(away(10 + UNUSED.0, &new), None);
    }
}
