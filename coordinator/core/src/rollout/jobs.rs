//! Running jobs in a rollout: how patient a stop is with them, and which of them were cut off.

use super::state::Rollout;
use crate::{
    ids::{MemberName, StepId},
    plan::{Action, Direction, Step},
};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The feature of `wait-for-jobs`.
pub const JOBS_FEATURE: u32 = 11;

/// Input of a stop, and of the health check after a start: the [`Occasion`], as JSON.
pub const OCCASION: &str = "jobs.occasion";

/// Output of a wait that has found a job running.
pub const JOBS_SEEN: &str = "jobs.seen";

/// Jobs that a member still ran when a wait for them ended.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RunningJobs {
    /// Services of timers, and workers that had to be killed.
    pub units: BTreeSet<String>,
    /// How many the profile's query and command have found.
    pub count: u64,
    /// Whether those have failed, so that there may be more.
    pub unknown: bool,
}

impl RunningJobs {
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// The output in which a step's member reports them, as JSON.
    pub fn key(step: StepId) -> String {
        format!("jobs.{step}")
    }
}

impl std::fmt::Display for RunningJobs {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let count = match self.count {
            0 => None,
            1 => Some("1 job".to_owned()),
            count => Some(format!("{count} jobs")),
        };
        let unknown = self.unknown.then(|| "possibly jobs that could not be counted".to_owned());
        f.write_str(&Vec::from_iter(self.units.iter().cloned().chain(count).chain(unknown)).join(", "))
    }
}

/// Why a member is stopped or started.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Occasion {
    /// As planned. These jobs have outlasted the wait before the outage, and get no second one.
    Planned { overdue: RunningJobs },
    /// An operator has ordered a rollback, which no failure of the site's commands may stop.
    Rollback,
    /// The release has failed here. Its commands may not work, and what it reports as running may never end.
    Failure,
}

impl Occasion {
    pub fn of(inputs: &BTreeMap<String, String>) -> Self {
        let given = inputs.get(OCCASION).and_then(|json| serde_json::from_str(json).ok());
        given.unwrap_or(Self::Planned { overdue: RunningJobs::default() })
    }
}

fn reported(rollout: &Rollout, step: &Step) -> Option<RunningJobs> {
    serde_json::from_str(rollout.outputs.get(&RunningJobs::key(step.id))?).ok()
}

pub(super) fn input(rollout: &Rollout, step: &Step) -> Option<(String, String)> {
    let service = match &step.action {
        Action::StopService(service) => service,
        _ if let Action::StartService(service) = &rollout.start_before(step)?.action => service,
        _ => return None,
    };
    service.job_wait()?;
    let occasion = match rollout.way_of(step.id) {
        Direction::Forward if rollout.set_aside_at(&service.member).is_some() => Occasion::Failure,
        Direction::Forward => {
            let is_wait =
                |wait: &&Step| matches!(wait.action, Action::WaitForJobs(_)) && wait.target == step.target;
            let overdue = rollout.plan.steps.iter().find(is_wait).and_then(|wait| reported(rollout, wait));
            Occasion::Planned { overdue: overdue.unwrap_or_default() }
        }
        _ if rollout.automatic.cause.is_some() => Occasion::Failure,
        _ => Occasion::Rollback,
    };
    Some((OCCASION.to_owned(), serde_json::to_string(&occasion).ok()?))
}

/// What the stops of the upgrade and of its rollback have ended unfinished.
pub fn cut_off(rollout: &Rollout) -> BTreeMap<MemberName, RunningJobs> {
    let mut all = BTreeMap::<_, RunningJobs>::new();
    for step in rollout.plan.every_step() {
        if let Action::StopService(stop) = &step.action
            && let Some(jobs) = reported(rollout, step)
        {
            let known = all.entry(stop.member.clone()).or_default();
            known.units.extend(jobs.units);
            // A job that was cut off may still be listed as running at the next stop.
            known.count = known.count.max(jobs.count);
            known.unknown |= jobs.unknown;
        }
    }
    all
}

/// The same as a sentence; none if nothing was cut off.
pub(super) fn cut_off_text(rollout: &Rollout) -> Option<String> {
    let each = Vec::from_iter(cut_off(rollout).iter().map(|(member, jobs)| format!("{jobs} on {member}")));
    (!each.is_empty()).then(|| format!("CUT OFF while running: {}.", each.join("; ")))
}
