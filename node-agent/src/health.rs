//! When this member's application is checked: at once in each round of a rollout, and else on a timer.

use crate::facts::HostObserver;
use lockkeeper_core::{
    ids::{Attempt, MemberName, StepId},
    observe::{ExitWatch, FactsQuery, Health, HostFacts},
    profile::Profile,
    rollout::{State, health},
    time::{BootTime, LogTime, Millis},
    version::Version,
};
use lockkeeper_proto::port::Observer as _;

/// During a rollout, and while its result is watched.
const OFTEN: Millis = Millis::from_secs(10);
/// At other times: a check may start a program of the site's.
const SELDOM: Millis = Millis::from_secs(30);

/// The last result, with when its check began and under which version of the cluster file.
#[derive(Default)]
pub(crate) struct Monitor {
    last: Option<(BootTime, u64, Health)>,
    settling: Settling,
    /// The present round, and when it began on the wall clock.
    round: (String, u64),
}

/// Of a member that was admitted at its first passed check.
#[derive(Default)]
struct Settling {
    /// That check, and since when the member has been watched.
    since: Option<((StepId, Attempt), BootTime)>,
    goes_on: bool,
}

impl Monitor {
    /// Whether the next check is due at once.
    pub(crate) const fn is_settling(&self) -> bool {
        self.settling.goes_on
    }

    /// The health of `me`, checked again if that is due; none while it is not expected to serve, or passes but has not
    /// settled yet.
    pub(crate) async fn health(
        &mut self,
        observer: &HostObserver,
        (state, profile): (&State, Option<&Profile>),
        me: &MemberName,
        facts: &HostFacts,
    ) -> Option<Health> {
        let (last, clock) = (self.last.take(), &observer.clock);
        let was_settling = std::mem::take(&mut self.settling.goes_on);
        let (round, config) = (health::round(state, me)?, state.config.as_ref()?);
        if !config.spec.members.contains_key(me) {
            return None;
        }
        let watched = state.rollout.is_some() || health::watched(state, LogTime(clock.wall_ms())).is_some();
        if self.round.0 != round {
            self.round = (round.clone(), clock.wall_ms());
        }
        let exits = match state.rollout {
            Some(_) => Some(ExitWatch::Rollout { progress: self.round.1 }),
            None => watched.then_some(ExitWatch::Afterwards),
        };
        let recent = last.filter(|(at, version, health)| {
            let every = if watched || health.state.is_failure() { OFTEN } else { SELDOM };
            !was_settling
                && health.round == round
                && *version == config.version
                && clock.boot().since(*at) < every
        });
        let (at, health) = match recent {
            Some((at, _, health)) => (at, health),
            None => {
                let installed = facts.version.clone().and_then(|version| Version::new(version.ok()?).ok());
                let health =
                    profile.and_then(|profile| health::query(state, profile, me, installed.as_ref()));
                let at = clock.boot();
                let seen = match health {
                    Some(_) => {
                        observer.observe(&FactsQuery { health, exits, ..FactsQuery::default() }).await.health
                    }
                    None => None,
                };
                (at, Health { round, ..seen.unwrap_or_default() })
            }
        };
        self.last = Some((at, config.version, health.clone()));
        if let Some((check, settle)) = health::settling(state, me).filter(|_| !health.state.is_failure()) {
            let since =
                self.settling.since.filter(|(known, _)| *known == check).map_or(at, |(_, since)| since);
            self.settling = Settling { since: Some((check, since)), goes_on: at.since(since) < settle };
            if self.settling.goes_on {
                return None;
            }
        }
        Some(health.aged(clock.boot().since(at)))
    }
}
