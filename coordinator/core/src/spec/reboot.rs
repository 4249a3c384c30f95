//! How hosts are rebooted.

use crate::time::Millis;
use serde::{Deserialize, Serialize};

/// `[reboot]`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RebootSettings {
    /// Runs before the reboot; empty: nothing does.
    pub patch: Vec<String>,
    pub command: Vec<String>,
    /// The limit of the patch, and of the reboot.
    pub timeout: Millis,
}

impl Default for RebootSettings {
    fn default() -> Self {
        Self {
            patch: Vec::new(),
            command: vec!["systemctl".to_owned(), "reboot".to_owned()],
            timeout: Millis::from_secs(30 * 60),
        }
    }
}
