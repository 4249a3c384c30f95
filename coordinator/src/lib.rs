//! The Raft shell, the leader loop and the operator API. Knows nothing about databases, balancers or processes.

pub mod api;
pub mod assembly;
pub mod console;
pub mod group;
pub mod leader;
pub mod limits;
pub mod peers;
pub mod pki;
pub mod planning;
pub mod preflight;
pub mod raft;
pub mod telemetry;
