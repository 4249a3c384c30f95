//! What systemd hears of the agent: that it is ready, and that it goes on.
//! Nothing is said where nobody asked, as under a unit of another `Type=` or started by hand.

use lockkeeper_agent::{clock::SystemClock, facts::TimedObservation, node::JournalTurn};
use lockkeeper_coordinator::{peers::sight::Sightings, raft::RaftHandle};
use lockkeeper_core::{
    ids::MemberName,
    time::{BootTime, Millis},
};
use lockkeeper_proto::port::Clock as _;
#[cfg(unix)]
use sd_notify::NotifyState;
use std::{sync::Arc, time::Duration};
use tokio::sync::watch;

/// An agent gives a sign of life once a second, and waits at most two for the leader to take it.
const BEAT_MAX: Millis = Millis::from_secs(15);
/// It looks at its host every ten seconds, for at most forty.
const LOOK_MAX: Millis = Millis::from_secs(90);
/// For the Raft core and the journal to take a turn, behind a write that waits for a slow disk.
const TURN_MAX: Duration = Duration::from_secs(15);

/// Says that the agent runs: it serves, or it stands in quarantine and says why.
pub fn ready() {
    #[cfg(windows)]
    super::service::ready();
    #[cfg(unix)]
    tell(NotifyState::Ready);
}

#[cfg(unix)]
fn tell(state: NotifyState<'_>) {
    if let Err(error) = sd_notify::notify(std::slice::from_ref(&state)) {
        tracing::warn!(%error, "cannot notify systemd of {state}");
    }
}

/// Tells systemd again and again that this process goes on, as long as `stuck` names nothing that does not.
#[cfg(unix)]
pub async fn keep_telling<S: Future<Output = Option<&'static str>>>(stuck: impl Fn() -> S) {
    let Some(patience) = sd_notify::watchdog_enabled().filter(|wait| !wait.is_zero()) else { return };
    loop {
        match stuck().await {
            None => tell(NotifyState::Watchdog),
            Some(what) => {
                tracing::error!(code = "LK7129", "{what}: unless that changes, systemd restarts this agent")
            }
        }
        tokio::time::sleep(patience / 4).await;
    }
}

/// Windows' service manager has no watchdog.
#[cfg(windows)]
pub async fn keep_telling<S: Future<Output = Option<&'static str>>>(_stuck: impl Fn() -> S) {}

/// The loops of a running agent.
pub struct Loops {
    pub me: MemberName,
    /// Its signs of life, as it notes them itself.
    pub sightings: Arc<Sightings>,
    /// Its looks at the host.
    pub sights: watch::Receiver<Option<TimedObservation>>,
    /// Its part in the group.
    pub raft: RaftHandle,
    /// Its steps: none begins or ends without the journal.
    pub journal: JournalTurn,
    /// Since when they run.
    pub since: BootTime,
}

impl Loops {
    /// What does not go on; none if all do.
    pub async fn stuck(&self) -> Option<&'static str> {
        let beat = self.sightings.of(&self.me).map(|seen| seen.at);
        let look = self.sights.borrow().as_ref().map(|sight| sight.at);
        if let Some(late) = late(SystemClock.boot(), self.since, beat, look) {
            return Some(late);
        }
        if !matches!(tokio::time::timeout(TURN_MAX, self.raft.takes_turns()).await, Ok(true)) {
            return Some("the Raft core is not responding");
        }
        match tokio::time::timeout(TURN_MAX, self.journal.taken()).await {
            Ok(()) => None,
            Err(_) => Some("a journal write is stuck"),
        }
    }
}

/// Which loop has not turned for too long.
fn late(
    now: BootTime,
    since: BootTime,
    beat: Option<BootTime>,
    look: Option<BootTime>,
) -> Option<&'static str> {
    let age = |last: Option<BootTime>| now.since(last.unwrap_or(since).max(since));
    if age(beat) > BEAT_MAX {
        Some("this agent sends no heartbeats")
    } else if age(look) > LOOK_MAX {
        Some("this agent has stopped checking its host")
    } else {
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_loop_is_late_when_it_was_not_seen_to_turn() {
        let (now, second) = (BootTime(1_000_000), 1_000);
        let ago = |seconds: u64| Some(BootTime(now.0 - seconds * second));
        let old = BootTime(0);
        assert_eq!(late(now, old, ago(1), ago(40)), None);
        assert_eq!(late(now, old, ago(16), ago(40)), Some("this agent sends no heartbeats"));
        assert_eq!(late(now, old, ago(1), ago(91)), Some("this agent has stopped checking its host"));
        let begun = BootTime(now.0 - 10 * second);
        assert_eq!(late(now, begun, None, None), None, "it has only begun");
        assert_eq!(late(now, old, None, None), Some("this agent sends no heartbeats"));
    }
}
