//! Whether a rollback may begin. It stops members that may be serving, so all that it needs afterwards must be there before.

use crate::{
    identity::Actor,
    rollout::{Command, Rollout, State, apply::dry_run},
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
