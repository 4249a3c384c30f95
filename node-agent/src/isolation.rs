//! What isolation means on this host: who may still be talked to, and the note that it is in force, which a boot must
//! find again. Does not know how packets are kept away.

use crate::{
    clock::Clock,
    journal::{Disk, FsDisk},
};
use lockkeeper_core::time::Millis;
use serde::{Deserialize, Serialize};
use std::{
    collections::BTreeSet,
    fmt, io,
    net::{IpAddr, SocketAddr},
    path::Path,
    str::FromStr,
};

/// Characters kept of a reason. JSON takes up to six bytes for one, so a note stays below [`LENGTH_MAX`].
const REASON_MAX: usize = 10_000;

/// Longer than any note: some hundred addresses.
const LENGTH_MAX: u64 = 64 * 1024;

/// A proof that was not made again for so long is not kept: three rounds of who makes it.
const KEPT_WITHIN: Millis = Millis::from_secs(180);

/// Who may still be talked to.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Allowed {
    /// This address, both ways: a fellow clone, the operator.
    Address(IpAddr),
    /// Connections from here to this TCP port, and their answers: the cloned database.
    Port(SocketAddr),
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0:?} is neither an address nor an address with a port")]
pub struct AllowedError(pub String);

impl FromStr for Allowed {
    type Err = AllowedError;
    fn from_str(text: &str) -> Result<Self, AllowedError> {
        let address = text.parse().map(Allowed::Address);
        address.or_else(|_| text.parse().map(Allowed::Port)).map_err(|_| AllowedError(text.to_owned()))
    }
}

impl fmt::Display for Allowed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Allowed::Address(address) => address.fmt(f),
            Allowed::Port(port) => port.fmt(f),
        }
    }
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Rules {
    /// Whether there is such a section: then a copy in quarantine cuts its network by itself.
    pub configured: bool,
    /// Who may still be talked to.
    pub allow: BTreeSet<Allowed>,
    /// Tried by every proof, beside the other nodes' addresses.
    pub forbidden: BTreeSet<SocketAddr>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct IsolationNote {
    pub version: u32,
    /// Since when, unix milliseconds.
    pub since_ms: u64,
    /// By whom, and why.
    pub why: String,
    /// When it was last proven, unix milliseconds; none: not since it was put in force, or a proof failed.
    pub proven_ms: Option<u64>,
    /// A copy cut its own network, and nobody has said yet what it is for.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub by_itself: bool,
}

impl IsolationNote {
    /// Of an isolation that a person wants.
    pub fn new(why: impl Into<String>, now_ms: u64) -> Self {
        Self { version: 1, since_ms: now_ms, why: why.into(), proven_ms: None, by_itself: false }
    }

    /// A person wants what a copy did by itself; an earlier person's reason stays.
    pub fn adopted(self, why: String) -> Self {
        if self.by_itself { Self { why, by_itself: false, ..self } } else { self }
    }

    /// Reads it; none if this host is not isolated. One that cannot be read counts as isolated and unproven.
    pub fn load(path: &Path) -> io::Result<Option<Self>> {
        let Some(bytes) = FsDisk::new(path)?.read(LENGTH_MAX)? else { return Ok(None) };
        Ok(Some(serde_json::from_slice(&bytes).unwrap_or_else(|_| IsolationNote::new("noted earlier", 0))))
    }

    /// Whether the isolation was proven since this boot, and no later proof failed. Rules do not outlive a boot, so an
    /// older proof proves nothing.
    pub fn is_proven(&self, clock: &dyn Clock) -> bool {
        let booted = clock.wall_ms().saturating_sub(clock.boot().0);
        self.proven_ms.is_some_and(|proven| proven >= booted)
    }

    /// Whether somebody keeps it proven at this moment: an agent that started isolated does so every minute.
    pub fn is_kept(&self, clock: &dyn Clock) -> bool {
        let fresh = |proven: u64| clock.wall_ms().saturating_sub(proven) < KEPT_WITHIN.0;
        self.is_proven(clock) && self.proven_ms.is_some_and(fresh)
    }

    pub fn save(&self, path: &Path) -> io::Result<()> {
        let note = Self { why: self.why.chars().take(REASON_MAX).collect(), ..*self };
        FsDisk::new(path)?.replace(&serde_json::to_vec(&note).map_err(io::Error::other)?)
    }

    pub fn remove(path: &Path) -> io::Result<()> {
        match std::fs::remove_file(path) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
            Ok(()) | Err(_) => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_note_reads_back_and_a_damaged_one_counts() {
        let home = tempfile::tempdir().unwrap();
        let path = home.path().join("isolation.json");
        assert_eq!(IsolationNote::load(&path).unwrap(), None);
        IsolationNote::remove(&path).unwrap();
        let note = IsolationNote { proven_ms: Some(7), ..IsolationNote::new("uid 0: a drill", 5) };
        note.save(&path).unwrap();
        assert_eq!(IsolationNote::load(&path).unwrap(), Some(note));
        IsolationNote::new("\u{1}".repeat(100_000), 5).save(&path).unwrap();
        assert_eq!(IsolationNote::load(&path).unwrap().unwrap().since_ms, 5);
        std::fs::write(&path, "{").unwrap();
        assert_eq!(IsolationNote::load(&path).unwrap().unwrap().proven_ms, None);
        IsolationNote::remove(&path).unwrap();
        assert_eq!(IsolationNote::load(&path).unwrap(), None);
    }

    #[test]
    fn a_person_takes_over_what_a_copy_did_by_itself_and_nothing_else() {
        let own = IsolationNote {
            proven_ms: Some(7),
            by_itself: true,
            ..IsolationNote::new("quarantine LK6207", 5)
        };
        assert_eq!(
            own.adopted("a drill".into()),
            IsolationNote { proven_ms: Some(7), ..IsolationNote::new("a drill", 5) }
        );
        assert_eq!(
            IsolationNote::new("a drill", 5).adopted("again".into()),
            IsolationNote::new("a drill", 5)
        );
    }

    #[test]
    fn only_addresses_are_taken() {
        assert_eq!("10.0.0.1".parse(), Ok(Allowed::Address("10.0.0.1".parse().unwrap())));
        assert_eq!("[::1]:5".parse(), Ok(Allowed::Port("[::1]:5".parse().unwrap())));
        assert!("db1".parse::<Allowed>().is_err() && "db1:5432".parse::<Allowed>().is_err());
    }
}
