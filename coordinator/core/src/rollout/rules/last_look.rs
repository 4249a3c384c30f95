//! A rollout that waited before its outage, for a window or a person, is not begun on what was seen when it was applied.

use super::{Sight, Wait};
use crate::rollout::advice::{Choice, manual};
use crate::{
    plan::{Direction, Phase, Step},
    rollout::{state::Rollout, word::Word},
};
use serde::{Deserialize, Serialize};

/// What the leader knows of all that the plan needs, once it has to look again.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum LastLook {
    UnderWay,
    /// This would stop the rollout with users out.
    Stops(String),
}

pub(super) fn holds(sight: &Sight<'_>, step: &Step) -> Option<Wait> {
    Some(match sight.last_look.filter(|_| step.phase == Phase::Outage)? {
        LastLook::UnderWay => {
            Wait::for_rollout(Word::LastLook, "repeating the preflight checks before the outage begins")
        }
        LastLook::Stops(why) => Wait::for_person(
            Word::LastLook,
            format!("the outage has not begun, because a preflight check failed: {why}"),
            [manual("fix that; the rollout then continues by itself within a minute"), Choice::Abort.into()],
        ),
    })
}

/// Whether the next step that users notice is the first one.
pub fn is_before_outage(rollout: &Rollout) -> bool {
    let out = |step: &Step| step.phase == Phase::Outage && rollout.is_tried(step.id);
    rollout.way() == Direction::Forward && !rollout.plan.steps.iter().any(out)
}
