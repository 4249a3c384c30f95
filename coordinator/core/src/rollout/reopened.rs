//! A site that somebody has put back in service during the outage is not taken down again.
//!
//! The log then says that users are out, and is wrong. So the leader looks at the site after a pause of the agents, while the rollout
//! stands still, and before it drains a member once more. If the site is open, the rollout halts and leaves it to an operator.
//!
//! A reload lets a member in, a reboot starts it, and a failover lifts the lockout. Only all three together show a person at work.

use super::{
    automatic::ends_halt_by_itself,
    excluded::about,
    outage::users_out,
    state::{Rollout, State, Stop},
};
use crate::{
    ids::{DatabaseName, MemberName},
    observe::HealthState,
    plan::{Action, ActionKind, Direction, SERVES, Servers, Step, Target},
    time::{LogTime, Millis},
};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The feature of [`HaltCause::ReopenedByHand`](super::command::HaltCause::ReopenedByHand).
pub const REOPENED_FEATURE: u32 = 11;

/// Nobody reopens a site in less time.
pub const PAUSE: Millis = Millis::from_secs(15);

/// Agents that return report what they have done, and may be quicker than the leader's first turn.
const WAKING: Millis = Millis::from_secs(5);

/// How the leader's look at the site stands.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum SiteLook {
    /// Nothing is done until it has ended.
    UnderWay,
    /// This member serves users.
    Reopened(MemberName),
}

/// What agents have answered. What is missing is unknown.
#[derive(Debug, Clone, Default)]
pub struct Site {
    /// Whether no leader has watched the site for a while.
    pub after_pause: bool,
    pub servers: Servers,
    pub health: BTreeMap<MemberName, HealthState>,
    /// Whether each database keeps the application out.
    pub locked: BTreeMap<DatabaseName, bool>,
}

impl Rollout {
    /// Whether the site was found reopened in the present halt.
    pub fn is_reopened_by_hand(&self) -> bool {
        matches!(self.stop, Some(Stop::Halted { since, .. }) if self.automatic.reopened == Some(since))
    }
}

/// The active rollout, if it keeps all users out by its own record.
pub fn subject(state: &State) -> Option<&Rollout> {
    let rollout = state.rollout.as_ref().filter(|_| state.floor() >= REOPENED_FEATURE)?;
    let keeps_out = rollout.way() != Direction::Undo
        && !rollout.is_reopened_by_hand()
        && users_out(rollout).is_some()
        && !lets_in(rollout, rollout.way());
    keeps_out.then_some(rollout)
}

/// Whether nothing had happened for a [`PAUSE`] when a leader began to watch at `now`.
pub fn was_quiet(rollout: &Rollout, now: LogTime) -> bool {
    let mut ages = rollout.events.iter().rev().map(|event| Millis(now.0.saturating_sub(event.time.0)));
    ages.find(|age| *age > WAKING).is_some_and(|age| age > PAUSE)
}

/// Whether the rollout itself may have let users in on this way. Without a balancer, they reach a member as soon as it runs.
fn lets_in(rollout: &Rollout, way: Direction) -> bool {
    let is_direct = rollout.plan.targets.balancers.is_empty();
    let entry = if is_direct { ActionKind::StartService } else { ActionKind::Admit };
    rollout.plan.way(way).iter().any(|step| step.action.kind() == entry && rollout.is_tried(step.id))
}

/// The drains, stops and lockouts that are done and not reverted.
pub(super) fn in_force(rollout: &Rollout) -> impl Iterator<Item = &Step> {
    let holds = |step: &&Step| {
        let change = step.makes_change.as_ref().and_then(|key| rollout.temporary_changes.get(key));
        matches!(step.action.kind(), ActionKind::Drain | ActionKind::StopService | ActionKind::LockOut)
            && rollout.is_done(step.id)
            && change.is_some_and(|change| change.state.is_open())
    };
    let follows_outage = rollout.way() != Direction::Forward && !lets_in(rollout, Direction::Forward);
    let earlier = if follows_outage { &rollout.plan.steps[..] } else { &[] };
    earlier.iter().chain(rollout.way_steps()).filter(holds)
}

/// The databases that the rollout has locked. One whose unlock was handed out may be open, as may one that has failed over.
pub fn locked(rollout: &Rollout) -> BTreeSet<&DatabaseName> {
    let is_unlocking = |lockout: &Step| {
        let mut later = rollout.plan.way(rollout.way_of(lockout.id)).iter();
        later.any(|step| step.settles == lockout.makes_change && rollout.is_tried(step.id))
    };
    let databases = in_force(rollout).filter_map(|step| match &step.action {
        Action::LockOut(lockout) if !is_unlocking(step) => Some(&lockout.database),
        _ => None,
    });
    databases.filter(|database| !rollout.is_exposed(database)).collect()
}

impl Site {
    /// The members that the rollout has taken out, and that users can reach if they run.
    pub fn reachable<'a>(&self, rollout: &'a Rollout) -> BTreeSet<&'a MemberName> {
        let (is_direct, is_locked) = (rollout.plan.targets.balancers.is_empty(), !locked(rollout).is_empty());
        // Without a lockout to lift, a reload or a reboot looks the same, and must not halt a rollout that goes on.
        let stands_still = !rollout.goes_on() && !ends_halt_by_itself(rollout);
        if !(is_locked || stands_still || (self.after_pause && !is_direct)) {
            return BTreeSet::new();
        }
        let is_reachable = |step: &&Step| match &step.target {
            Target::Balancer(balancer, member) => {
                let servers = self.servers.get(balancer);
                servers.map_or(is_locked, |servers| servers.get(member).is_some_and(|state| state == SERVES))
            }
            Target::Member(_) | Target::Database(_) | Target::Maintenance(_) => is_direct,
        };
        in_force(rollout).filter(is_reachable).filter_map(about).collect()
    }

    /// One of those that runs. A lifted lockout says enough of one that is still starting.
    pub fn running<'a>(&self, rollout: &'a Rollout) -> Option<&'a MemberName> {
        let is_locked = !locked(rollout).is_empty();
        self.reachable(rollout).into_iter().find(|member| match self.health.get(*member) {
            Some(HealthState::Healthy) => true,
            Some(HealthState::Failing) => is_locked,
            Some(HealthState::Stopped | HealthState::Unknown) | None => false,
        })
    }

    /// A member that shows the site to be reopened.
    pub fn reopened<'a>(&self, rollout: &'a Rollout) -> Option<&'a MemberName> {
        let locked = locked(rollout);
        let is_lifted = |database: &&DatabaseName| self.locked.get(*database) == Some(&false);
        self.running(rollout).filter(|_| locked.is_empty() || locked.iter().any(is_lifted))
    }
}
