//! What a person can do about a wait, as data. The command line and the sentences are made from it, never the other way round.

use super::rollback::Method;
use crate::{
    ids::{BalancerName, DatabaseName, MemberName, StepId},
    plan::ChangeKey,
};
use serde::{Deserialize, Serialize};
use std::fmt;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "action", rename_all = "kebab-case")]
pub enum Choice {
    /// Run a failed step again, with what it relies on.
    Retry {
        step: StepId,
    },
    Resume,
    /// Revert the temporary changes.
    Abort,
    Rollback {
        method: Method,
    },
    /// Let a restore lose so many rows; none: they cannot be counted.
    AcceptLoss {
        rows: Option<u64>,
    },
    /// Migrate again.
    Takeover {
        database: DatabaseName,
        restore_first: bool,
    },
    AcceptMigration {
        database: DatabaseName,
    },
    Exclude {
        member: MemberName,
        powered_off: bool,
    },
    ExcludeBalancer {
        balancer: BalancerName,
    },
    /// Stop waiting for a database server.
    ExcludeInstance {
        instance: String,
    },
    /// Remove a witness from the group.
    RemoveMember {
        member: MemberName,
    },
    /// Answer for a temporary change that is not reverted.
    #[serde(rename = "accept-owed")]
    AcceptChange {
        key: ChangeKey,
    },
    Cancel {
        step: StepId,
    },
    /// Read a step's output. It alone changes nothing.
    Logs {
        step: StepId,
    },
    /// Something outside of Lockkeeper, after which the rollout goes on by itself.
    #[serde(other)]
    Manual,
}

/// One entry of `why[].actions`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Advice {
    #[serde(flatten)]
    pub choice: Choice,
    /// What has to be done by hand first; may be empty.
    pub first: String,
    /// The command line, with `R` for a reason; empty for [`Choice::Manual`].
    pub command: String,
    pub effect: String,
    pub admin: bool,
}

impl From<Choice> for Advice {
    fn from(choice: Choice) -> Self {
        let (words, effect) = match &choice {
            Choice::Retry { step } => (format!("retry {step}"), "run the step again"),
            Choice::Resume => ("resume".to_owned(), "continue the rollout"),
            Choice::Abort => ("abort".to_owned(), "revert the temporary changes"),
            Choice::Rollback { .. } => ("rollback".to_owned(), "return to the old release"),
            Choice::AcceptLoss { rows } => {
                let rows = rows.map_or("all".to_owned(), |rows| rows.to_string());
                (
                    format!("restore --reason R --accept-loss {rows}"),
                    "restore the backup, and lose what was written since",
                )
            }
            Choice::Takeover { database, restore_first: false } => {
                (format!("takeover {database} --reason R"), "run the migration again")
            }
            Choice::Takeover { database, .. } => (
                format!("takeover {database} --restore-first --reason R"),
                "restore the backup, then run the migration again",
            ),
            Choice::AcceptMigration { database } => {
                (format!("takeover {database} --reason R"), "count the migration as done")
            }
            Choice::Exclude { member, powered_off } => {
                let off = if *powered_off { " --powered-off" } else { "" };
                (format!("exclude {member}{off} --reason R"), "continue without it")
            }
            Choice::ExcludeBalancer { balancer } => {
                (format!("exclude --balancer {balancer} --reason R"), "continue without it")
            }
            Choice::ExcludeInstance { instance } => {
                (format!("exclude --instance {instance} --reason R"), "continue without it")
            }
            Choice::RemoveMember { member } => {
                (format!("member remove {member} --reason R"), "continue without it")
            }
            Choice::AcceptChange { key } => {
                (format!("changes accept {key} --reason R"), "finish without reverting it")
            }
            Choice::Cancel { step } => (format!("cancel {step}"), "stop the step and mark it as failed"),
            Choice::Logs { step } => (format!("logs {step}"), "show the full output"),
            Choice::Manual => (String::new(), ""),
        };
        let command = if words.is_empty() { words } else { format!("lockkeeper {words}") };
        Self {
            admin: matches!(choice, Choice::RemoveMember { .. }),
            choice,
            first: String::new(),
            command,
            effect: effect.to_owned(),
        }
    }
}

impl Choice {
    /// With what has to be done by hand first.
    pub(super) fn after(self, first: impl Into<String>) -> Advice {
        Advice { first: first.into(), ..self.into() }
    }
}

/// Advice that needs no command.
pub(super) fn manual(what: impl Into<String>) -> Advice {
    Choice::Manual.after(what)
}

impl fmt::Display for Advice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let then = if self.first.is_empty() || self.command.is_empty() { "" } else { ", then " };
        write!(f, "{}{then}{}{}", self.first, if self.admin { "as admin: " } else { "" }, self.command)
    }
}

/// All of it in one line, for notices and `remedy`.
pub(super) fn sentence(all: &[Advice]) -> String {
    match all {
        [] => "nothing to do".to_owned(),
        [only] => only.to_string(),
        [first, others @ ..] => format!(
            "{first} (or: {})",
            others.iter().map(Advice::to_string).collect::<Vec<_>>().join(", or: ")
        ),
    }
}
