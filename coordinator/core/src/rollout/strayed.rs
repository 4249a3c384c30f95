//! Members that are let in although the rollout keeps them out: by a reload of the balancer, or by a person.

use super::{apply::stays_out, state::Rollout};
use crate::{
    ids::StepId,
    plan::{ChangeKey, Step},
};
use std::collections::{BTreeMap, BTreeSet};

/// The drains that have to be done once more. `let_in` tells of a drain whether its member gets users by now.
pub fn strayed(rollout: &Rollout, let_in: impl Fn(&Step) -> bool) -> Vec<StepId> {
    // Whether a drain holds depends on the whole plan, so it is asked of these servers alone.
    let strays: BTreeSet<&ChangeKey> = rollout
        .plan
        .every_step()
        .filter(|step| let_in(step))
        .filter_map(|step| step.makes_change.as_ref())
        .collect();
    // A rollback drains again, and so does the end of a stay: the last drain of a server is the one that keeps it out.
    let mut last: BTreeMap<&ChangeKey, &Step> = BTreeMap::new();
    for step in rollout.plan.every_step() {
        if let Some(key) = step.makes_change.as_ref().filter(|key| strays.contains(key))
            && stays_out(rollout, step)
        {
            last.insert(key, step);
        }
    }
    last.into_values().filter(|step| let_in(step)).map(|step| step.id).collect()
}
