//! Where requests are held, members above the capacity floor go out first, so that nobody waits for their drains and stops.

use super::Expansion;
use crate::{ids::MemberName, plan::Direction, profile::Stage, spec::BalancerSpec};
use std::collections::BTreeSet;

impl<'a> Expansion<'a> {
    /// The members that pass the draining stage while the others serve. Only the files decide, so an amended plan has the same.
    pub(super) fn drained_ahead(&self, stage: &Stage, way: Direction) -> BTreeSet<&'a MemberName> {
        let cluster = self.input.cluster;
        let holds = |spec: &BalancerSpec| spec.hold.is_some();
        if way != Direction::Forward || stage.serial || !cluster.balancers.values().any(holds) {
            return BTreeSet::new();
        }
        let floor = cluster.policy.capacity_floor.max(1) as usize;
        let mut kept = BTreeSet::new();
        for spec in cluster.balancers.values() {
            let mut members: Vec<_> = spec.servers.keys().collect();
            // Where only a primary migrates, the others may need it.
            members.sort_by_cached_key(|member| {
                let may_migrate = self.upgraders.values().any(|may| may.contains(member));
                (!may_migrate, !kept.contains(member))
            });
            kept.extend(members.into_iter().take(floor));
        }
        cluster
            .balancers
            .values()
            .flat_map(|spec| spec.servers.keys())
            .filter(|member| !kept.contains(member))
            .collect()
    }
}
