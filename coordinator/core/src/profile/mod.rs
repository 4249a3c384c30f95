//! Product knowledge as data: parameters, ladder, stages, steps, health checks and undo of one
//! product.
//!
//! Knows the kinds of steps, but no product: names of products stand in profiles only.

mod catalog;
mod doubts;
mod facts;
mod include;
pub mod ladder;
pub mod model;
pub mod place;
pub mod proof;
mod read;
mod release;
pub mod resolve;
mod roles;
pub mod template;
mod units;

pub(crate) use catalog::is_successor;
pub use catalog::{BUILT_IN, ProfileCatalog};
pub use facts::VersionQuery;
pub(crate) use facts::command_spec;
pub use model::*;
pub use proof::*;
pub use read::read_profile;
pub(crate) use read::{read_parameter, refused};
pub use release::{AssemblyTemplate, ReleaseLayout};
