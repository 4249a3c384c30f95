//! What the new release writes by itself is not users' data.
//!
//! The plan names the tables that the release wrote in its trial, where no user reached it. An automatic rollback may discard their
//! rows, but only while no request has been answered successfully: after that a user's write could be among them. Where later writes
//! are kept, this concerns only tables that the old schema lacks. On other engines the unlock takes a second baseline without them.
//! The failed database is kept, and never expires.

use super::{
    responses::{self, Counts},
    state::Rollout,
};
use crate::{
    ids::DatabaseName,
    plan::{Action, Step, StepValue},
};
use std::collections::BTreeSet;

/// Input of the unlock: the exempt tables, as a JSON list.
pub const EXEMPT_TABLES: &str = "writes.exempt";

pub(super) fn input(rollout: &Rollout, step: &Step) -> Option<(String, String)> {
    let Action::Unlock(unlock) = &step.action else { return None };
    let tables = rollout.plan.policy.exempt_tables.get(&unlock.database)?;
    if rollout.plan.targets.databases.get(&unlock.database)?.engine.capabilities().keeps_later_writes {
        return None;
    }
    let is_upgrade = rollout.way_of(step.id) == crate::plan::Direction::Forward;
    Some((EXEMPT_TABLES.to_owned(), serde_json::to_string(tables).ok().filter(|_| is_upgrade)?))
}

/// Whether the new release has given nobody a good answer, by what the balancers count at this moment.
pub fn is_unused(rollout: &Rollout, counts: &Counts) -> bool {
    !rollout.automatic.recovers
        || !super::automatic::has_let_users_in(rollout)
        || (rollout.has_served() && responses::good_answers(rollout, Some(counts)) == Some(0))
}

pub(crate) fn tables(rollout: &Rollout, database: &DatabaseName) -> BTreeSet<String> {
    rollout.plan.policy.exempt_tables.get(database).into_iter().flatten().cloned().collect()
}

/// Whether the rollback is automatic, and all members are drained without having given a good answer.
pub(super) fn applies(rollout: &Rollout) -> bool {
    rollout.automatic.cause.is_some() && responses::good_answers(rollout, None) == Some(0)
}

/// Whether an automatic rollback, with all members drained and stopped, has found writes to exempt tables alone.
pub(super) fn covers_loss(rollout: &Rollout) -> bool {
    let is_none =
        |value: StepValue, database| rollout.outputs.get(&value.of(database)).is_some_and(|rows| rows == "0");
    let mut databases = rollout.plan.targets.databases.keys().filter(|name| !rollout.carries(name));
    !rollout.plan.policy.exempt_tables.is_empty()
        && applies(rollout)
        && databases.all(|name| is_none(StepValue::Loss, name) || is_none(StepValue::LossNotExempt, name))
}

/// The exempt tables whose rows a restore has discarded.
pub(crate) fn discarded(rollout: &Rollout) -> Vec<&str> {
    let was_written = |name| rollout.outputs.get(&StepValue::Loss.of(name)).is_some_and(|rows| rows != "0");
    let tables = rollout
        .plan
        .policy
        .exempt_tables
        .iter()
        .filter(|(name, _)| covers_loss(rollout) && was_written(name) && !rollout.carries(name));
    tables.flat_map(|(_, tables)| tables.iter().map(String::as_str)).collect()
}
