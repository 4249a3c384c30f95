//! What a plan promises for the time after its completion; `rollout::after_completion` keeps that promise.

use super::{Plan, Strategy};
use crate::{spec::Counting, time::Millis};

impl Plan {
    /// For how long at most a completed upgrade is rolled back automatically. Only HAProxy counts each member's answers; an
    /// access log mixes all members, and may hold those of other applications.
    pub fn rolls_back_within(&self) -> Option<Millis> {
        let balancers = &self.targets.balancers;
        let applies = !self.policy.on_failure.is_halt()
            && self.from != self.to
            && self.adopt.is_none()
            && (self.strategy == Strategy::Rolling || !self.restore.is_empty())
            && !balancers.is_empty()
            && balancers.values().all(|spec| spec.kind.capabilities().counts == Counting::PerServer);
        applies.then_some(Millis::from_secs(3600))
    }
}
