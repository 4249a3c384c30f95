//! Judges a new release by what users get: each admitted member's share of 5xx responses against the share before the upgrade.
//!
//! A drain records the responses so far, and an admission where counting begins. The balancer's executor then reports the
//! counts with its signs of life. nginx counts only for the whole site, so there one count stands for all members.

use super::{
    Facts,
    command::HaltCause,
    health::watched,
    state::{Rollout, State},
};
use crate::{
    ids::MemberName,
    observe::{Responses, ResponsesQuery},
    plan::{Action, Direction, SharedTarget, action::BalancerServer},
    spec::BalancerKind,
    time::LogTime,
};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// With fewer responses a share of errors means nothing.
const ENOUGH: u64 = 20;

/// Fewer errors are never a rise.
const ERRORS_MIN: u64 = 5;

/// The share of errors that is assumed before the upgrade if there was too little traffic to measure it.
const ASSUMED: f64 = 0.2;

/// A rise must exceed twice the earlier share by this much.
const MARGIN: f64 = 0.05;

/// Standard deviations by which it must do so. The counts are judged every few seconds, so chance gets many tries.
const DEVIATIONS: f64 = 3.0;

/// Counts by the name that [`queries`] has given them.
pub type Counts = BTreeMap<String, Responses>;

/// The output of a drain: the server's [`Responses`] before it, as JSON.
pub fn before_key(at: &BalancerServer) -> String {
    format!("responses.before.{}/{}", at.balancer, at.member)
}

/// The output with the server's [`ResponsesQuery::cursor`].
pub fn cursor_key(at: &BalancerServer) -> String {
    format!("responses.cursor.{}/{}", at.balancer, at.member)
}

/// What the responses say about the new release.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ErrorRate {
    /// Too little traffic.
    Unknown,
    /// No clear rise.
    Steady,
    /// A clear rise.
    Risen,
}

/// Compares the lower end of the Wilson interval of `after` with `before`.
#[expect(clippy::cast_precision_loss, reason = "counts stay far below 2^52")]
pub fn judge(before: Responses, after: Responses) -> ErrorRate {
    let earlier = if before.total < ENOUGH { ASSUMED } else { before.errors as f64 / before.total as f64 };
    let (total, errors, z2) =
        (after.total as f64, after.errors.min(after.total) as f64, DEVIATIONS * DEVIATIONS);
    let spread = || DEVIATIONS * (errors * (total - errors) / total + z2 / 4.0).sqrt();
    if after.errors >= ERRORS_MIN && (errors + z2 / 2.0 - spread()) / (total + z2) > 2.0 * earlier + MARGIN {
        ErrorRate::Risen
    } else if after.total < ENOUGH || before.total < ENOUGH {
        ErrorRate::Unknown
    } else {
        ErrorRate::Steady
    }
}

/// The result for a rollout; `rollout.responses` in `status --json`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Analysis {
    /// The worst result among the members and their sum.
    pub error_rate: ErrorRate,
    /// The member whose own errors have risen; none if `after` is about all of them.
    pub member: Option<MemberName>,
    /// Of all members before the upgrade.
    pub before: Responses,
    /// Since the admission.
    pub after: Responses,
}

impl Analysis {
    /// The counts in a sentence.
    pub fn text(&self) -> String {
        let of = self.member.as_ref().map(|member| format!(" of {member}")).unwrap_or_default();
        format!("{} responses{of} were 5xx since the upgrade, and {} before", self.after, self.before)
    }
}

/// The admitted servers that are counted, each with whether the count is its own.
fn counted(rollout: &Rollout) -> Vec<(&BalancerServer, bool)> {
    let plan = &rollout.plan;
    if plan.from == plan.to || rollout.way() != Direction::Forward {
        return Vec::new();
    }
    let mut admissions: Vec<_> = plan.steps.iter().filter(|step| !step.ends_stay).collect();
    admissions.sort_by_key(|step| match rollout.phase(step.id) {
        Some(super::StepPhase::Done { ended, .. }) => Some(*ended),
        _ => None,
    });
    let mut whole_sites = BTreeSet::new();
    let servers = admissions.into_iter().filter_map(|step| {
        let Action::Admit(at) = &step.action else { return None };
        let own = !matches!(plan.targets.balancers.get(&at.balancer)?.kind, BalancerKind::Nginx { .. });
        let counts = rollout.is_done(step.id) && rollout.outputs.contains_key(&cursor_key(at));
        (counts && (own || whole_sites.insert(&at.balancer))).then_some((at, own))
    });
    servers.collect()
}

fn name(rollout: &Rollout, at: &BalancerServer) -> String {
    format!("{}/{}/{}", rollout.id, at.balancer, at.member)
}

/// The active rollout, or the completed one that is still watched.
pub fn subject(state: &State, now: LogTime) -> Option<&Rollout> {
    state.rollout.as_ref().or_else(|| watched(state, now))
}

/// What the agent of `me` has to count now.
pub fn queries(state: &State, me: &MemberName, now: LogTime) -> BTreeMap<String, ResponsesQuery> {
    let Some(rollout) = subject(state, now) else { return BTreeMap::new() };
    let query = |(at, _): (&BalancerServer, bool)| {
        rollout
            .executors
            .get(&SharedTarget::Balancer(at.balancer.clone()))
            .filter(|executor| *executor == me)?;
        let spec = rollout.plan.targets.balancers.get(&at.balancer)?.clone();
        let cursor = rollout.outputs.get(&cursor_key(at))?.clone();
        Some((name(rollout, at), ResponsesQuery { spec, server: at.server.clone(), cursor }))
    };
    counted(rollout).into_iter().filter_map(query).collect()
}

/// None while nothing is counted.
pub fn analyse(rollout: &Rollout, counts: &Counts) -> Option<Analysis> {
    if counts.is_empty() {
        return None;
    }
    let servers = counted(rollout);
    let after = |at| counts.get(&name(rollout, at)).copied();
    servers.iter().find_map(|(at, _)| after(at))?;
    let before = before(rollout);
    let analysis = |member, after| Analysis { error_rate: judge(before, after), member, before, after };
    let own = servers.iter().filter(|(_, own)| *own);
    let mut members = own.filter_map(|(at, _)| Some(analysis(Some(at.member.clone()), after(at)?)));
    let risen = members.find(|member| member.error_rate == ErrorRate::Risen);
    Some(risen.unwrap_or_else(|| analysis(None, servers.iter().filter_map(|(at, _)| after(at)).sum())))
}

fn before(rollout: &Rollout) -> Responses {
    let mut whole_sites = BTreeSet::new();
    let drains = rollout.plan.steps.iter().filter(|step| !step.ends_stay).filter_map(|step| {
        let Action::Drain(at) = &step.action else { return None };
        let recorded = serde_json::from_slice(rollout.outputs.get(&before_key(at))?.as_bytes()).ok()?;
        let own =
            !matches!(rollout.plan.targets.balancers.get(&at.balancer)?.kind, BalancerKind::Nginx { .. });
        (own || whole_sites.insert(&at.balancer)).then_some::<Responses>(recorded)
    });
    drains.sum()
}

/// A clear rise halts a rollout once. An operator who resumes it has accepted the errors.
pub(super) fn failure(rollout: &Rollout, facts: &Facts) -> Option<HaltCause> {
    let accepted =
        || rollout.incidents.halts.iter().any(|halt| matches!(halt.cause, HaltCause::ErrorsRose { .. }));
    let analysis = analyse(rollout, &facts.responses).filter(|found| found.error_rate == ErrorRate::Risen)?;
    (rollout.goes_on() && !accepted()).then(|| HaltCause::ErrorsRose { text: analysis.text() })
}

/// A clear rise after the rollout has completed.
pub fn risen_since<'a>(state: &'a State, counts: &Counts, now: LogTime) -> Option<(&'a Rollout, Analysis)> {
    let rollout = watched(state, now)?;
    Some((rollout, analyse(rollout, counts).filter(|found| found.error_rate == ErrorRate::Risen)?))
}
