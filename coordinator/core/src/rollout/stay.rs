//! A first start that stays in service after its upgrade, and the steps that end that.
//!
//! They count as not needed until the executor has said that the login is kept. So wherever the first start did not stay (it
//! failed, its node was lost, a person recorded it as done) the rollout is the one that it would be without them.

use super::{
    excluded::about,
    state::{Rollout, StepPhase, TemporaryChange},
};
use crate::{
    ids::{MemberName, StepId},
    plan::{ActionKind, ChangeKey, Step, StepValue, Target},
};

impl Rollout {
    /// The member whose first start has kept its login.
    fn stayed(&self) -> Option<&MemberName> {
        let mut grants = self.grants.iter();
        let kept = grants.find(|(database, _)| self.outputs.contains_key(&StepValue::StayLogin.of(database)));
        kept.map(|(_, grant)| &grant.member)
    }

    /// Whether a step would end a stay that there is not.
    pub fn ends_no_stay(&self, step: &Step) -> bool {
        step.ends_stay
            && self.stayed().is_none_or(|stayed| about(step).is_some_and(|member| member != stayed))
    }

    /// Makes those steps of the way forward due that end the stay, if there is one.
    pub(super) fn begin_stay(&mut self) {
        let plan = self.plan.clone();
        for step in plan.steps.iter().filter(|step| step.ends_stay) {
            if !self.ends_no_stay(step)
                && !self.is_spared(step)
                && let Some(record) = self.steps.get_mut(&step.id)
                && record.phase == StepPhase::NotNeeded
            {
                record.phase = StepPhase::Pending;
            }
        }
    }

    /// Answers what is done again with a health check or an admission that has failed of a first start: its member's start and
    /// every health check since. Nothing restarts a first start that has died, so that start is the service's then. One that lives
    /// is given up for a failed health check alone, and only while no user can be there.
    pub(super) fn start_anew(&mut self, failed: StepId) -> Vec<StepId> {
        let (plan, mut grants) = (self.plan.clone(), self.grants.iter());
        let in_place =
            grants.find(|(database, _)| self.outputs.contains_key(&StepValue::StayMember.of(database)));
        let Some((database, member)) =
            in_place.map(|(database, grant)| (database.clone(), grant.member.clone()))
        else {
            return Vec::new();
        };
        let is = |step: &Step, kind: ActionKind| step.action.kind() == kind;
        let steps = plan.steps.iter().filter(|step| !step.ends_stay && about(step) == Some(&member));
        let up = steps.skip_while(|step| !is(step, ActionKind::StartService));
        let admitting = up.clone().any(|step| is(step, ActionKind::Admit) && self.is_tried(step.id));
        match up.clone().find(|step| step.id == failed).map(|step| step.action.kind()) {
            Some(ActionKind::Prove) if !admitting => {
                drop(self.outputs.remove(&StepValue::StayUnit.of(&database)))
            }
            Some(ActionKind::Admit) => {}
            _ => return Vec::new(),
        }
        self.outputs.remove(&StepValue::StayMember.of(&database));
        up.filter(|step| step.id < failed && !is(step, ActionKind::Admit)).map(|step| step.id).collect()
    }

    /// How many others must get users before the first start is drained: one, unless there is none to wait for, because all are
    /// left out or were out before the rollout.
    pub(super) fn floor_after_stay(&self, drain: &Step) -> Option<u32> {
        let Target::Balancer(balancer, member) = &drain.target else { return None };
        let comes = |other: &MemberName| {
            let key = ChangeKey(Target::Balancer(balancer.clone(), other.clone()).to_string());
            other != member
                && !self.excluded.has(other)
                && !self.temporary_changes.get(&key).is_some_and(TemporaryChange::was_out)
        };
        self.plan.targets.balancers.get(balancer)?.servers.keys().any(comes).then_some(1)
    }
}
