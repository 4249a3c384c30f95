//! A member that fails after the migration is set aside: it is drained and stopped, and the others go on.
//!
//! Its failed step stays failed, and its later steps are passed over. Its agent keeps working for the others, so it may hold the
//! backup. When nothing else is left the rollout halts, with users served; `retry` then brings the member in.

use super::{
    apply::failed_steps,
    excluded::about,
    state::{Rollout, StepPhase},
};
use crate::{
    ids::{MemberName, StepId},
    plan::{ActionKind, Direction, Step},
};
use std::collections::BTreeMap;

/// Members, each with its first failed step.
pub(super) type Failed = BTreeMap<MemberName, StepId>;

impl Rollout {
    /// The failed step for which a member is set aside, if it is.
    pub fn set_aside_at(&self, member: &MemberName) -> Option<StepId> {
        let (step, attempt) = self.automatic.set_aside.get(member)?;
        let record = self.record(*step)?;
        let lasts = record.attempt == *attempt && matches!(record.phase, StepPhase::Failed { .. });
        (lasts && self.way() == Direction::Forward).then_some(*step)
    }

    pub fn set_aside(&self) -> impl Iterator<Item = &MemberName> {
        self.automatic.set_aside.keys().filter(|member| self.set_aside_at(member).is_some())
    }

    /// Whether a member that is set aside has been drained and stopped. A halt may come first.
    pub fn is_taken_out(&self, member: &MemberName) -> bool {
        let mut own = self.plan.steps.iter().filter(|step| takes_out(step) && about(step) == Some(member));
        own.all(|step| self.is_settled(step.id))
    }

    /// The failed step that keeps this one from being taken. No other step waits for either. A first start stays as it is too,
    /// because its restart would need the missing member.
    pub(super) fn passed_over_for(&self, step: &Step) -> Option<StepId> {
        if self.automatic.set_aside.is_empty() || self.way_of(step.id) != Direction::Forward {
            return None;
        }
        let member = if step.ends_stay { self.set_aside().next() } else { about(step) };
        self.set_aside_at(member.filter(|_| !takes_out(step))?)
    }

    /// Whether later steps may begin as far as this one is concerned.
    pub(super) fn is_behind(&self, id: StepId) -> bool {
        self.is_settled(id) || self.step(id).is_some_and(|step| self.passed_over_for(step).is_some())
    }

    /// Whether a step has failed that the rollout cannot go past.
    pub(super) fn is_stopped_by_failure(&self) -> bool {
        failed_steps(self).any(|id| !self.is_behind(id))
    }

    /// Whether some member has passed its health check with the new release, and has failed at nothing since.
    pub(super) fn has_sound_member(&self) -> bool {
        let failed: Vec<_> = failed_steps(self).filter_map(|id| about(self.step(id)?)).collect();
        let is_sound = |member: &MemberName| !self.excluded.has(member) && !failed.contains(&member);
        let has_passed =
            |check: &Step| !check.ends_stay && self.is_done(check.id) && self.start_before(check).is_some();
        self.plan.strategy.stops_all_members()
            && self.plan.steps.iter().any(|step| has_passed(step) && about(step).is_some_and(is_sound))
    }

    /// The steps of the upgrade that follow the migration.
    pub(super) fn after_migration(&self) -> impl Iterator<Item = &Step> {
        let is_last = |step: &&Step| step.action.kind() == ActionKind::CloseGrant && !step.ends_stay;
        let last = self.plan.steps.iter().rfind(is_last).map(|step| step.id);
        self.plan.steps.iter().filter(move |step| last.is_some_and(|last| step.id > last))
    }
}

/// Whether a step is repeated to set its member aside.
pub(super) fn takes_out(step: &Step) -> bool {
    !step.ends_stay && matches!(step.action.kind(), ActionKind::Drain | ActionKind::StopService)
}

/// Whether a step is repeated when its member comes back.
pub(super) fn brings_in(step: &Step) -> bool {
    !step.ends_stay
        && matches!(step.action.kind(), ActionKind::StartService | ActionKind::Prove | ActionKind::Admit)
}

/// Whether a step is about one of these members.
pub(super) fn concerns(step: &Step, failed: &Failed) -> bool {
    about(step).is_some_and(|member| failed.contains_key(member))
}

/// The members to set aside. None if anything else has failed too, or no member would be left.
pub(super) fn failed_members(rollout: &Rollout) -> Failed {
    let mut failed = Failed::new();
    for id in failed_steps(rollout).filter(|id| !rollout.is_behind(*id)) {
        let is_own = |step: &&Step| brings_in(step) || step.action.kind() == ActionKind::SwitchRelease;
        match rollout.after_migration().find(|step| step.id == id).filter(is_own).and_then(about) {
            Some(member) => drop(failed.entry(member.clone()).or_insert(id)),
            None => return Failed::new(),
        }
    }
    if left(rollout, &failed) == 0 { Failed::new() } else { failed }
}

/// With fewer members the old release serves users better, if a rollback is safe.
pub(super) fn leaves_enough(rollout: &Rollout, failed: &Failed) -> bool {
    let (left, floor) = (left(rollout, failed), rollout.plan.policy.exclude_floor.unwrap_or(1));
    2 * left >= rollout.plan.bound.members.len() && u32::try_from(left).is_ok_and(|left| left >= floor)
}

/// Workers serve nobody, so they count only where there is no balancer.
fn left(rollout: &Rollout, failed: &Failed) -> usize {
    let balancers = &rollout.plan.targets.balancers;
    let is_left = |member: &&MemberName| {
        !failed.contains_key(*member)
            && !rollout.excluded.has(member)
            && rollout.set_aside_at(member).is_none()
    };
    let left = Vec::from_iter(rollout.plan.bound.members.keys().filter(is_left));
    let serves = |member: &&MemberName| balancers.values().any(|spec| spec.servers.contains_key(*member));
    if balancers.is_empty() || left.iter().any(serves) { left.len() } else { 0 }
}
