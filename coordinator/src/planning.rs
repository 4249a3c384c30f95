//! What plans rest on: agents are asked to look at their hosts, and what they saw is put into the planner's words.
//!
//! Decides nothing: the planner does, and it is pure.

use crate::{api::Api, limits, peers::gate::Gate, peers::sight::Sightings};
use futures::future::join_all;
use lockkeeper_core::{
    fault::Report,
    ids::{BalancerName, DatabaseName, Digest, MemberName},
    lint::lint,
    observe::{FactsQuery, ForeignLocks, HostFacts, StagingQuery, first_difference},
    plan::{
        self, Observed, ObservedDatabase, ObservedMember, Plan, PlanInput, PlanReport, Strategy, Timings,
        trial::TrialHistory,
    },
    preflight::{
        self, Looks,
        questions::{databases, may_look, own_query, query},
    },
    profile::{Profile, ProfileCatalog},
    rollout::{
        Rollout, State,
        amend::as_planned,
        earlier, proven,
        state::{Config, GroupIdentity},
    },
    time::{LogTime, Millis},
    version::Version,
    view::Sighting,
};
use lockkeeper_proto::{
    client::group::GroupClient,
    transport::{TransportError, is_silence},
};
use std::collections::BTreeMap;
use tonic::Status;

/// The catalog with the profile that the cluster file in force brought along.
pub fn catalog(config: &Config) -> ProfileCatalog {
    let mut catalog = ProfileCatalog::built_in();
    if !config.profile.is_empty()
        && let Err(report) = catalog.add("profile", &config.profile)
    {
        // It was read when it was put into force; a build that cannot read it any more has no such profile.
        tracing::warn!(faults = %report.text(), "the applied profile cannot be parsed");
    }
    catalog
}

/// Asks every enrolled agent to look, all at once. `to` is the wished version, if one is wished.
pub async fn look(
    api: &Api,
    state: &State,
    config: &Config,
    profile: &Profile,
    to: Option<&Version>,
) -> Looks {
    asked(api, state, |member| Ok(FactsQuery { locks: true, ..query(&config.spec, profile, member, to)? }))
        .await
}

/// The first file in which staged releases differ, for people. None where agents do not tell their files.
pub async fn difference(
    api: &Api,
    state: &State,
    config: &Config,
    profile: &Profile,
    to: &Version,
) -> Option<String> {
    let looks = asked(api, state, |member| {
        let FactsQuery { version, release, own, .. } = query(&config.spec, profile, member, Some(to))?;
        Ok(FactsQuery { version, release, own, files: true, ..FactsQuery::default() })
    })
    .await;
    // Who has the release in use is not compared.
    let staged = |facts: &&HostFacts| !facts.files.is_empty() && facts.version != Some(Ok(to.to_string()));
    let mut trees =
        looks.iter().filter_map(|(member, look)| Some((member, &look.as_ref().ok().filter(staged)?.files)));
    let (one, files) = trees.next()?;
    trees.find_map(|(other, theirs)| {
        let file = first_difference(files, theirs)?;
        Some(format!("the first file that differs between {one} and {other} is {file}"))
    })
}

/// Whether a member gave a sign of life a moment ago.
pub(crate) fn is_heard(sighting: Option<&Sighting>) -> bool {
    sighting.and_then(|sighting| sighting.silent_ms).is_some_and(|silent| silent < limits::LIVES.0)
}

/// Asks one agent alone.
pub async fn ask(
    api: &Api,
    state: &State,
    member: &MemberName,
    query: &FactsQuery,
) -> Result<HostFacts, String> {
    let looks = asked_of(api, state, |other| other == member, |_| Ok(query.clone())).await;
    looks.into_values().next().unwrap_or_else(|| Err(format!("{member} is not in the group")))
}

/// What every host knows of trials.
pub async fn trials(api: &Api, state: &State) -> Looks {
    asked(api, state, |_| Ok(FactsQuery::default())).await
}

/// The log's trials with those that hosts told.
pub fn known_trials(state: &State, looks: &Looks) -> TrialHistory {
    state.trials.clone().with(looks.values().flatten().filter_map(|facts| facts.trials.as_ref()))
}

/// Whether the member of a passed trial no longer has the release that it tried.
pub async fn changed_since_trial(api: &Api, state: &State, plan: &Plan, trials: &TrialHistory) -> bool {
    let Some(trial) = trials.vouching(plan) else { return false };
    let staging = StagingQuery::of(plan, &trial.on, trials).filter(|query| query.tried.is_some());
    let query = FactsQuery { staging: staging.map(Box::new), ..FactsQuery::default() };
    query.staging.is_some()
        && ask(api, state, &trial.on, &query).await.is_ok_and(|facts| facts.changed_since_trial)
}

/// Somebody whom a balancer of the active rollout answers.
pub async fn reaches(api: &Api, state: &State, balancer: &BalancerName) -> Option<MemberName> {
    let spec = state.rollout.as_ref()?.plan.targets.balancers.get(balancer)?;
    let asked = [(balancer.clone(), spec.clone())];
    let may = |member: &MemberName| may_look(&spec.executors, member);
    let query = |_: &MemberName| Ok(FactsQuery { balancers: asked.clone().into(), ..FactsQuery::default() });
    let looks = asked_of(api, state, may, query).await;
    let answers = |facts: &HostFacts| facts.balancers.get(balancer).is_some_and(Result::is_ok);
    looks.into_iter().find(|(_, look)| look.as_ref().is_ok_and(answers)).map(|(member, _)| member)
}

/// Other tools' locks by database: this agent looks, and the others where it may not or could not.
pub async fn foreign_locks(api: &Api, state: &State) -> BTreeMap<DatabaseName, Result<ForeignLocks, String>> {
    let Some(config) = state.config.as_deref() else { return BTreeMap::new() };
    let catalog = catalog(config);
    let Some(profile) = catalog.for_observing(&config.spec.profile) else {
        let why = format!("this build has no profile {}", config.spec.profile);
        return config.spec.databases.keys().map(|name| (name.clone(), Err(why.clone()))).collect();
    };
    let wanted = |member: &MemberName| {
        let spec = &config.spec;
        let asked = if *member == api.me {
            own_query(spec, profile, member)
        } else {
            query(spec, profile, member, None)
        };
        Ok(FactsQuery { databases: asked?.databases, locks: true, ..FactsQuery::default() })
    };
    let mut looks = asked_of(api, state, |member| *member == api.me, wanted).await;
    let told = |looks: &Looks, name: &DatabaseName| {
        preflight::foreign_locks(looks, name).map(|seen| seen.cloned().map_err(str::to_owned))
    };
    if config.spec.databases.keys().any(|name| !matches!(told(&looks, name), Some(Ok(_)))) {
        looks.extend(asked_of(api, state, |member| *member != api.me, wanted).await);
    }
    let nobody = || Err("none of its executors is reachable".to_owned());
    config
        .spec
        .databases
        .keys()
        .map(|name| (name.clone(), told(&looks, name).unwrap_or_else(nobody)))
        .collect()
}

async fn asked(api: &Api, state: &State, query: impl Fn(&MemberName) -> Result<FactsQuery, String>) -> Looks {
    asked_of(api, state, |_| true, query).await
}

pub(crate) async fn asked_of(
    api: &Api,
    state: &State,
    whom: impl Fn(&MemberName) -> bool,
    query: impl Fn(&MemberName) -> Result<FactsQuery, String>,
) -> Looks {
    let (query, logins) = (&query, &Gate::new(limits::LOGINS_AT_ONCE, limits::LOGIN_TURN));
    let nodes: Vec<_> = state.nodes.iter().filter(|(member, _)| whom(member)).collect();
    let asks = nodes.iter().map(|(member, node)| async move {
        let (member, node) = (*member, *node);
        let query = query(member)?;
        let look = observe(api, member, &node.address, &query);
        // Executors are few, and have the most to do.
        let only_logs_in = query.prove.is_some() && !query.enter.is_empty() && query.databases.is_empty();
        if only_logs_in { logins.pass(api.clock.as_ref(), look).await } else { look.await }
    });
    let answers = join_all(asks).await;
    nodes.iter().map(|(member, _)| (*member).clone()).zip(answers).collect()
}

async fn observe(
    api: &Api,
    member: &MemberName,
    address: &str,
    query: &FactsQuery,
) -> Result<HostFacts, String> {
    if *member == api.me {
        return Ok(api.observer.observe(query).await);
    }
    let look = |channel| async { GroupClient::new(channel, limits::MESSAGE_MAX).observe(query).await };
    let begun = api.clock.boot();
    match api.links.ask(member, address, look).await {
        Ok((facts, _)) => Ok(facts),
        Err(status) => {
            let now = api.clock.boot();
            let lives = is_heard(api.sightings.view(now).get(member));
            unanswered(&status, now.since(begun), lives)
        }
    }
}

/// What is known of a host whose agent gave no answer. One that gives signs of life is busy, and not away.
fn unanswered(status: &Status, waited: Millis, lives: bool) -> Result<HostFacts, String> {
    if let Some(error) = TransportError::behind(status) {
        return Err(error.to_string());
    }
    if !is_silence(status) {
        return Err(status.message().to_owned());
    }
    if lives {
        return Ok(HostFacts::all_late(waited));
    }
    Err(format!("no response and no heartbeat for {waited}"))
}

/// What the boot guard of one member's host asks: the version that is about to start, and every database.
pub fn before_start(config: &Config, member: &MemberName) -> Result<FactsQuery, String> {
    let catalog = catalog(config);
    let spec = &config.spec;
    let profile = catalog
        .for_observing(&spec.profile)
        .ok_or_else(|| format!("this build has no profile {}", spec.profile))?;
    if !spec.members.contains_key(member) {
        return Ok(FactsQuery::default());
    }
    let version = profile.version_query(spec, member).map_err(|e| e.to_string())?;
    let databases = databases(spec, profile, |_| true)?;
    Ok(FactsQuery { version: Some(version), databases, ..FactsQuery::default() })
}

#[derive(Debug, Clone, Copy)]
pub struct PlanRequest<'a> {
    pub strategy: Strategy,
    pub to: &'a Version,
    /// The rollout that shall go on by it; its plan is amended.
    pub amends: Option<&'a Rollout>,
    /// Whether to take over what somebody began by hand.
    pub adopt: bool,
    /// What a rehearsal measured.
    pub timings: Option<&'a Timings>,
    pub reboot: bool,
    /// The plan is for a trial, and expects nothing of earlier ones.
    pub for_trial: bool,
}

impl<'a> PlanRequest<'a> {
    pub const fn new(to: &'a Version) -> Self {
        Self {
            strategy: Strategy::Offline,
            to,
            amends: None,
            adopt: false,
            timings: None,
            reboot: false,
            for_trial: false,
        }
    }

    /// The plan by which a rollout that stands still can go on.
    pub fn amending(rollout: &'a Rollout) -> Self {
        let plan = &rollout.plan;
        let adopt = plan.adopt.is_some();
        Self {
            strategy: plan.strategy,
            amends: Some(rollout),
            adopt,
            reboot: plan.is_reboot(),
            ..Self::new(&plan.to)
        }
    }
}

/// A plan from what was observed that the linter has nothing against, or what stands in its way.
pub fn made(
    group: &GroupIdentity,
    config: &Config,
    profile: &Profile,
    observed: &Observed,
    wish: &PlanRequest<'_>,
) -> Result<(Plan, PlanReport), Report> {
    let as_planned = wish.amends.map(|rollout| as_planned(rollout, observed));
    let observed = as_planned.as_ref().unwrap_or(observed);
    let input = PlanInput {
        cluster_id: &group.cluster,
        cluster: &config.spec,
        cluster_version: config.version,
        cluster_digest: &config.digest,
        profile,
        observed,
        strategy: wish.strategy,
        to: wish.to,
        parent: wish.amends.map(|rollout| &rollout.plan.hash),
        adopt: wish.adopt,
        timings: wish.timings,
        reboot: wish.reboot,
    };
    let (plan, report) = plan::plan(&input)?;
    let linted = lint(&plan);
    if linted.errors() > 0 { Err(linted) } else { Ok((plan, report)) }
}

/// What was seen, in the planner's words, and what could not be seen, for people.
pub fn observed(state: &State, looks: &Looks, at: LogTime) -> (Observed, Vec<String>) {
    let excluded = state.excluded.keys().cloned().collect();
    let mut trials = known_trials(state, looks);
    if state.floor() < lockkeeper_core::rollout::automatic::RECOVERY_FEATURE {
        trials.forget_newer();
    }
    if state.floor() < lockkeeper_core::rollout::files::RENAMES_FEATURE {
        trials.forget_newest();
    }
    let (proven, earlier) = (proven(state), earlier(state));
    let schema_must_change = state.floor() < lockkeeper_core::rollout::automatic::UNATTENDED_FEATURE;
    let mut observed =
        Observed { at, excluded, proven, earlier, trials, schema_must_change, ..Observed::default() };
    observed.no_wait_for_timers = state.floor() < lockkeeper_core::rollout::jobs::JOBS_FEATURE;
    let mut notes = Vec::new();
    let mut databases: BTreeMap<DatabaseName, Result<ObservedDatabase, String>> = BTreeMap::new();
    for (member, node) in &state.nodes {
        let mut seen = ObservedMember {
            incarnation: node.incarnation,
            actions: node.actions.clone(),
            ..ObservedMember::default()
        };
        match looks.get(member) {
            Some(Ok(facts)) => {
                seen.reachable = true;
                notes.extend(
                    facts.late.iter().map(|late| format!("{member} is slow and is still checking {late}")),
                );
                seen.version = version(member, facts, &mut notes);
                seen.release = match &facts.release {
                    Some(Ok(tree)) => Some(Digest(tree.clone())),
                    Some(Err(_)) | None => None,
                };
                observed.can_hold.extend(facts.can_hold.iter().cloned());
                for (name, servers) in &facts.balancers {
                    match servers {
                        Ok(servers) => drop(observed.balancers.insert(name.clone(), servers.clone())),
                        Err(why) => {
                            notes.push(format!("{member} could not query the balancer {name}: {why}"))
                        }
                    }
                }
                for (name, found) in &facts.databases {
                    let found =
                        found.clone().map(|f| ObservedDatabase { identity: f.identity, schema: f.schema });
                    // One good look is enough; of bad ones the first is told.
                    match databases.get(name) {
                        Some(Ok(_)) => {}
                        Some(Err(_)) if found.is_err() => {}
                        Some(Err(_)) | None => drop(databases.insert(name.clone(), found)),
                    }
                }
            }
            Some(Err(why)) => notes.push(format!("{member} did not answer: {why}")),
            None => notes.push(format!("{member} was not asked")),
        }
        observed.members.insert(member.clone(), seen);
    }
    for (name, found) in databases {
        match found {
            Ok(found) => drop(observed.databases.insert(name, found)),
            Err(why) => notes.push(format!("{name} could not be checked: {why}")),
        }
    }
    (observed, notes)
}

fn version(member: &MemberName, facts: &HostFacts, notes: &mut Vec<String>) -> Option<Version> {
    match facts.version.as_ref()? {
        Ok(text) => match Version::new(text.clone()) {
            Ok(version) => Some(version),
            Err(error) => {
                notes.push(format!("{member}: {error}"));
                None
            }
        },
        Err(why) => {
            notes.push(format!("{member}: its version could not be read: {why}"));
            None
        }
    }
}

/// How what is observed now differs from what the plan is bound to, if it does. What was not observed lately is not
/// a difference: the steps' own checks look at it again. A member that was left out since matters no more.
pub fn bound_difference(rollout: &Rollout, sightings: &Sightings) -> Option<String> {
    let mut members = rollout.plan.bound.members.iter().filter(|(member, _)| !rollout.excluded.has(member));
    members.find_map(|(member, bound)| {
        let facts: HostFacts = serde_json::from_slice(sightings.of(member)?.facts_json.as_bytes()).ok()?;
        let found = facts.version?.ok()?;
        (found != bound.version.as_str())
            .then(|| format!("{member} has version {found}, not {}", bound.version))
    })
}
