//! `lockkeeper discover`: from what was read on running hosts to a cluster file and a hosts file.
//!
//! Knows neither how hosts are reached nor the commands that read them.

mod application;
mod balancers;
mod database;
mod draft;
mod migration;
mod release;
mod site;
mod survey;

pub use draft::Value;
pub use site::{Proposal, Site};
pub use survey::Survey;

/// The file that holds the password of Lockkeeper's database login.
pub const PASSWORD_FILE: &str = "database.password";
/// The file that creates that login.
pub const SQL_FILE: &str = "login.sql";
/// Stands for the password in [`Proposal::sql`].
pub const PASSWORD: &str = "PASSWORD";
