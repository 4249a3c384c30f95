//! Pure decisions of Lockkeeper: model, profiles, planner, linter and the replicated rollout machine.
//!
//! This crate knows nothing about async, I/O, clocks, randomness, logging, Raft or gRPC: the same input gives the
//! same output on every build. Whoever needs the time passes it in.

pub mod audit;
pub mod carry;
pub mod cluster;
pub mod command_line;
pub mod compose;
pub mod container;
pub mod decode;
pub mod document;
pub mod fault;
pub mod guard;
pub mod identity;
pub mod ids;
pub mod inventory;
pub mod leave;
pub mod leftovers;
pub mod lint;
pub mod login;
pub mod observe;
pub mod output;
pub mod path;
pub mod plan;
pub mod preflight;
pub mod profile;
pub mod provider;
pub mod record;
pub mod rollout;
pub mod spec;
pub mod step;

pub mod time;
pub mod tree;
pub mod version;
pub mod view;
pub mod wording;
