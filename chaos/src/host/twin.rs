//! Whether another group under the same name acts here, as the adapters ask the fencing table before an effect. A host that
//! is cut off from the database marks nothing here; what it does at the database fails anyway.

use super::{FakeHost, failure, target};
use crate::world::Thing;
use lockkeeper_agent::host::{Failure, Work};
use lockkeeper_core::{
    plan::{ActionKind, Target},
    rollout::marks::TWIN_GROUP,
};

/// What nobody outside the host sees.
const OWN: [ActionKind; 6] = [
    ActionKind::StageRelease,
    ActionKind::SwitchRelease,
    ActionKind::StopService,
    ActionKind::Prove,
    ActionKind::CheckSchema,
    ActionKind::CreateLogin,
];

impl FakeHost {
    /// Refuses if the last effect is another group's; before an effect on what is shared it becomes this group's newest.
    pub(super) fn no_twin(&self, work: &Work, begins: bool) -> Result<(), Failure> {
        let kind = work.action.kind();
        let mut world = self.world();
        if OWN.contains(&kind) || world.cut.contains(&(self.me.clone(), Thing::Database)) {
            return Ok(());
        }
        if !world.knows(&work.marks) {
            return Err(failure(TWIN_GROUP, "the last effect was another group's"));
        }
        if begins && !matches!(target(work, &self.me), Target::Member(_)) {
            for database in work.targets.databases.keys() {
                world.mark(database, &work.marks);
            }
        }
        Ok(())
    }
}
