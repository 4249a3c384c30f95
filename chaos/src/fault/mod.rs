//! Faults: what can go wrong, when it does, and how it is done to the bed.

mod failover;
pub mod kind;
pub mod lost;
pub mod nemesis;
mod random;
pub mod schedule;
pub mod situation;

pub use kind::{Kind, Victim};
pub use lost::Lost;
pub use nemesis::Nemesis;
pub use schedule::{Fault, Schedule, Trigger};
pub use situation::Situation;
