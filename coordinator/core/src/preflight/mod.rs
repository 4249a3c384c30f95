//! Preflight: what the steps need ([`Needs`]), what agents are asked for that ([`questions`]), what their answers mean
//! ([`findings`]), and whether a plan may start ([`gate`]). `check`, `trial`, `apply` and `doctor` all use it.

mod accounts;
mod acts;
mod addresses;
mod agents;
mod balancers;
pub mod code;
mod databases;
pub mod doctor;
pub mod drift;
mod failover;
mod finding;
pub mod gate;
mod health;
mod machines;
mod needs;
pub mod neighbours;
mod old_code;
pub mod questions;
pub mod rollback;
mod shared;
pub mod trial;

pub use crate::observe::Looks;
pub use addresses::Addresses;
pub use agents::WARN_BELOW;
pub use databases::{clients, foreign_locks};
pub use finding::{Finding, FindingVerdict, count, summary, text};
pub use health::release_unknown;
pub use needs::Needs;
pub use old_code::old_code;
pub use shared::too_large;

use crate::{
    cluster::ClusterSpec, ids::MemberName, observe::APPLICATION, rollout::State, time::LogTime,
    view::Sighting,
};
use std::collections::BTreeMap;

/// All that bears on a rollout.
pub fn findings(state: &State, spec: &ClusterSpec, looks: &Looks, now: LogTime) -> Vec<Finding> {
    let mut all: Vec<Finding> =
        spec.agents().filter_map(|(name, _)| agents::agent(state, spec, looks, name)).collect();
    all.extend(
        spec.databases.iter().flat_map(|(name, database)| databases::findings(spec, name, database, looks)),
    );
    all.extend(clients(state, spec, looks));
    all.extend(acts::findings(looks));
    all.extend(shared::findings(looks, &state.trials));
    all.extend(agents::certificates(state, now));
    all.extend(agents::late(looks));
    all.extend(state.rollout.as_ref().map(|rollout| {
        let text = format!("rollout {} is {}", rollout.id, rollout.status().word());
        Finding::new(
            "rollout",
            FindingVerdict::Blocked,
            code::ROLLOUT_ACTIVE,
            text,
            "lockkeeper status --why",
        )
    }));
    all
}

/// What `check` shows without changing its exit code: it stands in no rollout's way, and scripts go on from a clean `check`.
pub fn remarks(
    state: &State,
    spec: &ClusterSpec,
    looks: &Looks,
    sightings: &BTreeMap<MemberName, Sighting>,
) -> Vec<Finding> {
    let unknown = release_unknown(sightings, None).map(|fault| {
        Finding::new(APPLICATION, FindingVerdict::Warning, fault.code.to_string(), fault.message, fault.help)
    });
    let mut all: Vec<Finding> = machines::uncut(looks, state).into_iter().chain(unknown).collect();
    all.extend(balancers::out(state, spec, looks));
    all.extend(spec.databases.keys().filter(|_| spec.trial.disk_space.is_none()).filter_map(|name| {
        let told =
            looks.values().flatten().filter_map(|facts| facts.unseen_disks.get(name).map(Option::as_ref));
        // One agent that sees the disks has checked them.
        let text = *told.collect::<Option<Vec<_>>>()?.first()?;
        let remedy = "check the space there, and state it with --disk-space, or as trial.disk_space in the cluster file";
        Some(Finding::new(name.as_str(), FindingVerdict::Warning, code::SPACE_UNKNOWN, text, remedy))
    }));
    all.extend(looks.iter().filter_map(|(name, look)| Some((name, look.as_ref().ok()?))).flat_map(
        |(name, facts)| {
            let remedy = "add what belongs to the application to the cluster file";
            facts.unexplained.iter().map(move |text| {
                Finding::new(name.as_str(), FindingVerdict::Warning, code::UNEXPLAINED, text, remedy)
            })
        },
    ));
    all.extend(accounts::findings(looks));
    let reverted = failover::reverted(state, spec, looks).into_iter();
    all.extend(reverted.map(|finding| Finding { verdict: FindingVerdict::Warning, ..finding }));
    all
}

#[cfg(test)]
mod tests;
