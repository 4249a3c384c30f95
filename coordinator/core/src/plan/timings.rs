//! Measured times: what the steps of a finished rollout took, and what a plan makes of that.
//!
//! Knows steps and numbers. That the rollout behind them was a rehearsal on clones is the word of who brings them.

use super::{ActionKind, Plan, Step, Strategy, Target, hash, limits};
use crate::{
    fault::{Fault, FaultCode, Report},
    ids::{ClusterId, ClusterName, DatabaseName, Digest, PlanHash, ProfileName, StepId},
    time::Millis,
    version::Version,
};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The format of timings files this version reads and writes.
const FORMAT: u32 = 1;

/// How long the way forward of one plan took. Its file is the canonical JSON of this value.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Timings {
    /// Format of the file; 1.
    pub timings: u32,
    pub cluster_id: ClusterId,
    pub cluster: ClusterName,
    pub plan: PlanHash,
    pub profile: ProfileName,
    /// BLAKE3 of the profile.
    pub profile_digest: String,
    pub strategy: Strategy,
    pub from: Version,
    pub to: Version,
    /// Every kind of step once.
    pub steps: Vec<Measured>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Measured {
    pub step: Slot,
    /// From its assignment to its committed outcome; of several members the slowest.
    pub took: Millis,
}

/// What a step is in every cluster of one profile, whatever its members and balancers are called.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Slot {
    pub stage: String,
    pub action: ActionKind,
    pub on: TargetRole,
    /// Counts the steps of this action that the stage has for one target, from 1.
    pub nth: u32,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum TargetRole {
    Member,
    Balancer,
    Maintenance,
    /// The database of this name: one may be a hundred times as large as another.
    Database(DatabaseName),
}

/// Where a plan's times come from.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rehearsed {
    /// BLAKE3 of the timings file.
    pub timings: Digest,
    /// The cluster that was measured, for people.
    pub cluster: ClusterName,
    /// How many steps of the way forward have a measured time.
    pub steps: u32,
}

impl Timings {
    /// What the way forward of `plan` took, as far as `took` knows its steps.
    pub fn new(plan: &Plan, took: impl Fn(StepId) -> Option<Millis>) -> Self {
        let mut slowest: BTreeMap<Slot, Millis> = BTreeMap::new();
        for (slot, step) in slots(&plan.steps).into_iter().zip(&plan.steps) {
            if let Some(took) = took(step.id).filter(|_| !waits_for_people(step)) {
                let known = slowest.entry(slot).or_default();
                *known = took.max(*known);
            }
        }
        Self {
            timings: FORMAT,
            cluster_id: plan.bound.cluster_id.clone(),
            cluster: plan.cluster.clone(),
            plan: plan.hash.clone(),
            profile: plan.bound.profile.clone(),
            profile_digest: plan.bound.profile_digest.clone(),
            strategy: plan.strategy,
            from: plan.from.clone(),
            to: plan.to.clone(),
            steps: slowest.into_iter().map(|(step, took)| Measured { step, took }).collect(),
        }
    }

    pub fn text(&self) -> String {
        hash::text(self)
    }

    /// Whether they are of the way that `plan` goes.
    pub fn fits(&self, plan: &Plan) -> bool {
        (&self.profile_digest, self.strategy, &self.from, &self.to)
            == (&plan.bound.profile_digest, plan.strategy, &plan.from, &plan.to)
    }

    /// Gives the way forward of a plan these times. Its hash is not recomputed.
    pub(super) fn put_on(&self, plan: &mut Plan) -> Result<(), Report> {
        if !self.fits(plan) {
            return Err(Report::one(self.of_another_way(plan)));
        }
        let known: BTreeMap<&Slot, Millis> = self.steps.iter().map(|m| (&m.step, m.took)).collect();
        let mut steps = 0;
        for (slot, step) in slots(&plan.steps).into_iter().zip(&mut plan.steps) {
            if let Some(took) = known.get(&slot) {
                step.estimate = *took;
                step.deadline = limits::measured(step.deadline, *took);
                steps += 1;
            }
        }
        let timings = Digest::of(self.text().as_bytes());
        plan.bound.rehearsed = Some(Rehearsed { timings, cluster: self.cluster.clone(), steps });
        Ok(())
    }

    /// Gives the way forward of a plan the times that the same steps took in an earlier upgrade; answers whether there were any.
    /// Limits stay, and of a migration the longer time counts: this one is another.
    pub(super) fn remind(&self, plan: &mut Plan) -> bool {
        let known: BTreeMap<&Slot, Millis> = self.steps.iter().map(|m| (&m.step, m.took)).collect();
        let mut reminded = false;
        for (slot, step) in slots(&plan.steps).into_iter().zip(&mut plan.steps) {
            let Some(took) = known.get(&slot) else { continue };
            let migrates = step.action.kind() == ActionKind::UpgradeDatabase;
            step.estimate = if migrates { step.estimate.max(*took) } else { *took };
            reminded = true;
        }
        reminded
    }

    fn of_another_way(&self, plan: &Plan) -> Fault {
        let way = |strategy: Strategy, from: &Version, to: &Version, profile: &ProfileName, digest: &str| {
            let digest = digest.get(..8).unwrap_or_default();
            format!("{} from {from} to {to} by profile {profile} ({digest})", strategy.as_str())
        };
        let bound = &plan.bound;
        Fault::new(FaultCode::TimingsOther, "the timings were measured for a different upgrade")
            .found(way(self.strategy, &self.from, &self.to, &self.profile, &self.profile_digest))
            .allowed(way(plan.strategy, &plan.from, &plan.to, &bound.profile, &bound.profile_digest))
            .help("rehearse this upgrade on clones, or plan without --timings")
    }
}

pub fn read_timings(file: &str, text: &str) -> Result<Timings, Report> {
    let fault = |found: String| {
        let fault = Fault::new(FaultCode::TimingsUnreadable, format!("{file} holds no timings"));
        Report::one(fault.found(found).help("give the file that `lockkeeper rehearse` wrote"))
    };
    let timings: Timings =
        serde_json::from_slice(text.as_bytes()).map_err(|error| fault(error.to_string()))?;
    if timings.timings == FORMAT { Ok(timings) } else { Err(fault(format!("format {}", timings.timings))) }
}

fn slots(steps: &[Step]) -> Vec<Slot> {
    let mut counts: BTreeMap<(&str, ActionKind, &Target), u32> = BTreeMap::new();
    let mut slots = Vec::with_capacity(steps.len());
    for step in steps {
        let action = step.action.kind();
        let nth = counts.entry((step.stage.as_str(), action, &step.target)).or_insert(0);
        *nth += 1;
        slots.push(Slot { stage: step.stage.clone(), action, on: role(&step.target), nth: *nth });
    }
    slots
}

fn role(target: &Target) -> TargetRole {
    match target {
        Target::Member(_) => TargetRole::Member,
        Target::Balancer(_, _) => TargetRole::Balancer,
        Target::Maintenance(_) => TargetRole::Maintenance,
        Target::Database(database) => TargetRole::Database(database.clone()),
    }
}

/// Clones have no users or jobs to wait for, and the time that a person or a job took one day says nothing of another.
fn waits_for_people(step: &Step) -> bool {
    matches!(step.action.kind(), ActionKind::Drain | ActionKind::WaitForJobs)
        || !step.by_hand().is_empty()
        || !step.dialog().is_empty()
}
