//! Opens a completed upgrade again and turns it back; see [`crate::rollout::after_completion`].

use super::{At, active, automatic::turn, incidents::track_halt, outcome::clip, rollback::reopen};
use crate::{
    ids::RolloutId,
    rollout::{
        after_completion::subject,
        command::{CommandKind, HaltCause},
        rejection::Rejection,
        state::{State, Stop},
    },
};

pub(super) fn auto_reopen(
    state: &mut State,
    at: &At<'_>,
    id: RolloutId,
    text: &str,
) -> Result<(), Rejection> {
    subject(state, at.time).filter(|rollout| rollout.id == id).ok_or(Rejection::NoRollout)?;
    reopen(state, at, id, None)?;
    // As for any automatic rollback, the cause is recorded as a halt. The report and a reinstated release read it there.
    let cause = HaltCause::ErrorsRose { text: clip(text) };
    active(state)?.stop = Some(Stop::Halted { cause: cause.clone(), since: at.time });
    track_halt(state, at, CommandKind::AutoReopen);
    turn(active(state)?, at, cause);
    Ok(())
}
