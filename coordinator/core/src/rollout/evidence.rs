//! What steps are told, so that a member gets users and starts its workers only with working pages.

use super::{
    automatic::RECOVERY_FEATURE,
    excluded::about,
    state::{Rollout, State},
    usage::USAGE_FEATURE,
};
use crate::{
    ids::{BalancerName, MemberName},
    observe::PagesQuery,
    plan::{
        Action, ActionKind, Direction, Step,
        action::{BalancerServer, Probe},
        trial::{PageStatus, StartState},
    },
};
use serde::{Deserialize, Serialize};

/// Input of staging: a [`PageSurvey`] of the running release, as JSON.
pub const SURVEY_PAGES: &str = "pages.survey";

/// Input of a balancer's first drain: the paths to ask the balancer for, as a JSON list.
pub const SURVEY_FRONT: &str = "pages.survey-front";

/// Input of a health check: the pages that worked before, as a JSON list of [`PageStatus`].
pub const PASS_PAGES: &str = "pages.pass";

/// Input of the first start after the migration: only these units start before the health check has passed. A JSON list; if it
/// is empty, only timers and path units wait.
pub const FIRST_UNITS: &str = "units.first";

/// Input of a stop: report whether a boot would start the application [unguarded](super::absent::unguarded_key).
pub const NOTES_BOOT: &str = "boot.note";

/// Which pages to ask for, and where.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct PageSurvey {
    pub paths: Vec<String>,
    /// The health check of the running release, which has its address.
    pub probes: Vec<Probe>,
}

/// The output of staging with a member's pages, as in [`PASS_PAGES`].
pub fn pages_key(member: &MemberName) -> String {
    format!("pages.{member}")
}

/// The output of a balancer's first drain: a [`PagesQuery`] with what users got from it, as JSON.
pub fn front_key(balancer: &BalancerName) -> String {
    format!("pages.front/{balancer}")
}

pub(super) fn input(state: &State, rollout: &Rollout, step: &Step) -> Option<(String, String)> {
    let plan = &rollout.plan;
    let applies = state.floor() >= RECOVERY_FEATURE
        && plan.from != plan.to
        && rollout.way_of(step.id) == Direction::Forward;
    let member = about(step).filter(|_| applies)?;
    let (name, json) = match &step.action {
        Action::StageRelease(_) => (SURVEY_PAGES, serde_json::to_string(&survey(state, rollout, member)?)),
        Action::Prove(_) if rollout.start_before(step).is_some() => (PASS_PAGES, pages(rollout, member)?),
        Action::Drain(at) if state.floor() >= USAGE_FEATURE => {
            (SURVEY_FRONT, serde_json::to_string(&front_paths(rollout, step, at)?))
        }
        Action::StartService(_) => (FIRST_UNITS, serde_json::to_string(first_units(rollout, step)?)),
        Action::StopService(_) => (NOTES_BOOT, Ok(String::new())),
        _ => return None,
    };
    Some((name.to_owned(), json.ok()?))
}

/// The health check of the old release.
fn old_probes(rollout: &Rollout, member: &MemberName) -> Option<Vec<Probe>> {
    rollout.plan.undo.iter().find_map(|step| match &step.action {
        Action::Prove(check) if about(step) == Some(member) => Some(check.probes.clone()),
        _ => None,
    })
}

fn survey(state: &State, rollout: &Rollout, member: &MemberName) -> Option<PageSurvey> {
    let probes = old_probes(rollout, member)?;
    Some(PageSurvey { paths: state.config.as_ref()?.spec.trial.page_paths(&probes), probes })
}

/// The pages that the old release had on this member.
pub(super) fn own_pages(rollout: &Rollout, member: &MemberName) -> Option<PagesQuery> {
    let pages = serde_json::from_str(rollout.outputs.get(&pages_key(member))?).ok()?;
    Some(PagesQuery { probes: old_probes(rollout, member)?, pages, only_assets: false })
}

/// The pages that name scripts or style sheets of the site, while the old release still serves them.
fn front_paths(rollout: &Rollout, drain: &Step, at: &BalancerServer) -> Option<Vec<String>> {
    let is_here =
        |step: &&Step| matches!(&step.action, Action::Drain(other) if other.balancer == at.balancer);
    rollout.plan.steps.iter().find(is_here).filter(|first| first.id == drain.id)?;
    if rollout.outputs.contains_key(&super::responses::before_key(at)) {
        return None;
    }
    let has_assets =
        |page: &PageStatus| page.old_detail.as_ref().is_some_and(|old| old.loaded > 0 || old.missing > 0);
    let pages = own_pages(rollout, &at.member)?.pages.into_iter().filter(has_assets);
    Some(Vec::from_iter(pages.map(|page| page.path))).filter(|paths| !paths.is_empty())
}

/// As the member itself answered them, or else as the host of the trial did.
fn pages(rollout: &Rollout, member: &MemberName) -> Option<serde_json::Result<String>> {
    if let Some(own) = rollout.outputs.get(&pages_key(member)) {
        return Some(Ok(own.clone()));
    }
    let is_balanced = !rollout.plan.targets.balancers.values().all(|spec| !spec.servers.contains_key(member));
    let trial =
        rollout.trials.values().find(|trial| trial.passed() && (is_balanced || trial.on == *member))?;
    Some(serde_json::to_string(&Vec::from_iter(trial.report.pages.iter().map(PageStatus::before))))
}

/// A trial that started the release has shown which units its health check needs.
fn first_units<'a>(rollout: &'a Rollout, start: &Step) -> Option<&'a [String]> {
    let is_checked = |step: &Step| rollout.start_before(step).is_some_and(|before| before.id == start.id);
    let is_first = !rollout.plan.policy.on_failure.is_halt()
        && !start.ends_stay
        && !rollout.has_sound_member()
        && rollout.after_migration().any(|step| step.action.kind() == ActionKind::Prove && is_checked(step));
    let trial = rollout.trials.values().find(|trial| trial.report.start == Some(StartState::Healthy));
    is_first.then(|| trial.map_or(&[][..], |trial| &trial.report.started_units))
}
