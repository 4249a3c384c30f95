//! Changes to a site between upgrades: what each agent watches, and what `status`, `doctor` and the metrics report.

use super::{
    Looks, code,
    questions::{databases, is_executor},
};
use crate::{
    guard::drift::refused,
    ids::MemberName,
    observe::{DatabaseFacts, Drift, DriftQuery, HostFacts, SiteChange},
    plan::service_of,
    profile::Profile,
    rollout::State,
    time::Millis,
    version::Version,
    view::Sighting,
};
use std::collections::{BTreeMap, BTreeSet};

const BETWEEN_ROLLOUTS: Millis = Millis::from_secs(60);
const DURING_A_ROLLOUT: Millis = Millis::from_secs(5);

/// What was observed under another one may have been changed since by Lockkeeper itself.
pub fn epoch(state: &State) -> String {
    let file = state.config.as_ref().map_or(0, |config| config.version);
    let ended =
        state.history.back().and_then(|last| last.events.iter().last()).map_or(0, |event| event.index.0);
    format!("{file}/{ended}/{}", state.rollout.as_ref().map_or(0, |rollout| rollout.id.0))
}

/// What the agent of `me` watches. A rollout changes schemas and units itself, so then only balancers are left.
pub fn query(state: &State, profile: Option<&Profile>, me: &MemberName) -> Option<Box<DriftQuery>> {
    let spec = &state.config.as_ref()?.spec;
    let mut query = DriftQuery { epoch: epoch(state), every: DURING_A_ROLLOUT, ..DriftQuery::default() };
    query.balancers.clone_from(&spec.balancers);
    query.balancers.retain(|_, balancer| is_executor(spec, &balancer.executors, me));
    if state.rollout.is_none() {
        query.every = BETWEEN_ROLLOUTS;
        if let Some(profile) = profile {
            // The names of units do not depend on the version.
            let service = Version::new("0").ok().filter(|_| spec.members.contains_key(me));
            query.service = service.and_then(|any| Some(service_of(profile, spec, me, &any).ok()?.service));
            if !profile.needs_container_guard(spec) {
                query
                    .service
                    .take_if(|service| matches!(service, crate::plan::action::ServiceSpec::Compose { .. }));
            }
            query.databases = databases(spec, profile, |database| is_executor(spec, &database.executors, me))
                .unwrap_or_default();
        }
    }
    Some(Box::new(query))
}

/// From answers that agents have just given.
pub(super) fn found(state: &State, looks: &Looks) -> Vec<SiteChange> {
    let reports = || looks.values().flatten().filter_map(|facts| facts.drift.as_ref());
    let mut named = BTreeSet::new();
    let told = reports()
        .flat_map(|drift| drift.changes.iter().map(|one| SiteChange { age: drift.age, ..one.clone() }));
    // Several agents may work one balancer.
    let mut all: Vec<SiteChange> =
        told.filter(|one| named.insert((one.subject.clone(), one.code.clone()))).collect();
    let age = reports().filter(|drift| !drift.schemas.is_empty()).map(|drift| drift.age).max();
    all.extend(refused(state, looks).into_iter().map(|(member, pair)| SiteChange {
        subject: member.to_string(),
        code: code::START_REFUSED.to_owned(),
        text: format!("the boot guard would refuse its next start: no rollout has recorded {pair}"),
        remedy: "if they work together: lockkeeper guard accept --reason R".to_owned(),
        age: age.unwrap_or_default(),
    }));
    all
}

/// From what agents have reported by themselves. The newest reading of a schema counts.
pub fn reported(state: &State, sightings: &BTreeMap<MemberName, Sighting>) -> Vec<SiteChange> {
    let epoch = epoch(state);
    let current = |seen: &Sighting| seen.drift.clone().filter(|drift| drift.epoch == epoch);
    let mut reports: Vec<Drift> = sightings.values().filter_map(current).collect();
    reports.sort_by_key(|drift| std::cmp::Reverse(drift.age));
    let schemas = reports.into_iter().flat_map(|drift| drift.schemas);
    let mut databases: BTreeMap<_, _> =
        schemas.map(|(name, schema)| (name, Ok(DatabaseFacts { identity: String::new(), schema }))).collect();
    let look = |(member, seen): (&MemberName, &Sighting)| {
        let (version, databases) = (seen.app_version.clone().map(Ok), std::mem::take(&mut databases));
        (member.clone(), Ok(HostFacts { version, databases, drift: current(seen), ..HostFacts::default() }))
    };
    found(state, &sightings.iter().map(look).collect())
}

/// Whether an agent has reported, since the last change by Lockkeeper itself, that a balancer no longer obeys.
pub fn balancer_lost(state: &State, sightings: &BTreeMap<MemberName, Sighting>) -> bool {
    let epoch = epoch(state);
    let reports = sightings.values().filter_map(|seen| seen.drift.as_ref());
    reports.filter(|drift| drift.epoch == epoch).any(|drift| SiteChange::any_balancer_lost(&drift.changes))
}
