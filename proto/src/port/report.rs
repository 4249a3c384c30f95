//! What an agent tells its group about its host.

use lockkeeper_core::time::BootTime;

/// What the agent sees of its host, as it is sent.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct HostReport {
    /// JSON of the host facts; empty before the first look.
    pub facts_json: String,
    pub digest: String,
    /// When it was observed, on this node's boot clock.
    pub at: BootTime,
}
