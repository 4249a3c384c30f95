//! What this host looks like, kept fresh: looked at on a timer, after own steps, and when somebody asks.
//!
//! Knows when to look. What is looked at follows from the cluster file and profile in force; how, is the host's.

use crate::{
    clock::Clock,
    host::{FactsQuery, Host, HostFacts},
};
use async_trait::async_trait;
use lockkeeper_core::{
    cluster::BalancerSpec,
    ids::{BalancerName, Digest, MemberName},
    observe::Usage,
    plan::{SharedTarget, Step, Target},
    preflight::drift,
    profile::{Profile, ProfileCatalog},
    rollout::{State, StepPhase, after_completion, health, responses, usage},
    time::{BootTime, LogTime, Millis},
};
use lockkeeper_proto::port::{Group, HostReport, Observer, View};
use std::{collections::BTreeMap, sync::Arc};
use tokio::sync::watch;

/// How often the host is looked at when nothing happens. A look is a file, a link or a short command.
const LOOK_EVERY: Millis = Millis::from_secs(10);

/// How often a balancer is looked at while this agent keeps members out of it: users who meet an unproven member should
/// not be many. One short question a server.
const WATCH_EVERY: Millis = Millis::from_secs(2);

/// How often the health of a member is checked while it settles in service.
const SETTLE_EVERY: Millis = Millis(500);

/// One look, whatever hangs: above what a host takes for itself, and below the 45 s the asking side waits.
const LOOK_DEADLINE: Millis = Millis::from_secs(40);

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TimedObservation {
    pub facts: HostFacts,
    /// When, on this machine's boot clock; for ages.
    pub at: BootTime,
    /// When, on the wall clock (unix ms); for people.
    pub as_of_ms: u64,
}

impl TimedObservation {
    pub fn json(&self) -> String {
        // Plain data with text keys always serialises; an empty text counts as "not looked yet".
        serde_json::to_string(&self.facts).unwrap_or_default()
    }

    /// The digest of [`TimedObservation::json`], so that unchanged facts need not travel.
    pub fn digest(&self) -> Digest {
        Digest::of(self.json().as_bytes())
    }
}

/// Hands what the agent sees to its coordinator, until the agent has ended.
pub async fn forward_sights(
    mut sights: watch::Receiver<Option<TimedObservation>>,
    reports: watch::Sender<HostReport>,
) {
    loop {
        let sight = sights.borrow_and_update().clone();
        if let Some(sight) = sight {
            let (facts_json, digest) = (sight.json(), sight.digest().0);
            reports.send_replace(HostReport { facts_json, digest, at: sight.at });
        }
        if sights.changed().await.is_err() {
            return;
        }
    }
}

/// Looks at this host for whoever asks.
pub struct HostObserver {
    pub host: Arc<dyn Host>,
    pub clock: Arc<dyn Clock>,
}

#[async_trait]
impl Observer for HostObserver {
    async fn observe(&self, query: &FactsQuery) -> HostFacts {
        tokio::select! {
            facts = self.host.facts(query) => facts,
            // Hangs as a whole: one that is merely slow tells by itself what it has seen.
            () = self.clock.sleep(LOOK_DEADLINE) => HostFacts::all_late(LOOK_DEADLINE),
        }
    }
}

/// Keeps `sights` fresh until the group or everybody who listens is gone.
pub async fn keep(
    me: MemberName,
    group: Arc<dyn Group>,
    observer: HostObserver,
    sights: watch::Sender<Option<TimedObservation>>,
) {
    let mut follow = group.follow();
    // What to look at follows from the cluster file alone; reading profiles anew at each look would cost more than
    // the look.
    let mut asked = (0, FactsQuery::default(), None);
    let mut monitor = crate::health::Monitor::default();
    let started = crate::boot::Started::now(&*observer.clock);
    let clock = observer.clock.clone();
    // The last whole look: on what occasion, when, and what was seen.
    let mut whole: Option<((u64, usize), BootTime, HostFacts)> = None;
    let mut used = Usage::default();
    loop {
        let view = follow.borrow_and_update().clone();
        let version = config_version(&view.state);
        if asked.0 != version {
            let profile = profile(&view.state, &me);
            asked = (version, query(&view.state, profile.as_ref(), &me), profile);
        }
        if asked.1.drift.as_ref().is_none_or(|asked| asked.epoch != drift::epoch(&view.state)) {
            asked.1.drift = drift::query(&view.state, asked.2.as_ref(), &me);
        }
        let (seen, watched) = (occasion(&view, &me), watched(&view.state, &me));
        let fresh = whole.take().filter(|(on, at, _)| *on == seen && clock.boot().since(*at) < LOOK_EVERY);
        let (at, mut facts) = match fresh {
            Some((_, at, facts)) => (at, facts),
            None => (clock.boot(), observer.observe(&asked.1).await),
        };
        let round = health::round(&view.state, &me);
        facts.health = monitor.health(&observer, (&view.state, asked.2.as_ref()), &me, &facts).await;
        facts.health.take_if(|health| {
            health.state.is_failure() && started.may_be_booting(&*observer.clock, &view.state, &me)
        });
        // A look may take seconds; what it says was so when it began, or later.
        let began = clock.boot();
        facts.balancers = if watched.is_empty() {
            BTreeMap::new()
        } else {
            observer
                .observe(&FactsQuery { balancers: watched.clone(), ..FactsQuery::default() })
                .await
                .balancers
        };
        let responses = responses::queries(&view.state, &me, LogTime(clock.wall_ms()));
        let often = !watched.is_empty() || (view.state.rollout.is_some() && !responses.is_empty());
        facts.responses = if responses.is_empty() {
            BTreeMap::new()
        } else {
            observer.observe(&FactsQuery { responses, ..FactsQuery::default() }).await.responses
        };
        let open = used.settle(usage::query(&view.state, &me, LogTime(clock.wall_ms())));
        let (is_due, often) =
            (usage::is_due(&view.state), often || (view.state.rollout.is_some() && !open.is_empty()));
        if !open.is_empty() {
            used.add(observer.observe(&FactsQuery { usage: open, ..FactsQuery::default() }).await.usage);
        }
        facts.usage = used.clone();
        whole = Some((seen, at, facts.clone()));
        // The leader decides by these counts whether a completed upgrade goes back.
        let often = often
            || (facts.responses.values().any(|counted| counted.errors > 0)
                && after_completion::subject(&view.state, LogTime(clock.wall_ms())).is_some());
        facts.drift = facts.drift.map(|drift| drift.aged(began.since(at)));
        let pause = match () {
            () if monitor.is_settling() => SETTLE_EVERY,
            () if often => WATCH_EVERY,
            () => LOOK_EVERY,
        };
        sights.send_replace(Some(TimedObservation { facts, at: began, as_of_ms: clock.wall_ms() }));
        let is_news = |now: &View| {
            occasion(now, &me) != seen
                || health::round(&now.state, &me) != round
                || usage::is_due(&now.state) != is_due
        };
        tokio::select! {
            () = clock.sleep(pause) => {}
            changed = follow.wait_for(|now| is_news(now)) => if changed.is_err() { return },
            () = sights.closed() => return,
        }
    }
}

/// Counts the cluster files from 1; 0 without one.
fn config_version(state: &State) -> u64 {
    state.config.as_ref().map_or(0, |config| config.version)
}

/// The profile in force, if this agent has an application.
fn profile(state: &State, me: &MemberName) -> Option<Profile> {
    let config = state.config.as_ref().filter(|config| config.spec.members.contains_key(me))?;
    let mut catalog = ProfileCatalog::built_in();
    if !config.profile.is_empty()
        && let Err(report) = catalog.add("profile", &config.profile)
    {
        tracing::warn!(faults = report.errors(), "this build cannot read the current profile");
    }
    catalog.for_observing(&config.spec.profile).cloned()
}

/// What an agent looks at by itself: its application's version. Databases are looked at when somebody plans.
fn query(state: &State, profile: Option<&Profile>, me: &MemberName) -> FactsQuery {
    let version =
        profile.zip(state.config.as_ref()).map(|(profile, config)| profile.version_query(&config.spec, me));
    match version {
        Some(Ok(version)) => FactsQuery { version: Some(version), ..FactsQuery::default() },
        Some(Err(error)) => {
            tracing::warn!(%error, "the application's version cannot be queried");
            FactsQuery::default()
        }
        None => FactsQuery::default(),
    }
}

/// The balancers that this agent works and out of which a member is kept: a reload, or a person, may let it in.
fn watched(state: &State, me: &MemberName) -> BTreeMap<BalancerName, BalancerSpec> {
    let Some(rollout) = &state.rollout else { return BTreeMap::new() };
    let keeps_out = |step: &Step, name: &BalancerName| {
        matches!(&step.target, Target::Balancer(balancer, _) if balancer == name)
            && step
                .makes_change
                .as_ref()
                .and_then(|key| rollout.temporary_changes.get(key))
                .is_some_and(|change| change.state.is_open())
    };
    let balancers = rollout.plan.targets.balancers.iter().filter(|(name, _)| {
        rollout.executors.get(&SharedTarget::Balancer((*name).clone())) == Some(me)
            && rollout.plan.every_step().any(|step| keeps_out(step, name))
    });
    balancers.map(|(name, spec)| (name.clone(), spec.clone())).collect()
}

/// What makes a fresh look worth while: another cluster file, or own steps that are done.
fn occasion(view: &View, me: &MemberName) -> (u64, usize) {
    let done = |phase: &StepPhase| matches!(phase, StepPhase::Done { member, .. } if member == me);
    let rollout = view.state.rollout.as_ref();
    (
        config_version(&view.state),
        rollout.map_or(0, |r| r.steps.values().filter(|record| done(&record.phase)).count()),
    )
}
