//! Ports: what an agent needs of its group, whoever implements it.

pub mod clock;
pub mod group;
pub mod instance;
pub mod observer;
pub mod report;
pub use clock::Clock;
pub use group::{Group, GroupError, Proposal, View};
pub use instance::AgentInstance;
pub use observer::Observer;
pub use report::HostReport;
