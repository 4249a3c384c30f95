//! What `lockkeeper rollback` would take back now, and how.
//!
//! A rollout that has ended is opened again and takes the rollback steps of its own plan, which were approved with it. So it keeps
//! its backup, its number and its history, and agents do nothing that they would not do before the end.

use super::{
    Cause,
    keeping::AcceptedLosses,
    rejection::Rejection,
    state::{Rollout, State, Status, StepPhase},
};
use crate::{
    cluster::ClusterSpec,
    ids::{BalancerName, DatabaseName, Digest, MemberName, PlanHash},
    plan::{ActionKind, Direction, PlanPolicy, Step, StepValue, Strategy, Target},
    spec::BalancerKind,
    time::LogTime,
    version::Version,
};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

pub const ROLLBACK_FEATURE: u32 = 8;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Method {
    /// No database was migrated: the temporary changes are reverted.
    Abort,
    /// All members are stopped, and the backup is restored.
    Restore,
    /// Of a rolling upgrade: one member after another gets the old release.
    SwitchBack,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RollbackRecord {
    /// When the rollout had ended before, if it had.
    pub ended_before: Option<LogTime>,
    /// The loss was announced and accepted while users still wrote, so it is not asked about again with users out.
    pub loss_accepted: bool,
    /// The same for single databases and tables.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub accepted: AcceptedLosses,
    /// `restore` has ordered that later writes are discarded, although they could be kept.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub discards: bool,
}

impl RollbackRecord {
    /// What was accepted no longer counts.
    pub(super) fn withdraw(&mut self) {
        self.loss_accepted = false;
        self.accepted.clear();
    }
}

impl Rollout {
    pub fn rollback_method(&self) -> Method {
        match self.plan.strategy {
            Strategy::Rolling if self.plan.from != self.plan.to => Method::SwitchBack,
            Strategy::Offline if self.no_return().is_some() => Method::Restore,
            Strategy::Offline | Strategy::Rolling => Method::Abort,
        }
    }

    /// Members that a rolling upgrade has given the new release and not taken it from.
    pub(super) fn switched(&self) -> BTreeSet<MemberName> {
        let of = |steps: &[Step], counts: &dyn Fn(&Step) -> bool| -> BTreeSet<MemberName> {
            let switches =
                steps.iter().filter(|step| step.action.kind() == ActionKind::SwitchRelease && counts(step));
            switches
                .filter_map(|step| {
                    if let Target::Member(member) = &step.target { Some(member.clone()) } else { None }
                })
                .collect()
        };
        &of(&self.plan.steps, &|step| self.is_tried(step.id) && !self.is_spared(step))
            - &of(&self.plan.undo, &|step| self.is_done(step.id))
    }

    /// Whether it has turned back, but leaves members with the new release, as the abort of a rolling upgrade does.
    pub(super) fn leaves_upgraded(&self) -> bool {
        let switched = self.switched();
        self.plan.undo.iter().any(|step| {
            step.action.kind() == ActionKind::SwitchRelease
                && self.phase(step.id) == Some(&StepPhase::NotNeeded)
                && matches!(&step.target, Target::Member(member) if switched.contains(member))
        })
    }

    /// Whether it takes back a release that was installed or has failed. Otherwise turning back is only an abort.
    pub(crate) fn is_rollback(&self) -> bool {
        match self.way() {
            Direction::Forward => false,
            Direction::Restore => true,
            Direction::Undo if self.automatic.cause.is_some() => true,
            Direction::Undo => self.has_tried(ActionKind::SwitchRelease) && !self.leaves_upgraded(),
        }
    }

    /// Whether an agent has a step of a migration attempt. A restore has to wait for its end.
    pub fn is_migrating(&self) -> bool {
        let assigned = |step: &Step| matches!(self.phase(step.id), Some(StepPhase::Assigned { .. }));
        self.plan.steps.iter().any(|step| step.grant.is_some() && assigned(step))
    }

    /// Whether users could write to a database since its backup.
    pub fn was_opened(&self, database: &DatabaseName) -> bool {
        self.is_exposed(database) || self.outputs.contains_key(&StepValue::OpenedMark.of(database))
    }

    /// Whether the other members are still brought up when this step of a rollback fails. Users are out, and need only one.
    /// After a failed start command the member may still be starting, so no other one may.
    pub(super) fn goes_on_past(&self, step: &Step) -> bool {
        self.plan.strategy.stops_all_members()
            && step.serial.is_some()
            && !step.ends_stay
            && self.way_of(step.id) != Direction::Forward
            && matches!(step.action.kind(), ActionKind::Prove | ActionKind::Admit)
    }

    pub(super) fn has_tried(&self, kind: ActionKind) -> bool {
        self.plan.steps.iter().any(|step| step.action.kind() == kind && self.is_tried(step.id))
    }
}

/// The rollout that a rollback is about: the active one, else the last that changed the version.
///
/// Only with `to` does it look past one that was taken back already, so that repeating the command never goes a version further.
pub fn candidate<'a>(state: &'a State, to: Option<&Version>) -> Result<&'a Rollout, Rejection> {
    let found = state.rollout.as_ref().map_or_else(|| last_upgrade(state, to.is_some()), Ok);
    let found = found.map_err(Rejection::NoRollback)?;
    match to {
        Some(to) if *to != found.plan.from => Err(Rejection::NoRollback(Cause::OtherVersion {
            rollout: found.id,
            from: found.plan.from.clone(),
            wanted: to.clone(),
        })),
        Some(_) | None => Ok(found),
    }
}

fn last_upgrade(state: &State, further: bool) -> Result<&Rollout, Cause> {
    for rollout in state.history.iter().rev() {
        let (id, plan) = (rollout.id, &rollout.plan);
        if rollout.has_tried(ActionKind::CleanUp) {
            return Err(Cause::MadeFinal { rollout: id });
        }
        if plan.adopt.is_some() {
            return Err(Cause::Adopted { rollout: id });
        }
        let stands = match rollout.rollback_method() {
            Method::SwitchBack => !rollout.switched().is_empty(),
            Method::Restore => matches!(rollout.status(), Status::Completed { .. }),
            Method::Abort => false,
        };
        if stands {
            return still_fits(state, rollout).map(|()| rollout.as_ref());
        }
        if rollout.way() == Direction::Forward && plan.from != plan.to {
            return Err(Cause::NoRollbackSteps { rollout: id, from: plan.from.clone() });
        }
        if rollout.way() != Direction::Forward && further && rollout.has_tried(ActionKind::Backup) {
            return Err(Cause::LaterBackup { rollout: id, from: plan.from.clone() });
        }
        if rollout.way() != Direction::Forward && !further {
            let status = rollout.status().word().to_owned();
            return Err(Cause::AlreadyRolledBack { rollout: id, status, from: plan.from.clone() });
        }
    }
    Err(Cause::NoUpgrade)
}

/// Its steps must still reach every member, server and database.
fn still_fits(state: &State, rollout: &Rollout) -> Result<(), Cause> {
    if let Some(member) = state.excluded.keys().find(|member| !rollout.excluded.has(member)) {
        return Err(Cause::ExcludedSince { member: member.clone() });
    }
    let spec: &ClusterSpec = &state.config.as_ref().ok_or(Cause::NoClusterFile)?.spec;
    RollbackNeeds::of(state, rollout).met_by(spec)
}

/// What the rollback of a rollout that has ended needs of the cluster file.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct RollbackNeeds {
    pub to: Version,
    members: BTreeSet<MemberName>,
    excluded: BTreeSet<MemberName>,
    /// With the name and the servers of each.
    databases: BTreeMap<DatabaseName, (String, Vec<String>)>,
    balancers: BTreeMap<BalancerName, BalancerKind>,
}

impl RollbackNeeds {
    /// Of the rollback that is possible now, between rollouts.
    pub fn now(state: &State) -> Option<Self> {
        let rollout = last_upgrade(state, true).ok().filter(|_| state.rollout.is_none())?;
        Some(Self::of(state, rollout))
    }

    fn of(state: &State, rollout: &Rollout) -> Self {
        let (plan, targets) = (&rollout.plan, &rollout.plan.targets);
        let databases = targets.databases.iter();
        Self {
            to: plan.from.clone(),
            members: plan
                .bound
                .members
                .keys()
                .filter(|member| !rollout.excluded.has(member))
                .cloned()
                .collect(),
            excluded: state.excluded.keys().cloned().collect(),
            databases: databases
                .map(|(key, spec)| (key.clone(), (spec.name.clone(), spec.instances.clone())))
                .collect(),
            balancers: targets
                .balancers
                .iter()
                .map(|(name, spec)| (name.clone(), spec.kind.clone()))
                .collect(),
        }
    }

    /// Why the rollback is impossible under this cluster file, if it is.
    pub fn met_by(&self, spec: &ClusterSpec) -> Result<(), Cause> {
        let now: BTreeSet<_> =
            spec.members.keys().filter(|member| !self.excluded.contains(*member)).cloned().collect();
        if let Some(member) = now.symmetric_difference(&self.members).next() {
            return Err(Cause::MembersChanged { member: member.clone() });
        }
        // Servers come and go; the fencing table tells whether they hold the same database.
        let same_databases = spec.databases.keys().eq(self.databases.keys())
            && spec.databases.values().zip(self.databases.values()).all(|(now, (name, instances))| {
                now.name == *name && now.instances.iter().any(|instance| instances.contains(instance))
            });
        if !same_databases || !spec.balancers.iter().map(|(name, b)| (name, &b.kind)).eq(&self.balancers) {
            return Err(Cause::TargetsChanged);
        }
        Ok(())
    }
}

/// What is approved for the rollback of a rollout that has ended, and the policy that applies to that. Another cluster file voids
/// it.
pub fn approval_subject(state: &State, rollout: &Rollout) -> (PlanHash, PlanPolicy) {
    let mut policy = rollout.plan.policy.clone();
    if let Some(config) = &state.config {
        (policy.approvals, policy.four_eyes) = (config.spec.policy.approvals, config.spec.policy.four_eyes);
    }
    let version = state.config.as_ref().map_or(0, |config| config.version);
    let subject = format!("rollback\n{}\n{}\n{version}", rollout.id, rollout.plan.hash);
    (PlanHash(Digest::of(subject.as_bytes()).0), policy)
}
