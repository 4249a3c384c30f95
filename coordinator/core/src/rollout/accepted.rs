//! Releases and schemas that operators have accepted as a pair, for the boot guard.

use crate::{ids::DatabaseName, time::LogTime, version::Version};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

pub const ACCEPT_FEATURE: u32 = 9;

pub const ACCEPTED_KEPT: usize = 16;

pub type Schemas = BTreeMap<DatabaseName, String>;

/// An operator's word that a release works with some schemas.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Accepted {
    pub version: Version,
    pub schemas: Schemas,
    pub by: String,
    pub at: LogTime,
}

/// A release and its schemas, for people.
pub fn describe(version: &str, schemas: &Schemas) -> String {
    let each = schemas.iter().map(|(database, schema)| format!("{database} at schema {schema}"));
    format!("release {version} with {}", Vec::from_iter(each).join(", "))
}
