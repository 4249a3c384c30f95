//! `lockkeeper agent run`: puts settings, identity, certificates, store, coordinator and agent together, and ends
//! them in good order. Wiring only: it decides nothing about rollouts.

mod application;
mod confirmations;
pub mod containers;
mod error;
#[cfg(windows)]
pub mod firewall;
mod found;
pub mod guard;
#[cfg(windows)]
pub mod guard_service;
mod health_url;
mod hold;
pub mod isolated;
mod memory;
mod place;
mod problems;
mod programs;
mod quarantine;
mod recover;
mod run;
#[cfg(windows)]
pub mod service;
mod supervisor;
mod trials;
mod trust;
mod word;

pub use error::NodeError;
pub use found::{Founding, enrolled, fingerprint, found};
pub use problems::outdated_guards;
pub use recover::{Recovery, recover, reseal};
pub use run::run;
