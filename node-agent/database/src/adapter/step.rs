//! Which step an adapter is asked for, and whether this agent may carry it out.

use crate::{Answer, DatabaseCode};
use lockkeeper_agent::host::Work;
use lockkeeper_core::{
    ids::{DatabaseName, MemberName},
    plan::{Action, action::DatabaseAction},
};

/// The actions on a database that an adapter does by itself.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Step<'a> {
    ProveNoWriters,
    Backup(&'a DatabaseAction),
    ProveBackup(&'a DatabaseAction),
    LockOut,
    CreateLogin,
    AdmitMigration,
    CloseGrant,
    Unlock,
    RestoreDatabase(&'a DatabaseAction),
}

impl<'a> Step<'a> {
    pub(crate) fn of(action: &'a Action) -> Answer<Self> {
        match action {
            Action::ProveNoWriters(_) => Ok(Step::ProveNoWriters),
            Action::Backup(action) => Ok(Step::Backup(action)),
            Action::ProveBackup(action) => Ok(Step::ProveBackup(action)),
            Action::LockOut(_) => Ok(Step::LockOut),
            Action::CreateLogin(_) => Ok(Step::CreateLogin),
            Action::AdmitMigration(_) => Ok(Step::AdmitMigration),
            Action::CloseGrant(_) => Ok(Step::CloseGrant),
            Action::Unlock(_) => Ok(Step::Unlock),
            Action::RestoreDatabase(action) => Ok(Step::RestoreDatabase(action)),
            _ => Err(DatabaseCode::Unsupported
                .refuse(format!("{} is not an action of a database adapter", action.kind()))),
        }
    }
}

/// The migrating node of the step's attempt, according to the log.
fn migrating_node(name: &DatabaseName, work: &Work) -> Answer<MemberName> {
    match work.grants.get(name) {
        Some((member, token)) if *token == work.token => Ok(member.clone()),
        Some((member, token)) => Err(DatabaseCode::StaleToken.refuse(format!(
            "the current migration attempt of {name} is {token} of {member}, but the step carries {}",
            work.token
        ))),
        None => Err(DatabaseCode::GrantClosed
            .refuse(format!("{name} has no open migration attempt, but the step carries {}", work.token))),
    }
}

/// The migrating node's name, for the agent that manages the lockout. That must be another agent, so that a frozen
/// migrating node can be locked out, unless the plan has no other agent for the database.
pub(crate) fn other_migrating_node(name: &DatabaseName, work: &Work) -> Answer<String> {
    let migrator = migrating_node(name, work)?;
    if migrator == work.me && !work.inputs.contains_key(lockkeeper_core::rollout::assignment::SOLE_AGENT) {
        return Err(DatabaseCode::ExecutorIsMigrating.refuse(format!(
            "{migrator} is the migrating node of {name} and cannot also manage its lockout"
        )));
    }
    Ok(migrator.to_string())
}
