//! Evidence that users can work, beyond the statuses of their responses. Agents gather it when a rollout has taken its last step, so
//! it keeps nobody waiting, and [`super::responses`] adds it to its result.
//!
//! | What | Who asks | Compared with |
//! |---|---|---|
//! | scripts and style sheets through a balancer | its executor | what the first drain saw there |
//! | a member's pages after a rollback | that member | what staging saw |
//! | whether anything is written | the host of the trial | the live database during the trial |

use super::{
    Facts,
    evidence::{front_key, own_pages},
    responses::subject,
    state::{Rollout, State, StepPhase},
};
use crate::{
    ids::{DatabaseName, MemberName},
    observe::{PagesQuery, Usage, UsageQuery, WriteActivity, WritesQuery},
    plan::{Direction, SharedTarget},
    time::{LogTime, Millis},
};
use serde::{Deserialize, Serialize};

/// From this feature on, agents answer these questions.
pub const USAGE_FEATURE: u32 = 11;

/// A rollout waits at most so long after its last step for the pages.
const PAGES_WITHIN: Millis = Millis::from_secs(45);

/// A shorter time without writes means nothing. PostgreSQL's counters alone may be 10 s late.
const SILENT_MIN: Millis = Millis::from_secs(30);

/// The fewest busy readings of the trial, and the highest chance that a silence is a coincidence.
const ALONE: (u32, f64) = (8, 1e-5);

/// The same if refusals have risen too, which is a second sign that users are kept from their work.
const WITH_REFUSALS: (u32, f64) = (BUSY_MIN, 1e-3);

/// With fewer busy readings a database is not worth watching.
pub const BUSY_MIN: u32 = 3;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum UsageFault {
    /// A page that worked before, with where and how it fails.
    Page(String),
    WritesStopped {
        database: DatabaseName,
        activity: WriteActivity,
    },
}

/// Whether chance does not explain the silence. If nothing had changed, each busy reading would as likely have come in any second
/// of the trial or of the silence; all of them came in the trial.
#[expect(clippy::cast_precision_loss, reason = "times stay far below 2^52")]
pub fn is_too_silent(activity: WriteActivity, refusals_rose: bool) -> bool {
    let Some(silent) = activity.silent.filter(|silent| *silent >= SILENT_MIN) else { return false };
    let (busy_min, chance_max) = if refusals_rose { WITH_REFUSALS } else { ALONE };
    let share = activity.measured.0 as f64 / activity.measured.0.saturating_add(silent.0) as f64;
    let chance: f64 = (0..activity.busy).map(|_| share).product();
    activity.busy >= busy_min && chance < chance_max
}

/// When the last step ended, if none is left and the release has been changed.
fn finished(rollout: &Rollout) -> Option<LogTime> {
    let steps = rollout.way_steps();
    let is_due = rollout.plan.from != rollout.plan.to
        && steps.iter().all(|step| rollout.is_behind(step.id))
        && rollout.has_touched_members();
    let ended = steps.iter().filter(|_| is_due).filter_map(|step| match rollout.phase(step.id)? {
        StepPhase::Done { ended, .. } => Some(*ended),
        StepPhase::Pending | StepPhase::Assigned { .. } | StepPhase::Failed { .. } | StepPhase::NotNeeded => {
            None
        }
    });
    ended.max()
}

/// Whether the active rollout has come to these questions.
pub fn is_due(state: &State) -> bool {
    state.rollout.iter().any(|rollout| !pages(rollout).is_empty() || !writes(rollout).is_empty())
}

struct Question<'a, Q> {
    /// It changes when a step is repeated, so that no earlier answer counts.
    name: String,
    asker: &'a MemberName,
    query: Q,
}

/// Each with the words for where it is asked.
fn pages(rollout: &Rollout) -> Vec<(Question<'_, PagesQuery>, String)> {
    let Some(at) = finished(rollout) else { return Vec::new() };
    let fronts = rollout.plan.targets.balancers.keys().filter_map(|balancer| {
        let asker = rollout.executors.get(&SharedTarget::Balancer(balancer.clone()))?;
        let query = serde_json::from_str(rollout.outputs.get(&front_key(balancer))?).ok()?;
        Some((asker, query, format!("through balancer {balancer}")))
    });
    // In an upgrade a member has passed them before it got users.
    let members = rollout.plan.bound.members.keys().filter(|_| rollout.way() != Direction::Forward);
    let members =
        members.filter_map(|member| Some((member, own_pages(rollout, member)?, format!("on {member}"))));
    let asked = fronts.chain(members).filter(|(asker, ..)| !rollout.excluded.has(asker));
    asked
        .map(|(asker, query, place)| (Question { name: format!("{}/{place}", at.0), asker, query }, place))
        .collect()
}

/// Only where responses are counted: without them, no writes may mean no users. And only if no job was waited for, since the
/// writes that the trial saw may have ended with it.
fn writes(rollout: &Rollout) -> Vec<Question<'_, WritesQuery>> {
    let is_comparable = || {
        super::responses::before(rollout).total > 0 && !rollout.outputs.contains_key(super::jobs::JOBS_SEEN)
    };
    let Some(at) = finished(rollout).filter(|_| is_comparable()) else {
        return Vec::new();
    };
    let asked = rollout.trials.iter().filter_map(|(database, trial)| {
        let spec = rollout.plan.targets.databases.get(database)?.clone();
        let query =
            WritesQuery { database: database.clone(), spec, ignored: trial.report.start_writes.clone() };
        Some(Question { name: format!("{}/{database}", at.0), asker: &trial.on, query })
    });
    asked.collect()
}

/// What the agent of `me` has to find out now.
pub fn query(state: &State, me: &MemberName, now: LogTime) -> UsageQuery {
    let Some(rollout) = subject(state, now).filter(|_| state.floor() >= USAGE_FEATURE) else {
        return UsageQuery::default();
    };
    let pages = pages(rollout).into_iter().map(|(asked, _)| asked).filter(|asked| asked.asker == me);
    let writes = writes(rollout).into_iter().filter(|asked| asked.asker == me);
    UsageQuery {
        pages: pages.map(|asked| (asked.name, asked.query)).collect(),
        writes: writes.map(|asked| (asked.name, asked.query)).collect(),
    }
}

pub(super) fn broken_page(rollout: &Rollout, usage: &Usage) -> Option<UsageFault> {
    usage.pages.values().flatten().next()?;
    pages(rollout).into_iter().find_map(|(asked, place)| {
        Some(UsageFault::Page(format!("{place}, {}", usage.pages.get(&asked.name)?.as_ref()?)))
    })
}

pub(super) fn activities(rollout: &Rollout, usage: &Usage) -> Vec<(DatabaseName, WriteActivity)> {
    if usage.writes.is_empty() {
        return Vec::new();
    }
    let answered =
        |asked: Question<'_, WritesQuery>| Some((asked.query.database, *usage.writes.get(&asked.name)?));
    writes(rollout).into_iter().filter_map(answered).collect()
}

/// Whether an agent has yet to report on its pages.
pub(super) fn awaits_pages(state: &State, rollout: &Rollout, facts: &Facts) -> bool {
    let is_recent = |(at, now): (LogTime, LogTime)| now.0.abs_diff(at.0) < PAGES_WITHIN.0;
    state.floor() >= USAGE_FEATURE
        && finished(rollout).zip(facts.wall).is_some_and(is_recent)
        && pages(rollout).iter().any(|(asked, _)| {
            !facts.usage.pages.contains_key(&asked.name) && facts.is_alive(asked.asker, rollout)
        })
}
