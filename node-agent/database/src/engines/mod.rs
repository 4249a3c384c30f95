//! One folder for each engine. None imports another: what two of them share belongs to a layer below.

pub mod mariadb;
pub mod postgres;
#[cfg(unix)]
pub mod sqlite;
pub mod sqlserver;
