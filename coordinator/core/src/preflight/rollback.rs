//! Whether a rollback may begin. It stops members that may be serving, so all that it needs afterwards must be there before.

use crate::{
    identity::Actor,
    rollout::{Command, Rollout, State, apply::dry_run, rollback::Method},
    view::rollback::RollbackView,
};

/// The code of [`NotReady`].
pub const NOT_READY: &str = "LK3045";

/// What the hosts have found against a rollback.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("nothing was changed, because the rollback would fail: {}. Fix that, or add --anyway", .0.join("; "))]
pub struct NotReady(pub Vec<String>);

/// The rollout whose hosts have to be asked before `command` is proposed. None if the command takes nothing back, or if the log
/// will reject it whatever they say.
pub fn subject<'a>(state: &'a State, actor: &Actor, command: &Command) -> Option<&'a Rollout> {
    let rollout = if let Command::Rollback { rollout: id, .. } = command {
        state.rollout.iter().chain(state.history.iter().map(AsRef::as_ref)).find(|known| known.id == *id)
    } else {
        state.rollout.as_ref().filter(|_| matches!(command, Command::Restore { .. }))
    };
    rollout.filter(|_| dry_run(state, actor, command).is_ok())
}

/// Decides by what the hosts have answered.
pub fn may_begin(preview: &RollbackView) -> Result<(), NotReady> {
    if preview.problems.is_empty() { Ok(()) } else { Err(NotReady(preview.problems.clone())) }
}

/// What speaks against a rollback that no operator has seen the preview of. Writes that cannot be counted do. So do files
/// of unknown fate, if users have written them: a restore begins by itself only while the new release serves nobody.
pub fn obstacle(preview: &RollbackView) -> Option<String> {
    let rows = preview.backups.iter().find_map(|(database, backup)| match backup.lost.rows {
        Some(0) => None,
        Some(rows) => Some(format!("{rows} rows were written to database {database} since it was unlocked")),
        None => Some(format!("writes to database {database} since it was unlocked cannot be counted")),
    });
    let files = || {
        preview.files.iter().find_map(|(member, files)| {
            let unknown = files.unknown.first().filter(|_| preview.method == Method::SwitchBack);
            match (files.set_aside.first(), unknown) {
                (Some(path), _) => {
                    Some(format!("the old release would not see changes to {path} on {member}"))
                }
                (None, Some(why)) => {
                    Some(format!("it is not known what becomes of the files on {member}: {why}"))
                }
                (None, None) => None,
            }
        })
    };
    preview.problems.first().cloned().or(rows).or_else(files)
}
