//! Something outside the application that a rollout changes and reverts.

use super::action::CommandSpec;
use crate::{
    ids::{DatabaseName, SettingName},
    spec::ServerSetting,
    version::Version,
};
use serde::{Deserialize, Serialize};

/// What `change-setting`, `restore-setting` and `keep-setting` act on.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Setting {
    /// Its name in the profile.
    pub name: SettingName,
    /// Prints what it is now, one value.
    pub read: CommandSpec,
    /// Makes it `{setting.value}`, and returns when it is that.
    pub write: CommandSpec,
    /// What it is while the rollout lasts.
    pub value: String,
    /// What it was before, where nobody had to read it; empty: only what was captured is restored.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub before: String,
    /// What a person does while `write` waits for it, line by line; empty: nobody needs to.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub by_hand: Vec<String>,
    /// What is written while it is changed is lost, so no member may run meanwhile.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub loses_writes: bool,
    /// Set if the agent reads and writes it itself; `read` and `write` are empty then.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub built_in: Option<BuiltInSetting>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BuiltInSetting {
    pub database: DatabaseName,
    pub setting: ServerSetting,
    pub version: Version,
}
