//! Slow steps that run beside the one that they are planned after.
//!
//! The edges stay as the linter demands them, so all later steps still wait for both.

use super::{Action, ActionKind, Plan, Step};
use crate::ids::StepId;

impl Plan {
    /// The earlier step beside which this one may run.
    ///
    /// - Staging waits for the first member only to compare digests. A trial's digest serves as well.
    /// - A switch waits for the migration only because an abort needs the old release. Once the migration has begun, the rollback is
    ///   the restore, which switches back. This is used where the migrating member installs the release first, which can take minutes.
    pub(crate) fn runs_beside(&self, step: &Step) -> Option<&Step> {
        // Ids are dense from 1.
        let forward = |id: StepId| self.steps.get(usize::try_from(id.0).ok()?.checked_sub(1)?);
        let ([before], None) = (step.after.as_slice(), step.after_all) else { return None };
        let before = forward(*before)?;
        match (&step.action, before.action.kind()) {
            (Action::StageRelease(stage), ActionKind::StageRelease) if !stage.tree.is_empty() => Some(before),
            (Action::SwitchRelease(_), ActionKind::CloseGrant) => {
                forward(StepId(before.id.0 - 1)).filter(|migration| migration.installs_release())
            }
            _ => None,
        }
    }
}
