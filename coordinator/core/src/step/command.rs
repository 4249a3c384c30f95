//! A command of a step.

use crate::time::Millis;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// A command as an argument vector; a shell only when `shell` says so.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CommandSpec {
    pub argv: Vec<String>,
    pub env: BTreeMap<String, String>,
    /// Working directory, empty for `/`.
    pub dir: String,
    /// Run `argv[0]` by `sh -c`.
    pub shell: bool,
    /// Ended (and failed) after this long.
    pub timeout: Millis,
    pub success: Vec<i32>,
    /// Codes of an installer that mean success and that its machine has to be restarted. Of these and of `busy` only the last
    /// 8 bits are compared, because no more of an exit code of Windows arrives here.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub restart: Vec<i32>,
    /// Codes that mean that something else is being installed and nothing was done: it is tried again.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub busy: Vec<i32>,
    /// What becomes of it when its agent dies.
    pub on_agent_loss: OnAgentLoss,
    /// The systemd service whose user, environment and directories it gets; empty: none.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub unit: String,
    /// Its declared account; empty: that of `unit`, or none.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub user: String,
}

impl CommandSpec {
    pub fn plain(argv: Vec<String>, timeout: Millis) -> Self {
        let (env, dir, restart, busy, unit, user) = Default::default();
        let on_agent_loss = OnAgentLoss::Kill;
        Self {
            argv,
            env,
            dir,
            shell: false,
            timeout,
            success: vec![0],
            restart,
            busy,
            on_agent_loss,
            unit,
            user,
        }
    }
}

/// What the step-runner does when the agent that started it is gone.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum OnAgentLoss {
    /// End the whole group: the step may be repeated.
    Kill,
    /// Let it finish and spool the result for the next agent.
    Finish,
}
