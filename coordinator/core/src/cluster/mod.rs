//! Reads the cluster file: what members, balancers and databases there are, and the policies.
//!
//! Knows nothing about rollouts; of plans it asks only whether every text could be filled in.

mod read;

pub use crate::spec::*;
pub use read::{read_cluster, read_databases, read_secret};
