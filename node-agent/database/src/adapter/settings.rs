//! Settings of a database's server that the agent switches itself, with the administrator's login.

use crate::Answer;
use async_trait::async_trait;
use lockkeeper_agent::host::Work;
use lockkeeper_core::{cluster::ServerSetting, version::Version};

/// Every call may be repeated, also by another agent after this one has died half-way.
#[async_trait]
pub trait ServerSettings: Send + Sync {
    /// [`ServerSetting::ON`], [`ServerSetting::OFF`], or what it is in between. Changes nothing.
    async fn read(&self, setting: ServerSetting) -> Answer<String>;

    /// Switches it off, and answers what people should know of that.
    async fn switch_off(&self, setting: ServerSetting, work: &Work) -> Answer<String>;

    /// Switches it on for the application's `version`.
    async fn switch_on(&self, setting: ServerSetting, version: &Version, work: &Work) -> Answer<String>;

    /// Whom a switch that is under way waits for.
    async fn waits_for(&self, setting: ServerSetting) -> Answer<Option<String>>;
}
