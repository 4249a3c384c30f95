//! Rolls a completed upgrade back if users get errors from all members, and nothing but the release explains them.
//!
//! Rolling back a good release is harm, so any doubt leaves it at the notice. That includes failing health checks: a stopped
//! member looks the same whether it has crashed or an administrator has stopped it, and checks that have passed and then fail
//! everywhere point at something that the members share.
//!
//! The leader takes a [`Watch`] through [`STAGES`], and begins again whenever one does not bear the suspicion out.

use super::{
    Command, Facts,
    automatic::{PolicyStage, going_back},
    command::HaltCause,
    health::watched,
    responses::{self, ENOUGH, ERRORS_MIN, ErrorRate, error_rate},
    rollback::candidate,
    rules::stopped::is_back,
    state::{Rollout, State, Status},
};
use crate::{
    ids::{MemberName, RolloutId},
    observe::{HealthState, Responses},
    time::{BootTime, LogTime, Millis},
};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The feature of [`Command::AutoReopen`].
pub const REOPEN_FEATURE: u32 = 11;

/// Errors must go on through two periods of at least this length.
const PERIOD: Millis = Millis::from_secs(8);

/// A period with too few requests to tell ends after this time.
const PERIOD_MAX: Millis = Millis::from_secs(120);

/// Nothing is counted for so long after a neighbour's trouble, from which the application has to recover, and after a preview,
/// which can cost a whole restore.
const PAUSE: Millis = Millis::from_secs(300);

/// An older health result is none.
const HEALTH_AGE_MAX: Millis = Millis::from_secs(60);

/// The notice of raised errors waits at most so long for the decision.
const NOTICE_WAITS: Millis = Millis::from_secs(40);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Question {
    /// Whether databases and balancers are in order; see `preflight::neighbours`.
    Neighbours,
    /// Whether the rollback would work and lose nothing.
    Preview,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Stage {
    /// For at least so long, every member fails a quarter of its requests, and clearly more than before the upgrade.
    Errors(Millis),
    Ask(Question),
    /// Every member still fails a quarter.
    StillErrors,
}

const STAGES: [Stage; 8] = [
    Stage::Errors(Millis(0)),
    Stage::Ask(Question::Neighbours),
    Stage::Errors(PERIOD),
    Stage::Ask(Question::Neighbours),
    Stage::Errors(PERIOD),
    Stage::Ask(Question::Preview),
    Stage::Ask(Question::Neighbours),
    Stage::StillErrors,
];

/// What the leader makes of a completed upgrade.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Verdict {
    /// Errors have risen, and the decision is near.
    Pending,
    /// No rollback for now, for this reason.
    Declined(String),
    /// Roll back, for these errors.
    RollBack(String),
}

/// The completed upgrade that the policy may roll back, as far as the log tells. One that has had raised errors or a rollback
/// before was completed by an operator's decision.
pub fn subject(state: &State, now: LogTime) -> Option<&Rollout> {
    let rollout = watched(state, now)?;
    let (Status::Completed { at }, within) = (rollout.status(), rollout.plan.rolls_back_within()?) else {
        return None;
    };
    let was_accepted =
        rollout.rollback.is_some()
            || rollout.incidents.halts.iter().any(|halt| {
                matches!(halt.cause, HaltCause::ErrorsRose { .. } | HaltCause::BackInService { .. })
            });
    let may = now.0.saturating_sub(at.0) < within.0
        && state.floor() >= REOPEN_FEATURE
        && !state.config.as_ref()?.spec.policy.on_failure.is_halt()
        && rollout.automatic.recovers
        && !was_accepted
        && candidate(state, None).is_ok_and(|found| found.id == rollout.id)
        && going_back(rollout) == PolicyStage::Turn;
    may.then_some(rollout)
}

pub(super) fn next(state: &State, facts: &Facts) -> Option<Command> {
    let Some(Verdict::RollBack(text)) = &facts.after_completion else { return None };
    Some(Command::AutoReopen { rollout: subject(state, facts.wall?)?.id, text: text.clone() })
}

type ByMember = BTreeMap<MemberName, Responses>;

/// What one leader has seen of one completed upgrade.
#[derive(Debug, Default)]
pub struct Watch {
    /// The rollout, and since when this node leads.
    of: Option<(RolloutId, BootTime)>,
    /// How many of [`STAGES`] are passed.
    passed: usize,
    /// When the present period began, and the counts then.
    period: Option<(BootTime, ByMember)>,
    /// The responses of the passed periods.
    seen: Responses,
    /// Since when, and for which reason if there is one.
    paused: Option<(BootTime, Option<String>)>,
    /// Since when the notice is due.
    risen: Option<BootTime>,
    /// Whether a period has ended without evidence since then.
    is_refuted: bool,
}

impl Watch {
    /// Takes in what the leader observes in one turn.
    pub fn observe(&mut self, state: &State, facts: &Facts) -> Option<Verdict> {
        let Some((rollout, wall)) = facts.wall.and_then(|wall| Some((subject(state, wall)?, wall))) else {
            *self = Self::default();
            return None;
        };
        let (of, now) = (Some((rollout.id, facts.leading_since)), facts.now);
        if self.of != of {
            *self = Self { of, ..Self::default() };
        }
        // Counts do not tell which URL fails, so a client that repeats an old error would look like a new one.
        let before = responses::before(rollout);
        if before.total < ENOUGH || before.errors > before.total / 100 {
            let reason =
                "before the upgrade there were too few requests, or too many errors, to compare with";
            return Some(Verdict::Declined(reason.to_owned()));
        }
        if let Some(member) = failing(rollout, facts) {
            self.pause(
                now,
                Some(format!("{member} has failed its health check, which may have another cause")),
            );
        }
        self.paused.take_if(|(since, _)| now.since(*since) >= PAUSE);
        if let Some((_, reason)) = &self.paused {
            return reason.clone().map(Verdict::Declined);
        }
        let Some(counts) =
            responses::by_member(rollout, &facts.responses).filter(|_| all_report(rollout, facts))
        else {
            self.begin_again(now);
            return None;
        };
        self.count(before, counts, now);
        if self.passed == STAGES.len() {
            let seen = self.seen;
            return Some(Verdict::RollBack(format!(
                "after its completion {seen} responses of all members were 5xx or missing, and {before} before the upgrade"
            )));
        }
        if responses::risen_since(state, &facts.responses, &facts.usage, wall).is_none() {
            (self.risen, self.is_refuted) = (None, false);
            return None;
        }
        let risen = *self.risen.get_or_insert(now);
        (!self.is_refuted && now.since(risen) < NOTICE_WAITS).then_some(Verdict::Pending)
    }

    /// What the hosts have to be asked now. An answer counts only if this has not changed in between.
    pub fn question(&self) -> Option<Question> {
        match STAGES.get(self.passed)? {
            Stage::Ask(question) => Some(*question),
            Stage::Errors(_) | Stage::StillErrors => None,
        }
    }

    /// `obstacle` is what the hosts have against the rollback.
    pub fn answer(&mut self, obstacle: Option<String>, now: BootTime) {
        match obstacle {
            Some(_) => self.pause(now, obstacle),
            None => self.passed += usize::from(self.question().is_some()),
        }
    }

    fn count(&mut self, before: Responses, counts: ByMember, now: BootTime) {
        let Some(stage) = STAGES.get(self.passed).filter(|_| self.question().is_none()) else { return };
        let (began, earlier) = self.period.get_or_insert_with(|| (now, counts.clone()));
        let lasted = now.since(*began);
        let added = counts.iter().map(|(member, count)| count.since(earlier.get(member)?));
        // A reload of the balancer resets its counters.
        let Some(added) = added.collect::<Option<Vec<_>>>() else { return self.begin_again(now) };
        if matches!(stage, Stage::Errors(shortest) if lasted < *shortest) {
            return;
        }
        let fails = |added: &Responses| {
            let is_clear = match stage {
                Stage::StillErrors => added.errors >= ERRORS_MIN / 2,
                _ => error_rate(before, Responses { waiting: 0, ..*added }, Millis(0)) == ErrorRate::Risen,
            };
            is_clear && added.errors >= added.total.div_ceil(4)
        };
        if lasted >= PERIOD_MAX || added.iter().any(|added| added.total >= 2 * ENOUGH && !fails(added)) {
            self.begin_again(now);
            self.period = self.paused.is_none().then_some((now, counts));
        } else if added.iter().all(fails) {
            self.seen = added.into_iter().chain([self.seen]).sum();
            (self.passed, self.period) = (self.passed + 1, None);
        }
    }

    fn begin_again(&mut self, now: BootTime) {
        if STAGES.iter().take(self.passed + 1).any(|stage| *stage == Stage::Ask(Question::Preview)) {
            self.paused = Some((now, None));
        }
        (self.passed, self.period, self.seen) = (0, None, Responses::default());
        self.is_refuted = self.risen.is_some();
    }

    fn pause(&mut self, now: BootTime, reason: Option<String>) {
        self.begin_again(now);
        self.paused = Some((now, reason));
    }
}

fn members(rollout: &Rollout) -> impl Iterator<Item = &MemberName> {
    rollout.plan.bound.members.keys().filter(|member| !rollout.excluded.has(member))
}

/// The result of a recent check that began after the completion.
fn health(facts: &Facts, member: &MemberName) -> Option<HealthState> {
    let health = facts.health.as_ref()?.get(member)?;
    (health.round.is_empty() && health.age < HEALTH_AGE_MAX).then_some(health.state)
}

fn failing<'a>(rollout: &'a Rollout, facts: &Facts) -> Option<&'a MemberName> {
    members(rollout).find(|member| health(facts, member).is_some_and(HealthState::is_failure))
}

/// Whether every member's agent is heard and finds it healthy, and the balancers obey.
fn all_report(rollout: &Rollout, facts: &Facts) -> bool {
    !facts.balancer_lost
        && members(rollout).all(|member| {
            is_back(rollout, facts, member) && health(facts, member) == Some(HealthState::Healthy)
        })
}
