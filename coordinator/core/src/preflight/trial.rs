//! Whether an upgrade still needs a trial, or an acknowledgement of what one has found.

use super::{Finding, FindingVerdict, Looks, code, gate};
use crate::{
    fault::FaultCode,
    ids::DatabaseName,
    observe::APPLICATION,
    plan::{
        Action, Plan,
        trial::{LOST_ROWS_FEATURE, TrialHistory, TrialWay, against, backup_only, order},
    },
    rollout::files::has_own_commands,
    spec::trial::TrialSettings,
    step::release::ReleaseKind,
    time::LogTime,
};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "trial", rename_all = "kebab-case")]
pub enum TrialNeed {
    Impossible {
        reasons: Vec<String>,
    },
    Passed,
    /// None has.
    Needed {
        /// Whether one had, but its release has been changed or rolled back since.
        outdated: bool,
        /// What keeps the plan from starting without another one.
        objections: Vec<Finding>,
    },
}

/// By the trials that are known. `required`: the policy demands one that has passed.
pub fn need(plan: &Plan, mut known: TrialHistory, now: LogTime, required: bool) -> TrialNeed {
    let member = plan.bound.members.keys().next();
    if let Some(report) = member.and_then(|member| order(plan, member, &TrialSettings::default()).err()) {
        return TrialNeed::Impossible {
            reasons: report.faults.into_iter().map(|fault| fault.found).collect(),
        };
    }
    let limited = backup_only(plan);
    if !limited.is_empty() {
        let reason = |database| {
            format!("the migration of {database} cannot be tried, only its backup, by lockkeeper trial")
        };
        return TrialNeed::Impossible { reasons: limited.into_iter().map(reason).collect() };
    }
    let outdated = known.unexpected(plan).is_some_and(|trial| trial.precedes(plan));
    if outdated {
        known = known.without(&TrialWay::of(plan));
    }
    if against(plan, &known, now, true).is_empty() {
        return TrialNeed::Passed;
    }
    TrialNeed::Needed { outdated, objections: gate::trials(plan, &known, now, required) }
}

/// JGroups, which Keycloak and others embed, lists its running nodes here. Every clean stop of a cluster empties it.
const NODE_LIST: &str = "jgroups_ping";

fn migrated(plan: &Plan) -> BTreeSet<&DatabaseName> {
    plan.migrated().collect()
}

/// A finding for each database in which the plan's migration is known to empty a table that the cluster file does not list.
pub fn lost_rows(plan: &Plan, known: &TrialHistory, settings: &TrialSettings) -> Vec<Finding> {
    let remedy = "if that is normal for these tables, list them as trial.may_empty in the cluster file";
    let normal = [&settings.may_empty[..], &[NODE_LIST.to_owned()]].concat();
    let found = migrated(plan).into_iter().filter_map(|database| {
        let text = known.lost_rows(database, &TrialWay::of(plan))?.summary(&normal)?;
        Some(Finding::new(database.as_str(), FindingVerdict::Blocked, code::ROWS_LOST, text, remedy))
    });
    found.collect()
}

/// A finding if the site has data among its files, and neither a trial nor tracing tells what the migration does to them.
pub fn unsaved_files(plan: &Plan, known: &TrialHistory, looks: &Looks) -> Option<Finding> {
    let data = plan.steps.iter().find_map(|step| match &step.action {
        Action::SwitchRelease(switch) => match switch.release.as_ref().map(|release| &release.kind) {
            Some(ReleaseKind::InPlace(spec)) => spec.data.first(),
            _ => switch.data.first(),
        },
        _ => None,
    })?;
    let written = known.vouching(plan).and_then(|trial| trial.report.written.as_ref());
    if migrated(plan).is_empty() || written.is_some_and(|written| written.complete) {
        return None;
    }
    let untraced = looks.iter().find(|(_, look)| look.as_ref().is_ok_and(|facts| facts.cannot_trace));
    let trial = format!("run lockkeeper trial --to {}", plan.to);
    let (why, remedy) = if let Some((member, _)) = untraced {
        (format!("the agent on {member} is not root"), "run the agents as root".to_owned())
    } else if plan.steps.iter().any(|step| step.begins_stay().is_some()) {
        ("its first start stays in service".to_owned(), format!("{trial}, or set stays = false"))
    } else if has_own_commands(plan) {
        ("the profile changes the members by its own commands".to_owned(), trial)
    } else {
        return None;
    };
    let text = format!(
        "a rollback could not undo changes to release.data, such as {data}: no trial has listed all files that the migration changes, and it cannot be traced because {why}"
    );
    Some(Finding::new(APPLICATION, FindingVerdict::Blocked, code::NOT_CARRIED, text, remedy))
}

/// A finding for each passed trial that counted no rows, once the cluster's `feature` level says that a new one would.
pub fn uncounted(plan: &Plan, known: &TrialHistory, now: LogTime, feature: u32) -> Vec<Finding> {
    let is_uncounted = |database: &&DatabaseName| {
        let trial =
            known.deciding(database, &TrialWay::of(plan), now).filter(|_| feature >= LOST_ROWS_FEATURE);
        trial.is_some_and(|trial| {
            trial.passed() && !trial.report.backup_only && trial.report.lost_rows.is_none()
        })
    };
    let text = "its trial dates from before the agents were updated, and does not show whether the migration empties a table";
    let (code, again) = (FaultCode::NotTried.to_string(), format!("lockkeeper trial --to {}", plan.to));
    let found = migrated(plan).into_iter().filter(is_uncounted);
    found
        .map(|database| Finding::new(database.as_str(), FindingVerdict::Blocked, &code, text, &again))
        .collect()
}
