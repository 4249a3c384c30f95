//! What systemd hears of the agent: that it is ready, and that it goes on. A datagram with a word in it, as `sd_notify` sends it;
//! nothing is said where nobody asked, as under a unit of another `Type=` or started by hand.

use lockkeeper_agent::{clock::SystemClock, facts::Sight, node::JournalTurn};
use lockkeeper_coordinator::{peers::sight::Sightings, raft::RaftHandle};
use lockkeeper_core::{
    ids::MemberName,
    time::{BootTime, Millis},
};
use lockkeeper_proto::port::Clock as _;
use std::{ffi::OsString, io, sync::Arc, time::Duration};
use tokio::sync::watch;
use tracing::{debug, error};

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
    tell("READY=1");
}

fn tell(word: &str) {
    if let Some(socket) = std::env::var_os("NOTIFY_SOCKET")
        && let Err(error) = send(&socket, word)
    {
        debug!(%error, "cannot notify systemd of {word}");
    }
}

/// Windows hears of a service by its service manager.
#[cfg(windows)]
fn send(_socket: &OsString, _word: &str) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}

#[cfg(unix)]
fn send(socket: &OsString, word: &str) -> io::Result<()> {
    use std::os::{
        linux::net::SocketAddrExt as _,
        unix::{
            ffi::OsStrExt as _,
            net::{SocketAddr, UnixDatagram},
        },
    };
    let address = match socket.as_bytes() {
        // A name without a file.
        [b'@', name @ ..] => SocketAddr::from_abstract_name(name)?,
        _ => SocketAddr::from_pathname(socket)?,
    };
    UnixDatagram::unbound()?.send_to_addr(word.as_bytes(), &address).map(drop)
}

/// How often systemd wants to hear of this process at least; none if it does not wait for it.
fn patience(microseconds: Option<OsString>, process: Option<OsString>, own: u32) -> Option<Duration> {
    let number = |text: OsString| text.to_str()?.parse::<u64>().ok();
    let ours = process.is_none_or(|process| number(process) == Some(own.into()));
    microseconds.and_then(number).filter(|wait| ours && *wait > 0).map(Duration::from_micros)
}

/// Tells systemd again and again that this process goes on, as long as `stuck` names nothing that does not.
pub async fn keep_telling<S: Future<Output = Option<&'static str>>>(stuck: impl Fn() -> S) {
    let asked =
        patience(std::env::var_os("WATCHDOG_USEC"), std::env::var_os("WATCHDOG_PID"), std::process::id());
    let Some(patience) = asked else { return };
    loop {
        match stuck().await {
            None => tell("WATCHDOG=1"),
            Some(what) => {
                error!(code = "LK7129", "{what}: unless that changes, systemd restarts this agent")
            }
        }
        tokio::time::sleep(patience / 4).await;
    }
}

/// The loops of a running agent.
pub struct Loops {
    /// Whose they are.
    pub me: MemberName,
    /// Its signs of life, as it notes them itself.
    pub sightings: Arc<Sightings>,
    /// Its looks at the host.
    pub sights: watch::Receiver<Option<Sight>>,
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
    use std::os::{
        linux::net::SocketAddrExt as _,
        unix::net::{SocketAddr, UnixDatagram},
    };

    #[test]
    fn words_reach_a_socket_with_and_without_a_file() {
        let home = tempfile::tempdir().unwrap();
        let path = home.path().join("notify");
        let listening = UnixDatagram::bind(&path).unwrap();
        let name = format!("lockkeeper-test-{}", std::process::id());
        let nameless = UnixDatagram::bind_addr(&SocketAddr::from_abstract_name(&name).unwrap()).unwrap();
        send(&path.into(), "READY=1").unwrap();
        send(&format!("@{name}").into(), "WATCHDOG=1").unwrap();
        let mut text = [0; 32];
        let heard = listening.recv(&mut text).unwrap();
        assert_eq!(&text[..heard], b"READY=1");
        let heard = nameless.recv(&mut text).unwrap();
        assert_eq!(&text[..heard], b"WATCHDOG=1");
        assert!(send(&home.path().join("nobody").into(), "READY=1").is_err());
    }

    #[test]
    fn only_who_is_waited_for_tells() {
        let text = |text: &str| Some(OsString::from(text));
        assert_eq!(patience(text("120000000"), text("7"), 7), Some(Duration::from_secs(120)));
        assert_eq!(patience(text("120000000"), None, 7), Some(Duration::from_secs(120)));
        assert_eq!(patience(text("120000000"), text("8"), 7), None, "another process is waited for");
        assert_eq!(patience(None, text("7"), 7), None);
        assert_eq!(patience(text("0"), None, 7), None);
        assert_eq!(patience(text("soon"), None, 7), None);
    }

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
