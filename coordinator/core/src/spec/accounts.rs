//! `[accounts]`: which account runs which kind of command.

use crate::command_line::changes_account;
use serde::{Deserialize, Serialize};

/// Each is a user's name or number; empty: the cluster file does not say.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Accounts {
    /// The application's own account, and the default for its commands.
    pub service: String,
    pub migration: String,
    pub health: String,
    pub version: String,
    pub trial: String,
    /// For [`CommandKind::Process`] and [`CommandKind::Control`].
    pub control: String,
    pub steps: String,
    /// Without `service`, the application's commands run as the user of its unit. Files that were stored before 0.6.0 lack this.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub service_by_default: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CommandKind {
    Migration,
    Health,
    Version,
    /// It stands in `[trial]`.
    Trial,
    /// It is the application, started by the agent.
    Process,
    /// It starts, stops or queries the application.
    Control,
    /// Any other step or setting of the profile.
    Step,
}

impl Accounts {
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    pub fn named(&self, kind: CommandKind) -> &str {
        match kind {
            CommandKind::Migration => &self.migration,
            CommandKind::Health => &self.health,
            CommandKind::Version => &self.version,
            CommandKind::Trial => &self.trial,
            CommandKind::Process | CommandKind::Control => &self.control,
            CommandKind::Step => &self.steps,
        }
    }

    /// The declared account of a command; empty if it has none. One that begins with `runuser` or the like takes no default,
    /// because it names its account itself.
    pub fn of(&self, kind: CommandKind, argv: &[String]) -> String {
        let Some(program) = argv.first() else { return String::new() };
        let has_default =
            !matches!(kind, CommandKind::Control | CommandKind::Step) && !changes_account(program);
        match self.named(kind) {
            "" if has_default => self.service.clone(),
            named => named.to_owned(),
        }
    }
}
