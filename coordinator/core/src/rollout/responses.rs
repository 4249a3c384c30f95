//! Assesses an upgrade or a rollback by what users get: each admitted member's share of bad answers against the share before the
//! upgrade, and what [`usage`] adds. A bad result halts an upgrade. A rollback has nothing better to offer, so it only reports it.
//!
//! A drain records the responses so far, and an admission where counting begins. The balancer's executor then reports the
//! counts with its signs of life. nginx counts only for the whole site, so there one count stands for all members.

use super::{
    Facts,
    command::HaltCause,
    health::watched,
    rules::Wait,
    state::{Rollout, State, StepPhase},
    usage::{self, UsageFault},
    word::Word,
};
use crate::{
    ids::MemberName,
    observe::{Responses, ResponsesQuery, Usage, WriteActivity},
    plan::{Action, Direction, SharedTarget, Step, action::BalancerServer},
    spec::{Counting, OnFailure},
    time::{LogTime, Millis, span},
};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// With fewer responses a share of errors means nothing.
pub(super) const ENOUGH: u64 = 20;

/// Fewer errors are never a rise.
pub(super) const ERRORS_MIN: u64 = 5;

/// The share of errors that is assumed before the upgrade if there was too little traffic to measure it.
const ASSUMED: f64 = 0.2;

/// A rise must exceed twice the earlier share by this much.
const MARGIN: f64 = 0.05;

/// Standard deviations by which it must do so. The counts are compared every few seconds, so chance gets many tries.
const DEVIATIONS: f64 = 3.0;

/// After the last admission the rollout waits for so many responses of each member, but no longer than [`WATCH`].
const WATCHED: u64 = 40;
const WATCH: Millis = Millis::from_secs(10);

/// It waits at least so long, for the first counts to arrive.
const WATCH_MIN: Millis = Millis::from_secs(3);

/// Refusals count as a failure once they have lasted so long. By then users have logged in again.
const REFUSALS_LAST: Millis = Millis::from_secs(30);

/// So does a member that has requests and answers none. Most balancers have given up on the first of them by then.
const SILENCE_LASTS: Millis = Millis::from_secs(70);

/// A rollout waits for a first write if so long a silence would be a failure. Some of [`SILENCE_LASTS`] passes before it is measured.
const WRITE_AWAITED: Millis = Millis::from_secs(60);

/// With fewer good answers a second the site is quiet, and missing writes mean nothing.
const BUSY_RATE: u64 = 2;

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

/// The output of a later drain: how many good answers the server has given since its first admission. Anything but a number
/// means that nobody knows.
pub fn good_key(at: &BalancerServer) -> String {
    format!("responses.good.{}/{}", at.balancer, at.member)
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ErrorRate {
    /// Too little traffic.
    Unknown,
    Steady,
    /// Clearly more requests are refused, but a crawler or expired logins would look the same.
    Doubtful,
    Risen,
}

/// Compares the lower end of the Wilson interval of a share in `after` with that share in `before`.
#[expect(clippy::cast_precision_loss, reason = "counts stay far below 2^52")]
fn has_risen(before: Responses, after: Responses, count: impl Fn(Responses) -> u64) -> bool {
    let earlier = if before.total < ENOUGH { ASSUMED } else { count(before) as f64 / before.total as f64 };
    let (total, bad, z2) =
        (after.total as f64, count(after).min(after.total) as f64, DEVIATIONS * DEVIATIONS);
    let spread = || DEVIATIONS * (bad * (total - bad) / total + z2 / 4.0).sqrt();
    count(after) >= ERRORS_MIN && (bad + z2 / 2.0 - spread()) / (total + z2) > 2.0 * earlier + MARGIN
}

/// Whether requests pile up at a member that has answered few.
const fn is_stuck(after: Responses) -> bool {
    after.waiting >= ERRORS_MIN && after.waiting > after.total.saturating_mul(2)
}

/// What the responses say, `watched` after the last admission.
pub fn error_rate(before: Responses, after: Responses, watched: Millis) -> ErrorRate {
    let are_refused = has_risen(before, after, |responses| responses.refused);
    let refusals_fail = match after.denied {
        Some(_) => has_risen(before, after, |responses| responses.denied.unwrap_or(responses.refused)),
        // Without statuses only this is clear: hardly anybody gets a good answer any more.
        None => are_refused && after.total >= ENOUGH && after.good() <= after.total / 10,
    };
    if has_risen(before, after, |responses| responses.errors)
        || (refusals_fail && watched >= REFUSALS_LAST)
        // An access log has no line yet for a WebSocket, or for what is still in its buffer.
        || (is_stuck(after) && after.good() == 0 && after.denied.is_none() && watched >= SILENCE_LASTS)
    {
        ErrorRate::Risen
    } else if refusals_fail || (are_refused && (after.denied.is_none() || after.good() == 0)) {
        ErrorRate::Doubtful
    } else if after.total < ENOUGH || before.total < ENOUGH {
        ErrorRate::Unknown
    } else {
        ErrorRate::Steady
    }
}

/// Whether writes have stopped although users are there. `after` was counted over the time `counted_for`.
pub fn writes_have_stopped(
    before: Responses,
    after: Responses,
    counted_for: Millis,
    activity: WriteActivity,
) -> bool {
    after.good().saturating_mul(1000) >= counted_for.0.saturating_mul(BUSY_RATE).max(1)
        && usage::is_too_silent(activity, refusals_rose(before, after))
}

/// A short visit of a crawler raises the refusals too, but seldom so far.
fn refusals_rose(before: Responses, after: Responses) -> bool {
    after.refused >= after.total / 4 && has_risen(before, after, |responses| responses.refused)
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
    /// Why the result is [`ErrorRate::Risen`], if the counts do not show that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fault: Option<UsageFault>,
    /// Whether it is about the old release, after a rollback.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub rolled_back: bool,
}

impl Analysis {
    /// The old release wrote before the upgrade, so after a rollback silence alone more likely means that the writer has finished.
    fn misses_writes(&self, counted_for: Millis, activity: WriteActivity) -> bool {
        writes_have_stopped(self.before, self.after, counted_for, activity)
            && (!self.rolled_back || refusals_rose(self.before, self.after))
    }

    pub fn word(&self) -> Word {
        if self.error_rate == ErrorRate::Doubtful { Word::RefusalsRose } else { Word::ErrorsRose }
    }

    pub fn text(&self) -> String {
        let of = self.member.as_ref().map(|member| format!(" of {member}")).unwrap_or_default();
        let Self { before, after, .. } = *self;
        let (since, earlier) = if self.rolled_back {
            ("since the rollback", "before the upgrade")
        } else {
            ("since the upgrade", "before")
        };
        match &self.fault {
            Some(UsageFault::Page(text)) => text.clone(),
            Some(UsageFault::WritesStopped { database, activity }) => format!(
                "nothing was written to database {database} for {}, while the trial saw at least {} writes in {}; \
                 {} of {} responses were 4xx {since}",
                span(activity.silent.unwrap_or_default().0),
                activity.busy,
                span(activity.measured.0),
                after.refused,
                after.total
            ),
            None if is_stuck(after) => {
                format!(
                    "{} requests{of} are waiting, and {} were answered {since}",
                    after.waiting,
                    after.good()
                )
            }
            None if after.refused > after.errors && self.error_rate >= ErrorRate::Doubtful => {
                let [after, before] =
                    [after, before].map(|seen| format!("{} of {}", seen.refused, seen.total));
                format!("{after} responses{of} were 4xx {since}, and {before} {earlier}")
            }
            None => format!("{after} responses{of} were 5xx or missing {since}, and {before} {earlier}"),
        }
    }
}

/// What to do about a bad result of a rollout that has ended.
pub fn remedy(rollout: &Rollout) -> &'static str {
    if rollout.way() == Direction::Forward {
        "read the application's log; to return to the previous release: lockkeeper rollback --reason TEXT"
    } else {
        "read the application's log; the new release may have changed what a rollback does not restore, such as a cache or a queue"
    }
}

/// The admissions that are done in the present direction, each with its end, the earliest first.
fn admissions(rollout: &Rollout) -> Vec<(LogTime, &BalancerServer)> {
    let done = |step: &Step| match rollout.phase(step.id) {
        Some(StepPhase::Done { ended, .. }) if !step.ends_stay => Some(*ended),
        _ => None,
    };
    let mut all = Vec::from_iter(rollout.way_steps().iter().filter_map(|step| match &step.action {
        Action::Admit(at) => Some((done(step)?, at)),
        _ => None,
    }));
    all.sort_by_key(|(ended, _)| *ended);
    all
}

fn counting(rollout: &Rollout, at: &BalancerServer) -> Option<Counting> {
    Some(rollout.plan.targets.balancers.get(&at.balancer)?.kind.capabilities().counts)
}

/// The admitted servers that are counted, each with whether the count is its own.
fn counted(rollout: &Rollout) -> Vec<(&BalancerServer, bool)> {
    let plan = &rollout.plan;
    if plan.from == plan.to {
        return Vec::new();
    }
    let mut admissions = admissions(rollout);
    // Until the last member is switched back, a count of the whole site has the errors of the new release.
    if rollout.way() != Direction::Forward && !plan.strategy.stops_all_members() {
        admissions.reverse();
    }
    let mut whole_sites = BTreeSet::new();
    let servers = admissions.into_iter().filter_map(|(_, at)| {
        let own = counting(rollout, at)? != Counting::WholeSite;
        let counts = rollout.outputs.contains_key(&cursor_key(at));
        (counts && (own || whole_sites.insert(&at.balancer))).then_some((at, own))
    });
    servers.collect()
}

/// A rollback has names of its own, because the leader may still hold counts of the new release.
fn name(rollout: &Rollout, at: &BalancerServer) -> String {
    let way = if rollout.way() == Direction::Forward { "" } else { "/rollback" };
    format!("{}/{}/{}{way}", rollout.id, at.balancer, at.member)
}

/// The active rollout, or the last one while it is watched.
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

/// None while nothing is counted, and no page is known to be broken.
pub fn analyse(rollout: &Rollout, counts: &Counts, usage: &Usage, now: LogTime) -> Option<Analysis> {
    let page = usage::broken_page(rollout, usage);
    if counts.is_empty() && page.is_none() {
        return None;
    }
    let servers = counted(rollout);
    let after = |at| counts.get(&name(rollout, at)).copied();
    if page.is_none() {
        servers.iter().find_map(|(at, _)| after(at))?;
    }
    let (before, watched) = (before(rollout), since_admission(rollout, now));
    let rolled_back = rollout.way() != Direction::Forward;
    let analysis = |member, after| Analysis {
        error_rate: error_rate(before, after, watched),
        member,
        before,
        after,
        fault: None,
        rolled_back,
    };
    let own = servers.iter().filter(|(_, own)| *own);
    let mut members = own.filter_map(|(at, _)| Some(analysis(Some(at.member.clone()), after(at)?)));
    let risen = members.find(|member| member.error_rate == ErrorRate::Risen);
    let found = risen.unwrap_or_else(|| analysis(None, servers.iter().filter_map(|(at, _)| after(at)).sum()));
    if found.error_rate == ErrorRate::Risen {
        return Some(found);
    }
    let stopped = usage::activities(rollout, usage)
        .into_iter()
        .find(|(_, activity)| found.misses_writes(counted_for(rollout, now), *activity));
    match page.or(stopped.map(|(database, activity)| UsageFault::WritesStopped { database, activity })) {
        None => Some(found),
        fault => Some(Analysis { error_rate: ErrorRate::Risen, fault, ..found }),
    }
}

/// The responses of each admitted member since then, at all balancers; none if some are not counted.
pub(super) fn by_member(rollout: &Rollout, counts: &Counts) -> Option<BTreeMap<MemberName, Responses>> {
    let mut all = BTreeMap::<_, Responses>::new();
    for step in rollout.plan.steps.iter().filter(|step| rollout.is_done(step.id) && !step.ends_stay) {
        let Action::Admit(at) = &step.action else { continue };
        if !rollout.excluded.has(&at.member) {
            let sum = all.entry(at.member.clone()).or_default();
            *sum = [*sum, *counts.get(&name(rollout, at))?].into_iter().sum();
        }
    }
    (!all.is_empty()).then_some(all)
}

/// Since the last one. A leader whose clock is behind that of the log does not wait for it.
fn since_admission(rollout: &Rollout, now: LogTime) -> Millis {
    match admissions(rollout).last() {
        Some((last, _)) if last.0 <= now.0.saturating_add(WATCH.0) => Millis(now.0.saturating_sub(last.0)),
        Some(_) | None => SILENCE_LASTS,
    }
}

/// Since the first admission.
fn counted_for(rollout: &Rollout, now: LogTime) -> Millis {
    Millis(admissions(rollout).first().map_or(0, |(first, _)| now.0.saturating_sub(first.0)))
}

/// The wait before a rollout ends, so that its last member is assessed too. A site that had no traffic waits only for its pages.
pub(super) fn watching(state: &State, rollout: &Rollout, facts: &Facts) -> Option<Wait> {
    if usage::awaits_pages(state, rollout, facts) {
        return Some(Wait::for_rollout(Word::Watching, "the pages that worked before are being requested"));
    }
    let servers = counted(rollout);
    if !rollout.automatic.recovers || servers.is_empty() || before(rollout).total == 0 {
        return None;
    }
    let now = facts.wall?;
    let counts = || {
        servers
            .iter()
            .map(|(at, own)| (facts.responses.get(&name(rollout, at)).copied().unwrap_or_default(), *own))
    };
    let found = analyse(rollout, &facts.responses, &facts.usage, now);
    let may_stop = |activity: WriteActivity, found: &Analysis| {
        let later = WriteActivity { silent: activity.silent.map(|_| WRITE_AWAITED), ..activity };
        found.misses_writes(counted_for(rollout, now), later)
    };
    let awaits_write =
        found.as_ref().filter(|found| found.error_rate != ErrorRate::Risen).is_some_and(|found| {
            usage::activities(rollout, &facts.usage)
                .into_iter()
                .any(|(_, activity)| may_stop(activity, found))
        });
    let limit = if awaits_write || counts().any(|(after, _)| is_stuck(after)) {
        SILENCE_LASTS
    } else if found.is_some_and(|found| found.error_rate == ErrorRate::Doubtful) {
        REFUSALS_LAST
    } else if counts().all(|(after, own)| own && after.total >= WATCHED)
        || counts().all(|(after, _)| after.total + after.waiting == 0)
    {
        WATCH_MIN
    } else {
        WATCH
    };
    let text = format!("the answers that users get are counted, for up to {limit} after the last admission");
    (since_admission(rollout, now) < limit).then(|| Wait::for_rollout(Word::Watching, text))
}

/// How many good answers the new release has given; none if a balancer cannot tell. `live` has those of servers that are not
/// drained yet. An access log proves nothing, since it may be buffered or leave requests out.
pub(super) fn good_answers(rollout: &Rollout, live: Option<&Counts>) -> Option<u64> {
    let admitted = rollout.plan.steps.iter().filter(|step| rollout.is_tried(step.id)).filter_map(|step| {
        match &step.action {
            Action::Admit(at) => Some((at, rollout.is_done(step.id))),
            _ => None,
        }
    });
    let good = |(at, serves): (&BalancerServer, bool)| {
        let is_exact = counting(rollout, at)? == Counting::PerServer;
        let earlier = rollout.outputs.get(&good_key(at)).map(|good| good.parse::<u64>().ok());
        let now = match live {
            Some(live) if serves => live.get(&name(rollout, at))?.good(),
            Some(_) => 0,
            None => earlier.and(Some(0))?,
        };
        is_exact.then_some(earlier.unwrap_or(Some(0))? + now)
    };
    admitted.map(good).sum()
}

pub(super) fn before(rollout: &Rollout) -> Responses {
    let mut whole_sites = BTreeSet::new();
    let drains = rollout.plan.steps.iter().filter(|step| !step.ends_stay).filter_map(|step| {
        let Action::Drain(at) = &step.action else { return None };
        let recorded = serde_json::from_slice(rollout.outputs.get(&before_key(at))?.as_bytes()).ok()?;
        let own = counting(rollout, at)? != Counting::WholeSite;
        (own || whole_sites.insert(&at.balancer)).then_some::<Responses>(recorded)
    });
    drains.sum()
}

/// A clear rise halts an upgrade once. An operator who resumes it has accepted the errors.
pub(super) fn failure(rollout: &Rollout, facts: &Facts) -> Option<HaltCause> {
    let accepted =
        || rollout.incidents.halts.iter().any(|halt| matches!(halt.cause, HaltCause::ErrorsRose { .. }));
    let analysis = analyse(rollout, &facts.responses, &facts.usage, facts.wall.unwrap_or(rollout.started))?;
    if analysis.error_rate != ErrorRate::Risen || !rollout.goes_on() || analysis.rolled_back {
        return None;
    }
    let text = analysis.text();
    match analysis
        .member
        .as_ref()
        .and_then(|member| Some((member, fails_alone(rollout, &facts.responses, member)?)))
    {
        Some((member, step)) => Some(HaltCause::MemberFailed { member: member.clone(), step, text }),
        None => (!accepted()).then_some(HaltCause::ErrorsRose { text }),
    }
}

/// The health check of a member that the policy can set aside, because another one answers well.
fn fails_alone(rollout: &Rollout, counts: &Counts, member: &MemberName) -> Option<crate::ids::StepId> {
    let (plan, before) = (&rollout.plan, before(rollout));
    let answers_well = |(at, _): &(&BalancerServer, bool)| {
        let after = counts.get(&name(rollout, at)).copied().unwrap_or_default();
        // A member that has the same fault may have met it less often so far.
        let is_as_before = after.errors < ERRORS_MIN
            || after.errors.saturating_mul(before.total)
                < after.total.saturating_mul(before.errors).saturating_mul(2);
        at.member != *member
            && after.good() >= ERRORS_MIN
            && after.total - after.good() <= after.total / 10
            && is_as_before
    };
    let may = rollout.automatic.recovers
        && plan.policy.on_failure == OnFailure::Rollback
        && plan.strategy.stops_all_members()
        && counted(rollout).iter().any(answers_well);
    rollout.serving().get(member).filter(|check| may && !check.ends_stay).map(|check| check.id)
}

/// A clear rise after the rollout has ended, or a doubtful one.
pub fn risen_since<'a>(
    state: &'a State,
    counts: &Counts,
    usage: &Usage,
    now: LogTime,
) -> Option<(&'a Rollout, Analysis)> {
    let rollout = watched(state, now)?;
    Some((
        rollout,
        analyse(rollout, counts, usage, now).filter(|found| found.error_rate >= ErrorRate::Doubtful)?,
    ))
}
