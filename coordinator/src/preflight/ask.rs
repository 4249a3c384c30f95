//! Puts the questions of the preflight checks to the agents.

use super::Preflight;
use crate::{
    api::Api,
    limits,
    planning::{asked_of, catalog, foreign_locks, is_heard},
};
use lockkeeper_core::{
    cluster::ClusterSpec,
    ids::{DatabaseName, MemberName},
    observe::{APPLICATION, FactsQuery, HostFacts, StagingQuery},
    preflight::{
        self, Addresses, Looks, Needs,
        questions::{application, balancers_of, is_executor, own_query, query, trying},
    },
    profile::Profile,
    rollout::State,
    version::Version,
    view::Sighting,
};
use std::collections::{BTreeMap, BTreeSet};

/// What the next upgrade needs, from the version that all members told last.
pub(super) fn next_needs(api: &Api, state: &State, spec: &ClusterSpec, profile: &Profile) -> Needs {
    let heard = api
        .sightings
        .view(api.clock.boot())
        .into_iter()
        .filter(|(member, _)| !state.excluded.contains_key(member));
    let versions: BTreeSet<_> =
        heard.filter_map(|(_, heard)| Version::new(heard.app_version?).ok()).collect();
    Needs::of_next(profile, spec, versions.first().filter(|_| versions.len() == 1))
}

impl Preflight<'_> {
    /// Has every agent try by harmless real acts what it would have to do. Beside a rollout that may act they only read.
    pub(super) async fn ask(&self) -> Looks {
        let (api, state, spec, profile) = (self.api, self.state, &self.config.spec, self.profile);
        api.sightings.refresh().await;
        let heard = api.sightings.view(api.clock.boot());
        let restores = restorers(api, state, spec, &heard);
        let tries = |member: &MemberName| {
            (state.rollout.is_none() || self.plan.is_some()) && !state.excluded.contains_key(member)
        };
        let question = |member: &MemberName| {
            let read = FactsQuery {
                balancers: balancers_of(spec, member),
                locks: true,
                ..query(spec, profile, member, self.plan.map(|plan| &plan.to))?
            };
            if !tries(member) {
                return Ok(read);
            }
            let installed = heard.get(member).and_then(|heard| heard.app_version.as_deref());
            let mut asked = trying(spec, profile, &self.needs, (member, installed), read)?;
            asked.staging =
                self.plan.and_then(|plan| StagingQuery::of(plan, member, &state.trials)).map(|query| {
                    // A rollout that has waited has compared its release with the trial's. The site may have edited files since.
                    let tried = query.tried.clone().filter(|_| state.rollout.is_none());
                    Box::new(StagingQuery { tried, ..query })
                });
            let tried =
                self.plan.and_then(|plan| state.trials.vouching(plan)).filter(|_| asked.staging.is_some());
            asked.shared.extend(tried.into_iter().flat_map(preflight::too_large).cloned());
            // The health URL of an excluded member may be gone with its host.
            for balancer in asked.prove.iter_mut().flat_map(BTreeMap::values_mut) {
                if balancer.kind.is_set_by_members() {
                    balancer.servers.retain(|member, _| !state.excluded.contains_key(member));
                }
            }
            let of_others = restores.iter().filter(|(_, by)| *by != member).map(|(name, _)| name);
            asked.elsewhere.extend(of_others.chain(&self.spared).cloned());
            Ok(asked)
        };
        let mut looks = asked_of(api, state, |_| true, question).await;
        let changed = changed(&looks, &heard);
        let anew = |member: &MemberName| {
            let application = application(spec, profile, member, changed.get(member).map(String::as_str))?;
            let mut requires = self.needs.on_host(member);
            requires.retain(|need| need.subject == APPLICATION);
            Ok(FactsQuery { prove: Some(BTreeMap::new()), application, requires, ..FactsQuery::default() })
        };
        for (member, look) in
            asked_of(api, state, |member| tries(member) && changed.contains_key(member), anew).await
        {
            if let (Ok(now), Some(Ok(before))) = (look, looks.get_mut(&member)) {
                before.proofs.retain(|proof| proof.subject != APPLICATION);
                before.proofs.extend(now.proofs);
            }
        }
        lasting_clients(api, state, spec, &mut looks).await;
        looks
    }
}

/// Finds out whose the sessions are, and forgets those that are gone a moment later: a tool that asks now and then stops no rollout.
async fn lasting_clients(api: &Api, state: &State, spec: &ClusterSpec, looks: &mut Looks) {
    ask_addresses(api, state, spec, looks).await;
    if preflight::clients(state, spec, looks).is_empty() {
        return;
    }
    api.clock.sleep(limits::UNKNOWN_CLIENT_STAYS).await;
    let again = foreign_locks(api, state).await;
    for (name, seen) in looks.values_mut().flatten().flat_map(|facts| &mut facts.locks) {
        if let (Ok(seen), Some(Ok(again))) = (seen, again.get(name)) {
            seen.writers.retain(|writer| again.writers.contains(writer));
        }
    }
}

/// Adds to `looks` which of the sessions' addresses each host has. Nobody is asked where the cluster file explains all of them.
async fn ask_addresses(api: &Api, state: &State, spec: &ClusterSpec, looks: &mut Looks) {
    let known = Addresses::of(state, spec, looks);
    let locks = looks.values().flatten().flat_map(|facts| facts.locks.values().flatten());
    let foreign = locks.flat_map(|locks| &locks.writers).filter(|writer| known.is_foreign(writer));
    let query = FactsQuery {
        addresses: foreign.map(|writer| writer.address.clone()).collect(),
        ..FactsQuery::default()
    };
    if query.addresses.is_empty() {
        return;
    }
    // Who has not answered a moment ago is not waited for again.
    let answers = |member: &MemberName| looks.get(member).is_some_and(Result::is_ok);
    for (member, told) in asked_of(api, state, answers, |_| Ok(query.clone())).await {
        if let (Ok(told), Some(Ok(facts))) = (told, looks.get_mut(&member)) {
            facts.addresses = told.addresses;
        }
    }
}

/// Members that have another version than they told last, as after an upgrade by hand a moment ago: they were asked to serve as the
/// old one.
fn changed(looks: &Looks, heard: &BTreeMap<MemberName, Sighting>) -> BTreeMap<MemberName, String> {
    let told = |member: &MemberName| heard.get(member).and_then(|heard| heard.app_version.as_ref());
    let version = |look: &Result<HostFacts, String>| look.as_ref().ok()?.version.clone()?.ok();
    let now = looks.iter().filter_map(|(member, look)| Some((member.clone(), version(look)?)));
    now.filter(|(member, version)| told(member) != Some(version)).collect()
}

/// Who tries by a restore whether a database would come back: one agent for each, this one if it may. Where nobody is known to
/// live, every agent tries, and the server lets one of them.
fn restorers(
    api: &Api,
    state: &State,
    spec: &ClusterSpec,
    heard: &BTreeMap<MemberName, Sighting>,
) -> BTreeMap<DatabaseName, MemberName> {
    let chosen = spec.databases.iter().filter_map(|(name, database)| {
        let may = |member: &MemberName| {
            is_executor(spec, &database.executors, member) && !state.excluded.contains_key(member)
        };
        let other = || state.nodes.keys().find(|member| may(member) && is_heard(heard.get(*member)));
        let by = if may(&api.me) { Some(&api.me) } else { other() };
        Some((name.clone(), by?.clone()))
    });
    chosen.collect()
}

/// Asks every enrolled agent for all that a diagnosis wants; without a cluster file for its machine alone.
pub async fn examine(api: &Api, state: &State) -> Looks {
    let config = state.config.as_deref();
    let catalog = config.map(catalog);
    let profile = config
        .zip(catalog.as_ref())
        .and_then(|(config, catalog)| catalog.for_observing(&config.spec.profile));
    let needs = config
        .zip(profile)
        .filter(|_| state.rollout.is_none())
        .map(|(config, profile)| next_needs(api, state, &config.spec, profile));
    let mut looks = asked_of(
        api,
        state,
        |_| true,
        |member| {
            let mut asked = FactsQuery::default();
            if let Some((config, profile)) = config.zip(profile) {
                asked = if *member == api.me {
                    own_query(&config.spec, profile, member)?
                } else {
                    FactsQuery {
                        balancers: balancers_of(&config.spec, member),
                        ..query(&config.spec, profile, member, None)?
                    }
                };
            }
            let requires = needs
                .iter()
                .filter(|_| !state.excluded.contains_key(member))
                .flat_map(|needs| needs.on_host(member))
                .collect();
            let drift = preflight::drift::query(state, profile, member);
            Ok(FactsQuery { locks: true, machine: true, requires, drift, ..asked })
        },
    )
    .await;
    if let Some(config) = config {
        lasting_clients(api, state, &config.spec, &mut looks).await;
    }
    looks
}

#[cfg(test)]
mod tests;
