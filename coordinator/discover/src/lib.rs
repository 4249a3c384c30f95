//! `lockkeeper discover`: from what was observed on running hosts to a cluster file and a hosts file. `check` uses the same
//! observations to tell what a cluster file leaves out.
//!
//! Knows neither how hosts are reached nor the commands that read them.

mod accounts;
mod application;
mod balancers;
mod checked;
mod connection;
mod containers;
mod data;
mod database;
mod deployed;
mod draft;
mod gateway;
mod hba;
mod health;
mod hosts_file;
mod kernel;
mod migration;
mod npm;
mod placeholders;
mod pools;
mod preparation;
mod product;
mod proposal;
mod release;
mod rules;
mod site;
mod survey;
mod typed;
mod unexplained;
mod units;

pub use connection::{NamedDatabase, Target};
pub use containers::application_unit;
pub use database::{ApplicationLogin, Questions};
pub use draft::{Basis, Value};
pub use health::HealthRequest;
pub use kernel::{HeldSocket, SocketRole};
pub use product::Product;
pub use proposal::{DATABASE_KEYS, Proposal};
pub use site::{DiscoveredSite, Given};
pub use survey::{
    Arrival, ClientSession, DatabaseAnswers, Dbconfig, Installation, PackageKind, Packages, Proxy, ProxyKind,
    Subject, Survey, Unit, Unknown,
};
pub use unexplained::{names_to_compare, overlooked, unexplained};

pub const PASSWORD_FILE: &str = "database.password";
pub const SQL_FILE: &str = "login.sql";
/// Creates the role of temporary logins, unless it exists.
pub const CREATE_TEMPORARY_GROUP: &str =
    "do $$ begin create role lockkeeper_temporary; exception when duplicate_object then null; end $$;";
/// Stands in [`Proposal::sql`] for the password's SCRAM verifier.
pub const SCRAM_HASH: &str = "PASSWORD_SCRAM";
/// Stands there for its hash of `mysql_native_password`.
pub const NATIVE_HASH: &str = "PASSWORD_SHA1";
/// Stands there for its hash of `caching_sha2_password`.
pub const SHA2_HASH: &str = "PASSWORD_SHA256";
/// Stands there for the password itself, where a provider takes no hash.
pub const PLAIN_PASSWORD: &str = "PASSWORD_PLAIN";
