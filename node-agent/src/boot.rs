//! After a reboot of a single host, its application and its database start beside the agent. No other agent can go on meanwhile, so
//! the rollout waits for them instead of halting.

use crate::clock::Clock;
use lockkeeper_core::{
    ids::MemberName,
    rollout::State,
    time::{BootTime, LogTime, Millis},
};

/// How long they may take.
const BOOT_GRACE: Millis = Millis::from_secs(120);

/// When this agent started, by both clocks.
#[derive(Clone, Copy)]
pub(crate) struct Started(BootTime, LogTime);

impl Started {
    pub(crate) fn now(clock: &dyn Clock) -> Self {
        Self(clock.boot(), LogTime(clock.wall_ms()))
    }

    /// Whether `me` has just started, during a rollout in which it is a database's only agent.
    pub(crate) fn may_be_booting(self, clock: &dyn Clock, state: &State, me: &MemberName) -> bool {
        clock.boot().since(self.0) < BOOT_GRACE
            && state.rollout.as_ref().is_some_and(|rollout| {
                rollout.started < self.1 && rollout.plan.policy.sole_agents().any(|(_, agent)| agent == me)
            })
    }
}
