//! Keeping a machine away from everything but a short list of addresses, and proving it.
//!
//! Knows nftables' words, `ss`, the filters of Windows, and what an attempt that fails proves. Does not know why a machine is isolated, nor
//! what the addresses are for.

#[cfg(any(windows, test))]
mod filters;
#[cfg_attr(windows, path = "firewall/windows.rs")]
pub mod firewall;
pub mod prove;
pub mod rules;
pub mod watch;

pub use firewall::{CHECKED, check, lower, raise, standing};
pub use prove::{ConnectionAttempt, IsolationCheck, prove};
pub use rules::{Isolation, TABLE};
pub use watch::Guarded;

use std::collections::BTreeSet;

/// What stands in the kernel.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum IsolationState {
    /// No table of ours.
    Absent,
    /// Exactly what was wanted; outgoing packets refused so far. Windows does not count them.
    Whole(u64),
    /// Something else; what is missing and what is too much.
    Differs(String),
}

impl IsolationState {
    /// By the lines that say what is wanted, and those that were read back.
    fn of(expected: &BTreeSet<String>, found: &BTreeSet<String>, refused: u64) -> Self {
        if found == expected {
            return IsolationState::Whole(refused);
        }
        let only = |these: &BTreeSet<String>, others| {
            these.difference(others).cloned().collect::<Vec<_>>().join(", ")
        };
        IsolationState::Differs(format!(
            "missing: [{}]; unexpected: [{}]",
            only(expected, found),
            only(found, expected)
        ))
    }
}
