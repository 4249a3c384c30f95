//! `lockkeeper discover`: from what was read on running hosts to a cluster file and a hosts file.
//!
//! Knows neither how hosts are reached nor the commands that read them.

mod application;
mod balancers;
mod database;
mod draft;
mod migration;
mod release;
mod rules;
mod site;
mod survey;

pub use draft::Value;
pub use site::{Proposal, Site};
pub use survey::Survey;

/// The file that holds the password of Lockkeeper's database login.
pub const PASSWORD_FILE: &str = "database.password";
/// The file that creates that login.
pub const SQL_FILE: &str = "login.sql";
/// The script that adds lines to `pg_hba.conf` and validates them.
pub const RULES_SCRIPT: &str = "pg_hba.sh";
/// Stands in [`Proposal::sql`] for the password's SCRAM verifier.
pub const SCRAM_HASH: &str = "PASSWORD_SCRAM";
/// Stands there for its hash of `mysql_native_password`.
pub const NATIVE_HASH: &str = "PASSWORD_SHA1";
/// Stands there for its hash of `caching_sha2_password`.
pub const SHA2_HASH: &str = "PASSWORD_SHA256";
