//! The application's process on this host: start, stop, look. Knows nothing about versions fitting a schema or about
//! who decided.

pub mod beside;
pub mod command;
pub(crate) mod container;
pub mod detach;
mod exits;
mod health;
mod jobs;
pub(crate) mod pages;
pub mod process;
mod prove;
mod reboot;
mod serving;
pub(crate) mod stay;
mod steps;
mod units;
mod untouched;

pub use crate::service_state::ServiceState;

fn compose_failed(why: String) -> lockkeeper_agent::host::Failure {
    crate::HostCode::CommandFailed.failure(why)
}
