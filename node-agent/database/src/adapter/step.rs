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
    ShutDoor,
    MintCredential,
    AdmitHolder,
    CloseGrant,
    OpenDoor,
    RestoreDatabase(&'a DatabaseAction),
}

impl<'a> Step<'a> {
    pub(crate) fn of(action: &'a Action) -> Answer<Self> {
        match action {
            Action::ProveNoWriters(_) => Ok(Step::ProveNoWriters),
            Action::Backup(action) => Ok(Step::Backup(action)),
            Action::ProveBackup(action) => Ok(Step::ProveBackup(action)),
            Action::ShutDoor(_) => Ok(Step::ShutDoor),
            Action::MintCredential(_) => Ok(Step::MintCredential),
            Action::AdmitHolder(_) => Ok(Step::AdmitHolder),
            Action::CloseGrant(_) => Ok(Step::CloseGrant),
            Action::OpenDoor(_) => Ok(Step::OpenDoor),
            Action::RestoreDatabase(action) => Ok(Step::RestoreDatabase(action)),
            _ => Err(DatabaseCode::Unsupported
                .refuse(format!("{} is not an action of a database adapter", action.kind()))),
        }
    }
}

/// The holder of the grant a step belongs to, as the log has it.
fn grant_holder(name: &DatabaseName, work: &Work) -> Answer<MemberName> {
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

/// The holder's name, for the one who works its door: that must be somebody else, so that a frozen holder can be shut out,
/// unless the plan has no other agent for the database.
pub(crate) fn other_holder(name: &DatabaseName, work: &Work) -> Answer<String> {
    let holder = grant_holder(name, work)?;
    if holder == work.me && !work.inputs.contains_key(lockkeeper_core::rollout::assignment::SOLE_AGENT) {
        return Err(DatabaseCode::ExecutorIsHolder
            .refuse(format!("{holder} is the migrating node of {name} and cannot also manage its lockout")));
    }
    Ok(holder.to_string())
}
