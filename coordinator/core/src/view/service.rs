//! Whether a member and the site serve users. The terminal, the console and notices ask here.
//!
//! Evidence that a member is down outweighs evidence that it is up, and a silent agent is no evidence of either.

use super::{MemberView, RolloutView, Sighting, StatusView, picture, rollout_view};
pub use crate::rollout::notices::Users;
use crate::{
    ids::MemberName,
    observe::{Health, SiteChange, Usage},
    plan::ActionKind,
    rollout::{
        Facts, State,
        notices::{self, Errand},
        responses::{self, Analysis, Counts, ErrorRate},
    },
    time::LogTime,
    view::{MemberRole, RolloutState, StepState, StepView},
};
use std::collections::BTreeMap;

/// After this much silence an agent's last report no longer shows that its member serves.
pub const SILENT_MS: u64 = 5_000;

/// What is known of one member besides the rollout's steps.
#[derive(Debug, Clone, Copy)]
pub struct Observation<'a> {
    pub name: &'a str,
    pub excluded: bool,
    /// Milliseconds since its agent was heard of, if that is known.
    pub silence: Option<u64>,
    /// What its agent last reported.
    pub health: Option<&'a Health>,
}

impl<'a> From<&'a MemberView> for Observation<'a> {
    fn from(member: &'a MemberView) -> Self {
        let MemberView { name, excluded, last_seen, health, .. } = member;
        Self { name, excluded: excluded.is_some(), silence: *last_seen, health: health.as_ref() }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Service {
    /// Its stop has begun. It may be down already.
    Stopping,
    Excluded,
    /// Its agent is silent.
    Unknown,
    /// It was drained, but the balancer no longer obeys.
    Uncontrolled,
    /// Its drain or admission has begun, and the rollout has halted without its result.
    Undecided,
    Serving,
    Drained,
    /// It gets requests, and has not been checked since its start.
    Starting,
    Stopped,
    Unhealthy,
}

impl Service {
    /// A drain counts for nothing once the balancer is lost.
    const fn behind_balancer(self, lost: bool) -> Self {
        match self {
            Service::Drained if lost => Service::Uncontrolled,
            other => other,
        }
    }

    /// Whether nothing has shown that it serves, and nothing that it does not.
    const fn may_serve(self) -> bool {
        use Service::{Starting, Stopping, Uncontrolled, Undecided, Unknown};
        matches!(self, Unknown | Uncontrolled | Undecided | Stopping | Starting)
    }

    /// Completes "the member is …".
    pub const fn text(self) -> &'static str {
        match self {
            Service::Stopping => "being stopped",
            Service::Excluded => "excluded",
            Service::Unknown => "in an unknown state (agent unreachable)",
            Service::Uncontrolled => "running, and may get requests (load balancer changed)",
            Service::Undecided => "running, and may or may not be in the load balancer",
            Service::Serving => "in service",
            Service::Drained => "out of the load balancer",
            Service::Starting => "started but not yet healthy",
            Service::Stopped => "stopped",
            Service::Unhealthy => "unhealthy",
        }
    }
}

impl Users {
    pub fn of(members: impl IntoIterator<Item = Service>) -> Self {
        let members = Vec::from_iter(members);
        if members.contains(&Service::Serving) {
            Users::Served
        } else if members.iter().any(|member| member.may_serve()) {
            Users::Unknown
        } else {
            Users::NotServed
        }
    }

    /// Running members do not serve users who get errors.
    fn given(self, responses: Option<&Analysis>) -> Self {
        let are_failing = responses.is_some_and(|found| found.error_rate == ErrorRate::Risen);
        if self == Users::Served && are_failing { Users::Failing } else { self }
    }

    /// Completes "the application …".
    pub const fn text(self) -> &'static str {
        match self {
            Users::Served => "is up",
            Users::Failing => "is FAILING requests",
            Users::NotServed => "is DOWN",
            Users::Unknown => "may be down",
        }
    }
}

/// Whether a member serves during or just after `rollout`.
pub fn member(rollout: &RolloutView, seen: Observation<'_>) -> Service {
    let (balancer, by_steps) = picture::by_steps(rollout, seen.name);
    // A report without a round is from before the rollout, unless that has ended.
    let health = seen.health.filter(|health| rollout.ended.is_some() || !health.round.is_empty());
    match health.map_or(by_steps, |health| health.state.word()) {
        _ if seen.excluded => Service::Excluded,
        "stopped" => Service::Stopped,
        _ if is_stopping(rollout, seen.name) => Service::Stopping,
        _ if is_undecided(rollout, seen.name) => Service::Undecided,
        _ if balancer == "out" => Service::Drained,
        _ if seen.silence.is_some_and(|silence| silence > SILENT_MS) => Service::Unknown,
        _ if seen.health.is_some_and(Health::fails_users) => Service::Unhealthy,
        "started" => Service::Starting,
        _ => Service::Serving,
    }
}

/// Every member of a status with its state.
pub fn members<'a>(view: &'a StatusView, rollout: &RolloutView) -> Vec<(&'a str, Service)> {
    let members = view.members.iter().filter(|one| one.role != MemberRole::Witness);
    let lost = SiteChange::any_balancer_lost(&view.changes);
    members.map(|one| (one.name.as_str(), member(rollout, one.into()).behind_balancer(lost))).collect()
}

/// Whether the site of a status serves.
pub fn users(view: &StatusView, rollout: &RolloutView) -> Users {
    Users::of(members(view, rollout).into_iter().map(|(_, service)| service))
        .given(rollout.responses.as_ref())
}

/// The responses that all agents have counted.
pub fn reported(sightings: &BTreeMap<MemberName, Sighting>) -> Counts {
    sightings.values().flat_map(|seen| seen.responses.clone()).collect()
}

/// What all agents have seen of pages and writes.
pub fn usage(sightings: &BTreeMap<MemberName, Sighting>) -> Usage {
    let mut all = Usage::default();
    sightings.values().for_each(|seen| all.add(seen.usage.clone()));
    all
}

/// Every notice that is still to be sent, with whether the site serves. `now` is the leader's wall clock.
pub fn errands(state: &State, facts: &Facts, now: LogTime) -> Vec<Errand> {
    notices::errands(state, facts, now, || users_now(state, facts, now))
}

fn users_now(state: &State, facts: &Facts, now: LogTime) -> Users {
    let Some(rollout) = state.rollout.as_ref().or(state.history.back().map(AsRef::as_ref)) else {
        return Users::Unknown;
    };
    let view = rollout_view(rollout);
    Users::of(rollout.plan.bound.members.keys().map(|name| {
        let seen = Observation {
            name: name.as_str(),
            excluded: rollout.excluded.has(name),
            silence: (*name != facts.me).then(|| facts.silence(name).0),
            health: facts.health.as_ref().and_then(|all| all.get(name)),
        };
        member(&view, seen).behind_balancer(facts.balancer_lost)
    }))
    .given(responses::analyse(rollout, &facts.responses, &facts.usage, now).as_ref())
}

/// Whether its stop has begun and not succeeded.
fn is_stopping(rollout: &RolloutView, member: &str) -> bool {
    let own = rollout.steps.iter().filter(|step| step.target == member && step.began.is_some());
    let last = own
        .filter(|step| step.is(ActionKind::StopService) || step.is(ActionKind::StartService))
        .max_by_key(|step| step.began);
    last.is_some_and(|step| {
        step.is(ActionKind::StopService) && [StepState::Assigned, StepState::Failed].contains(&step.state)
    })
}

/// Whether a halt has left its last drain or admission without a result. The balancer may have obeyed all the same.
fn is_undecided(rollout: &RolloutView, member: &str) -> bool {
    let moves = |step: &&StepView| step.is(ActionKind::Drain) || step.is(ActionKind::Admit);
    let mut own = rollout.steps.iter().filter(moves).filter(|step| picture::concerns(step, member));
    // One that is to be retried is pending again. So is one that a person has undone, but there the site was looked at.
    let is_retried = |step: &StepView| step.attempts > 0 && !rollout.reopened;
    let last = own.rfind(|step| {
        step.state != StepState::NotNeeded && (step.state != StepState::Pending || is_retried(step))
    });
    rollout.state == RolloutState::Halted && last.is_some_and(|step| step.state != StepState::Done)
}
