//! Everything that touches the outside world: processes, balancers, files and probes. Databases are in
//! `lockkeeper_database`.
//!
//! Knows nothing about Raft, and decides nothing: it looks, acts once and tells what it saw. The way in is
//! [`system::SystemHost`], the shipped implementation of the agent's `Host` port.

pub mod balancer;
pub mod by_hand;
pub mod clock;
pub mod code;
mod database_means;
pub mod exec;
pub mod files;
pub mod http;
pub mod isolation;
pub mod mail;
#[cfg(unix)]
mod mountinfo;
pub mod notify;
pub mod probe;
pub mod release;
pub mod secret;
pub mod service;
pub mod survey;
pub mod system;
#[cfg_attr(windows, expect(dead_code, reason = "Windows has no systemd"))]
pub mod systemd;
pub mod template;
mod tls;
pub mod windows;

pub use code::HostCode;
pub use database_means::database_means;
pub use exec::step_runner_main;
pub use system::{Settings, SystemHost};
