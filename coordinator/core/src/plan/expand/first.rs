//! The member that passes a stage before all others.

use super::Expansion;
use crate::{
    ids::MemberName,
    plan::{ActionKind, Direction},
    profile::Stage,
};

impl<'a> Expansion<'a> {
    /// The member that the others wait for in a rollback stage whose steps differ by role. Before the migration no member is
    /// elected, so `first = "upgrader"` alone would let a secondary begin, and wait forever for its primary.
    ///
    /// Also the member that stages a package, an image or an assembly first, with whose digest the others compare theirs.
    pub(super) fn starts_first(&self, stage: &Stage, way: Direction) -> Option<&'a MemberName> {
        if stage.steps.iter().any(|step| step.kind == ActionKind::StageRelease) {
            let (first, build) =
                (self.input.cluster.members.keys().find(|member| self.is_for(member))?, self.build(way));
            if self.input.profile.assembles(self.input.cluster) {
                return Some(first);
            }
            return build.release(&build.scope().of_member(first)).ok()??.kind.is_compared().then_some(first);
        }
        let by_role = stage.first_upgrader && stage.steps.iter().any(|step| step.members.is_some());
        match self.upgraders.get(*self.databases.first()?)?.as_slice() {
            [only] if by_role && way == Direction::Undo => Some(only),
            _ => None,
        }
    }
}
