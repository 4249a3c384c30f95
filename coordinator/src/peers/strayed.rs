//! Who is let in although the rollout keeps it out, as the executors of the balancers see it.
//!
//! Decides nothing: the core does, and knows what may be done about it.

use crate::{limits, peers::sight::Sightings};
use lockkeeper_core::{
    ids::{Attempt, BalancerName, MemberName, StepId},
    observe::HostFacts,
    plan::{ActionKind, SharedTarget, Step, Target},
    rollout::{Rollout, StepPhase, strayed as drains_to_repeat},
    time::{BootTime, Millis},
};
use std::collections::BTreeMap;

/// The word of a server that gets users.
const READY: &str = "ready";

/// How many looks long the pause between two attempts becomes at most.
const LOOKS_MAX: u32 = 60;

/// When the last attempt at each drain was first seen to be over, however it ended.
pub type Drained = BTreeMap<(StepId, Attempt), BootTime>;

/// Takes in which drains are over by now.
pub fn note(rollout: Option<&Rollout>, drained: &mut Drained, now: BootTime) {
    let steps = rollout.into_iter().flat_map(|r| r.plan.every_step().map(move |step| (r, step)));
    let drains = steps.filter(|(_, step)| step.action.kind() == ActionKind::Drain);
    let over: Vec<_> = drains
        .filter_map(|(rollout, step)| {
            let record = rollout.record(step.id).filter(|record| record.attempt > Attempt(0))?;
            let over = !matches!(record.phase, StepPhase::Assigned { .. } | StepPhase::NotNeeded);
            over.then_some((step.id, record.attempt))
        })
        .collect();
    drained.retain(|key, _| over.contains(key));
    for key in over {
        drained.entry(key).or_insert(now);
    }
}

/// The drains that have to be done once more.
pub fn strayed(rollout: Option<&Rollout>, sightings: &Sightings, drained: &Drained) -> Vec<StepId> {
    let Some(rollout) = rollout.filter(|_| !drained.is_empty()) else { return Vec::new() };
    let seen = looks(rollout, sightings);
    drains_to_repeat(rollout, |step: &Step| {
        let Target::Balancer(balancer, member) = &step.target else { return false };
        let attempt = rollout.record(step.id).map(|record| record.attempt).unwrap_or_default();
        match (seen.get(balancer), drained.get(&(step.id, attempt))) {
            // A look that began before the drain was over shows the member as it was.
            (Some((at, servers)), Some(over)) => {
                // A balancer that refuses is asked less and less often, down to once a minute.
                let pause = limits::LOOK_MAX.0 * u64::from(attempt.0.clamp(1, LOOKS_MAX));
                servers.get(member).is_some_and(|word| word == READY) && at.since(*over) > Millis(pause)
            }
            (_, _) => false,
        }
    })
}

/// When each balancer was looked at by its executor, and its servers' states.
fn looks<'a>(
    rollout: &'a Rollout,
    sightings: &Sightings,
) -> BTreeMap<&'a BalancerName, (BootTime, BTreeMap<MemberName, String>)> {
    let look = |(target, executor): (&'a SharedTarget, &MemberName)| {
        let SharedTarget::Balancer(balancer) = target else { return None };
        let sighting = sightings.of(executor)?;
        let mut facts: HostFacts = serde_json::from_slice(sighting.facts_json.as_bytes()).ok()?;
        Some((balancer, (sighting.facts_at, facts.balancers.remove(balancer)?.ok()?)))
    };
    rollout.executors.iter().filter_map(look).collect()
}
