//! The agent runtime: journal, fence, executor and the `Host` port. Knows nothing about Raft or about any product.

pub mod announce;
mod backup_jobs;
mod boot;
pub mod clock;
pub mod code;
pub mod data;
pub mod facts;
mod failover;
pub mod fence;
mod health;
pub mod host;
pub mod identity;
pub mod isolation;
pub mod journal;
pub mod late_stop;
pub mod node;
pub mod plant;
pub mod platform;
pub mod quarantine;
mod retention;
pub mod settings;
pub mod task;

pub use node::{AgentParts, RunningAgent};

pub use lockkeeper_proto::transport::crypto_provider;
