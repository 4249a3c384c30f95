//! `upgrade --at`: the release is staged at once, and everything else waits for the start time.

use super::{Sight, Wait};
use crate::{
    plan::{ActionKind, Direction, Step},
    rollout::{
        advice::{Advice, Choice, manual},
        state::Rollout,
        word::Word,
    },
    time::Millis,
};

/// A rollout that could not begin within this time of its start would begin when nobody expects it.
const LATE_MAX: Millis = Millis::from_secs(3600);

/// Whether a step waits neither for the start time nor for the maintenance window.
pub(super) fn goes_ahead(rollout: &Rollout, step: &Step) -> bool {
    step.action.is_copy_ahead()
        || (rollout.start_at.is_some() && step.action.kind() == ActionKind::StageRelease)
}

pub(super) fn holds(sight: &Sight<'_>, step: &Step) -> Option<Wait> {
    let rollout = sight.rollout;
    let start =
        rollout.start_at.filter(|_| rollout.way() == Direction::Forward && !goes_ahead(rollout, step))?;
    if *sight.begun.get_or_init(|| has_begun(rollout)) {
        return None;
    }
    let now = sight.facts.wall.unwrap_or(rollout.started);
    if now < start {
        let text = format!("the upgrade starts at {}", crate::plan::utc(start));
        let actions = vec![manual("nothing to do: it continues by itself"), Choice::Abort.into()];
        return Some(Wait { actions, ..Wait::for_rollout(Word::StartTime, text) });
    }
    // A window says by itself how late is too late.
    (now.0 - start.0 > LATE_MAX.0 && rollout.plan.policy.window.is_none()).then(|| {
        let text = format!("the upgrade could not begin within an hour of {}", crate::plan::utc(start));
        let effect = "end this rollout; then upgrade again".to_owned();
        Wait::for_person(Word::StartTime, text, [Advice { effect, ..Choice::Abort.into() }])
    })
}

fn has_begun(rollout: &Rollout) -> bool {
    rollout.plan.steps.iter().any(|step| !goes_ahead(rollout, step) && rollout.is_tried(step.id))
}
