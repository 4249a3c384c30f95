//! Deterministic simulation: the shipped wiring over fake hosts, one invariant a file. Never names the adapters.
//!
//! [`run`] plays one seed in this process, [`sweep`] plays many in processes of their own. What is simulated is put
//! together by `Coordinator::start` and `RunningAgent::start`; see `docs/internals/simulation.md`.

pub mod bed;
pub mod cluster;
pub mod echo;
pub mod fault;
pub mod found;
pub mod host;
pub mod invariant;
pub mod kills;
pub mod knobs;
pub mod light;
pub mod liveness;
pub mod model;
pub mod net;
pub mod paths;
pub mod people;
pub mod plant;
pub mod plot;
pub mod pool;
pub mod process;
pub mod product;
pub mod report;
pub mod run;
pub mod sim;
pub mod story;
pub mod sweep;
pub mod tier;
pub mod trace;
pub mod watch;
pub mod world;

/// A fifth of the simulation is asking for memory and giving it back; this one does it in half the time.
#[global_allocator]
static MEMORY: mimalloc::MiMalloc = mimalloc::MiMalloc;
