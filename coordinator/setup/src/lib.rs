//! Setting up the hosts of a cluster: what `hosts.toml` asks for, what was seen of each host, and what is to be done next.
//! `nginx` and `haproxy` read and edit those balancers' configuration, also for `discover` and the adapters.
//!
//! Knows neither how a host is reached nor by which commands something is done there.

mod acts;
mod agent_file;
mod database;
pub mod entrance;
mod guesses;
pub mod haproxy;
mod hold_target;
mod hosts;
pub mod nginx;
mod read;
pub mod removal;
mod service_name;
#[cfg(test)]
mod tests;

pub use acts::{
    ApplicationUnit, Deed, GroupFacts, HostAction, HostSeen, Person, SetupFacts, Unfit, Wanted, next, notes,
    unfit,
};
pub use agent_file::{agent_file, data_directory};
pub use database::{Database, DatabaseSeen, Family, without_hashes};
pub use guesses::{GUESS_MARK, MISSING_MARK, unconfirmed_guesses, unfilled_values};
pub use hold_target::HoldTarget;
pub use hosts::{Host, Hosts, Isolation, Upstream};
pub use read::{named_files, read_hosts};
pub use service_name::{NoService, service_name};

/// Instead of an ssh destination: the host on which the command runs.
pub const THIS_HOST: &str = ".";
