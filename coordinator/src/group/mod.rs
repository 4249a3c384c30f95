//! The replicated log as the rest of an agent uses it.

pub mod consensus;
pub mod local_group;
pub mod machine;
pub mod raft_consensus;
pub mod recording;
