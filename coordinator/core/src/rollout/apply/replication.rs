//! Keeps the [`History`] of each database: facts from steps, observations from agents, exclusions from people.

use super::{At, active, active_is, exclude::decision, failover, upgrade_step};
use crate::{
    ids::{DatabaseName, RolloutId, Token},
    observe::Replication,
    plan::{ActionKind, Step, StepValue},
    rollout::{
        Cause, EventKind, Rejection, Rollout, State,
        replication::{Fact, FactKind, History, STANDBYS_MAX},
    },
};
use std::collections::BTreeSet;

/// Moves the observation that a step has made after its effect from the outputs into the history.
pub(super) fn record(rollout: &mut Rollout, at: &At<'_>, step: &Step, token: Token) {
    let Some(database) = step.action.on_database().map(|action| &action.database) else { return };
    let text = rollout.outputs.remove(&StepValue::Replication.of(database)).unwrap_or_default();
    let Ok(seen) = serde_json::from_slice::<Replication>(text.as_bytes()) else { return };
    let migrated =
        step.grant.is_some() && upgrade_step(rollout, database).is_some_and(|step| rollout.is_tried(step.id));
    let kind = match step.action.kind() {
        ActionKind::LockOut => Some(FactKind::Lockout),
        ActionKind::ProveBackup => Some(FactKind::Backup),
        ActionKind::CloseGrant if migrated => Some(FactKind::Migration),
        ActionKind::RestoreDatabase => Some(FactKind::Restore),
        ActionKind::Unlock => Some(FactKind::Unlock),
        _ => None,
    };
    let fact =
        Fact { step: step.id, token, timeline: seen.timeline, position: seen.position, replicated: false };
    let history = rollout.databases.entry(database.clone()).or_default();
    // Hosts verify steps only on the known timeline. Should one not, the change of primary is still to be
    // reported.
    if history.timeline().is_none_or(|known| known == seen.timeline) {
        history.observe(seen, at.time);
    }
    history.facts.extend(kind.map(|kind| (kind, fact)));
    history.exposed &= !matches!(kind, Some(FactKind::Backup | FactKind::Restore));
    history.mark_replicated();
    exclude_other_names(rollout, at);
}

pub(super) fn observed(
    state: &mut State,
    at: &At<'_>,
    (rollout, database): (RolloutId, &DatabaseName),
    revision: u64,
    seen: &Replication,
) -> Result<(), Rejection> {
    if seen.standbys.len() > STANDBYS_MAX {
        return Err(Rejection::Limit(Cause::Standbys { max: STANDBYS_MAX }));
    }
    let rollout = active_is(state, rollout)?;
    let is_current =
        |history: &&mut History| history.revision == revision && history.timeline() <= Some(seen.timeline);
    let Some(history) = rollout.databases.get_mut(database).filter(is_current) else { return Ok(()) };
    let changed = history.timeline().is_some_and(|known| known != seen.timeline);
    let missing = history.lost_access_change().map(|(kind, _)| kind);
    history.observe(seen.clone(), at.time);
    if changed {
        failover::primary_changed(rollout, at, database, seen);
    } else if let Some(kind) = missing.filter(|_| history.lost_access_change().is_none()) {
        let (database, primary) = (database.clone(), seen.primary.clone());
        rollout.note(at, None, EventKind::Reapplied { fact: kind, database, primary });
    }
    exclude_other_names(rollout, at);
    Ok(())
}

/// A failover manager may create the slot of a dead server only after that was excluded.
fn exclude_other_names(rollout: &mut Rollout, at: &At<'_>) {
    let plan = rollout.plan.clone();
    for (name, spec) in plan.targets.databases.iter().filter(|_| at.unattended) {
        let Some(history) = rollout.databases.get_mut(name) else { continue };
        let listed = if history.instances.is_empty() { &spec.instances } else { &history.instances }.clone();
        for alias in history.exclude_other_names(&listed) {
            rollout.note(at, None, EventKind::AliasExcluded { alias, database: name.clone() });
        }
    }
}

/// The server is excluded from every database that it holds.
pub(super) fn exclude(state: &mut State, at: &At<'_>, instance: &str, reason: &str) -> Result<(), Rejection> {
    let exclusion = decision(at, reason)?;
    let rollout = active(state)?;
    let (plan, mut known) = (rollout.plan.clone(), BTreeSet::new());
    for (name, spec) in &plan.targets.databases {
        let mut history = rollout.databases.get(name).cloned().unwrap_or_default();
        let listed = if history.instances.is_empty() { &spec.instances } else { &history.instances };
        // The only address is the way to the primary.
        let mut names: BTreeSet<String> = listed.iter().filter(|_| listed.len() > 1).cloned().collect();
        names.extend(history.standbys().flat_map(|standby| standby.names().cloned()));
        if names.contains(instance) {
            let same = history.standbys().filter(|standby| standby.is_called(instance));
            let aliases: Vec<String> = same.flat_map(|standby| standby.names().cloned()).collect();
            for alias in aliases.into_iter().chain([instance.to_owned()]) {
                history.excluded.entry(alias).or_insert_with(|| exclusion.clone());
            }
            history.mark_replicated();
            rollout.databases.insert(name.clone(), history);
        }
        known.extend(names);
    }
    if !known.contains(instance) {
        let known = if known.is_empty() { "none".to_owned() } else { Vec::from_iter(known).join(", ") };
        return Err(Rejection::UnknownInstance { known });
    }
    let (instance, reason) = (instance.to_owned(), reason.to_owned());
    rollout.note(at, None, EventKind::InstanceExcluded { instance, by: exclusion.by, reason });
    exclude_other_names(rollout, at);
    Ok(())
}

/// A rollback after the end may come days later: servers may have been repaired, replaced or added.
pub(super) fn reopen(state: &State, rollout: &mut Rollout) {
    for (name, spec) in state.config.iter().flat_map(|config| &config.spec.databases) {
        let history = rollout.databases.entry(name.clone()).or_default();
        history.instances.clone_from(&spec.instances);
        history.excluded.clear();
        history.revision += 1;
        if let Some(seen) = &mut history.seen {
            seen.standbys.clear();
        }
    }
}
