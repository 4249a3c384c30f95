//! Everything that touches the outside world: processes, balancers, files and probes. Databases are in
//! `lockkeeper_database`.
//!
//! Knows nothing about Raft, and decides nothing: it looks, acts once and tells what it saw. The way in is
//! [`system::SystemHost`], the shipped implementation of the agent's `Host` port.
//!
//! The modules form layers, and none imports one above it: `tests/system/tests/architecture/layers.rs` has the order.

pub mod balancer;
pub mod by_hand;
pub mod clock;
pub mod code;
pub mod compose;
mod database_means;
pub mod exec;
pub mod facts;
pub mod files;
pub mod http;
pub mod isolation;
pub mod mail;
mod migration;
#[cfg(unix)]
mod mountinfo;
pub mod notify;
pub mod probe;
pub mod release;
mod runner;
pub mod sandbox;
pub mod secret;
pub mod service;
mod service_state;
pub mod spawn;
pub mod steps;
#[cfg_attr(windows, path = "survey/windows.rs")]
pub mod survey;
pub mod system;
#[cfg_attr(windows, expect(dead_code, reason = "Windows has no systemd"))]
pub mod systemd;
pub mod template;
mod tls;
pub mod trial;
mod trusted;
pub mod windows;

pub use code::HostCode;
pub use database_means::database_means;
pub use runner::step_runner_main;
pub use steps::HostSettings;
pub use system::SystemHost;
