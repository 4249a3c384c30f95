//! Is this the machine that was enrolled? One pure function and its four answers.
//!
//! Knows what each difference may mean. Does not know what follows: that is the quarantine's business.

use super::fingerprint::{Changes, Fingerprint, Signal, Strength};
use crate::platform::MachineFact;
use std::collections::BTreeSet;

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum IdentityVerdict {
    /// Nothing differs; how much that proves.
    Same(Strength),
    /// Something differs, but a signal that no copy of the disk carries is equal: the same machine with, say, a new
    /// network card.
    Tolerated(Changes),
    /// Another machine, or this one taken back to a snapshot: the two look alike where only the generation differs.
    Changed {
        changes: Changes,
        /// Whether nothing but the generation id differs.
        reverted: bool,
    },
    /// Nothing that was compared lies outside the disk, and something differs: only a running peer can tell whether
    /// the original is alive.
    Weak(Changes),
}

/// Compares what was sealed with what is, over the chosen sources.
///
/// A signal that was sealed and cannot be read now proves nothing: the strength is that of what was found *equal*.
pub fn compare(sealed: &Fingerprint, now: &Fingerprint, chosen: &BTreeSet<MachineFact>) -> IdentityVerdict {
    let changes = sealed.changes(now, chosen);
    if changes.differ.iter().any(|signal| signal.outside_the_disk()) {
        let reverted =
            changes.differ == [Signal::VmGeneration] && changes.gone.is_empty() && !changes.cards();
        return IdentityVerdict::Changed { changes, reverted };
    }
    let equal = |signal: &Signal| sealed.vouches(*signal) && sealed.read(*signal) == now.read(*signal);
    let outside = [Signal::Smbios, Signal::Cloud, Signal::VmGeneration];
    let strong = outside.iter().any(|signal| chosen.contains(&signal.source()) && equal(signal));
    match (strong, changes.is_none()) {
        (true, true) => IdentityVerdict::Same(Strength::Strong),
        (true, false) if !changes.differ.is_empty() => IdentityVerdict::Changed { changes, reverted: false },
        (true, false) => IdentityVerdict::Tolerated(changes),
        (false, true) => IdentityVerdict::Same(Strength::Weak),
        (false, false) => IdentityVerdict::Weak(changes),
    }
}

impl Changes {
    fn cards(&self) -> bool {
        self.macs_gone > 0 || self.macs_new > 0
    }
}

#[cfg(test)]
mod tests;
