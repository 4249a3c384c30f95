//! Runs a [`Job`] as the account that it declares, and with its unit's settings.
//!
//! * [`direct`]: a short command (status, probe, version); ends with the call that asked.
//! * [`unit`]: an effect that outlives the agent. It runs under the hidden `step-runner` mode of the binary, in a session
//!   of its own, and leaves its result in a spool directory by rename.
//!
//! A command of the application goes through [`launch`] either way, which gives it the application's account.
//!
//! Knows nothing about steps or plans: it is handed an argument vector with all placeholders filled.

pub mod account;
pub(crate) mod blocking;
pub mod direct;
pub mod job;
pub(crate) mod launch;
pub(crate) mod traced;
pub mod unit;

pub use crate::spawn::{End, RunResult};
pub use job::{Job, Output};
