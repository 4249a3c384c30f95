//! What every engine with logins must do. The test program of each engine runs it, with that engine's bed as `crate::engine`.

pub mod backup;
mod capable;
pub mod carry;
mod crash;
pub mod cycle;
pub mod fence;
mod fencing_table;
pub mod other_writes;
pub mod restore;
mod row_counts;
mod server_copy;
mod stay;
mod trial_rollback;
pub mod unknown_clients;
mod tls;
