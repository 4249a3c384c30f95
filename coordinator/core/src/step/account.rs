//! Whether a host would refuse a command that declares no account.

use crate::{ids::Digest, step::action::CommandSpec};
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AccountQuery {
    /// Tells the command from others.
    pub id: String,
    pub purpose: String,
    /// With the paths at which its files are now.
    pub command: CommandSpec,
    /// It is a migration, a check, a version command or a command of `[trial]`.
    pub of_application: bool,
}

impl AccountQuery {
    /// None for a command that has an account or a unit, or is empty.
    pub fn about(purpose: &str, command: &CommandSpec, of_application: bool) -> Option<Self> {
        if !command.user.is_empty() || !command.unit.is_empty() || command.argv.is_empty() {
            return None;
        }
        let parts = (purpose, &command.argv, &command.env, &command.dir, &command.unit);
        let mut id = Digest::of(&serde_json::to_vec(&parts).ok()?).0;
        id.truncate(16);
        Some(Self { id, purpose: purpose.to_owned(), command: command.clone(), of_application })
    }
}

/// The answer about a command that would be refused. Agents of 0.5.0 answer about every command.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SeenAccount {
    pub query: AccountQuery,
    /// The account's name, or else its number.
    pub user: String,
    pub is_root: bool,
    /// The path that another account can change.
    pub writable: Option<String>,
}
