//! A passed trial belongs to the content of the release that it tried.

use super::{Trial, TrialHistory, TrialVerdict, TrialWay, counting};
use crate::{
    ids::MemberName,
    plan::{
        Action, Plan, Who,
        action::{StageRelease, SwitchRelease},
    },
    time::LogTime,
};

impl Plan {
    fn actions_of(&self, member: &MemberName) -> impl Iterator<Item = &Action> + use<'_> {
        let who = Who::Member(member.clone());
        self.steps.iter().filter(move |step| step.who == who).map(|step| &step.action)
    }

    pub fn stage_of(&self, member: &MemberName) -> Option<&StageRelease> {
        self.actions_of(member).find_map(|action| match action {
            Action::StageRelease(stage) => Some(stage),
            _ => None,
        })
    }

    /// How a member switches to it, if releases are directories.
    pub fn link_switch_of(&self, member: &MemberName) -> Option<&SwitchRelease> {
        self.actions_of(member).find_map(|action| match action {
            Action::SwitchRelease(switch) if switch.release.is_none() => Some(switch),
            _ => None,
        })
    }
}

impl Trial {
    pub fn passed(&self) -> bool {
        self.end.as_ref().is_some_and(|end| end.verdict == TrialVerdict::Succeeded)
    }

    /// Whether it had ended when the plan was made.
    pub fn precedes(&self, plan: &Plan) -> bool {
        self.end.as_ref().is_some_and(|end| end.at <= plan.observed)
    }
}

impl TrialHistory {
    /// The last of the passed trials of a plan's databases, if it names the release that it tried. None if one has failed.
    pub fn vouching(&self, plan: &Plan) -> Option<&Trial> {
        let trials = counting(plan, self, plan.observed);
        let all_passed = trials.iter().all(|(_, trial)| trial.passed());
        let ended = |trial: &&Trial| trial.end.as_ref().map_or(LogTime(0), |end| end.at);
        let last = trials.into_iter().map(|(_, trial)| trial).max_by_key(ended);
        last.filter(|trial| all_passed && !trial.report.release.is_empty())
    }

    /// That trial, if the plan does not ask for its release: the release had changed, or the trial came later.
    pub fn unexpected(&self, plan: &Plan) -> Option<&Trial> {
        self.vouching(plan)
            .filter(|trial| plan.stage_of(&trial.on).is_some_and(|stage| stage.tree != trial.report.release))
    }

    /// The trials from which the plan's steps can be derived again.
    #[must_use]
    pub fn expected_by(self, plan: &Plan) -> Self {
        let earlier = if self.unexpected(plan).is_some() { self.ended_by(plan.observed) } else { self };
        if earlier.unexpected(plan).is_some() { earlier.without(&TrialWay::of(plan)) } else { earlier }
    }
}
