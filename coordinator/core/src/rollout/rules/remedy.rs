//! What a person can do, as the exact command. Asks the same questions as `apply`, so that what is advised is accepted.

use crate::{
    ids::MemberName,
    plan::Step,
    rollout::{apply::may_exclude, excluded::worked, state::Rollout},
};

/// A remedy with what else a person may do.
pub(super) fn or(remedy: String, others: impl IntoIterator<Item = String>) -> String {
    let others: Vec<String> = others.into_iter().collect();
    if others.is_empty() { remedy } else { format!("{remedy} (or: {})", others.join(", or: ")) }
}

/// How a rollout goes on without a member, if it can.
pub(super) fn without(rollout: &Rollout, member: &MemberName) -> Option<String> {
    may_exclude(rollout, member, true).is_ok().then(|| format!("lockkeeper exclude {member} --reason R"))
}

/// How a rollout goes on without the balancer that a step works.
pub(super) fn without_balancer(step: &Step) -> Option<String> {
    let balancer = worked(step)?;
    Some(format!("lockkeeper exclude --balancer {balancer} --reason R, if it is gone for good"))
}
