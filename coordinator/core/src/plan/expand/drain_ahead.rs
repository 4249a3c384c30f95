//! Where requests are held, members above the capacity floor go out first, so that nobody waits for their drains and stops.

use super::Expansion;
use crate::{
    ids::MemberName,
    plan::{Direction, adopt},
    profile::Stage,
};
use std::collections::BTreeSet;

impl<'a> Expansion<'a> {
    /// The members that pass the draining stage while the others serve.
    pub(super) fn drained_ahead(&self, stage: &Stage, way: Direction) -> BTreeSet<&'a MemberName> {
        let cluster = self.input.cluster;

        if way != Direction::Forward || stage.serial || !self.input.holds() {
            return BTreeSet::new();
        }
        let floor = cluster.policy.capacity_floor.max(1) as usize;
        let mut kept = BTreeSet::new();
        let disabled = adopt::servers_out(self.input);
        for (name, spec) in &cluster.balancers {
            let is_out = |member| disabled.get(name).is_some_and(|servers| servers.contains_key(member));
            let mut members: Vec<_> = spec.servers.keys().collect();
            // Where only a primary migrates, the others may need it.
            members.sort_by_cached_key(|member| {
                let may_migrate = self.upgraders.values().any(|may| may.contains(member));
                (is_out(*member), !may_migrate, !kept.contains(member))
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
