//! Which members should be serving, and what their agents check of them.
//!
//! A health check that passed once says nothing a minute later. So every agent repeats it and sends the result with its signs of
//! life, and `rules::health` decides on that.

use super::{
    excluded::about,
    state::{Rollout, State, StepPhase, Stop},
};
use crate::{
    ids::{Attempt, MemberName, StepId},
    observe::{ExpectedService, HealthQuery},
    plan::{Action, ActionKind, Direction, Step, StepValue, Target, ready_of, service_of},
    profile::Profile,
    time::{LogTime, Millis},
    version::Version,
};
use std::collections::BTreeMap;

/// From this feature on agents report health, and `apply` lets evidence of failure outweigh an earlier success.
pub const OBSERVED_FEATURE: u32 = 8;

/// For how long after an upgrade or a rollback a failing member raises a notice, unless `policy.watch` says otherwise.
const WATCH: Millis = Millis::from_secs(24 * 3600);

/// The output that tells a start that it is repeated, so that an application which runs is the one that it started.
pub fn restart_mark(start: StepId) -> String {
    format!("restart.{start}")
}

/// Its value if the application has not passed its health check since it was started, and may still be starting.
pub(super) const UNCHECKED: &str = "unchecked";

/// The input that ends a health check at its first pass. Its member's agent does the settling after the admission.
pub const SETTLES_LATER: &str = "settles-later";

impl Rollout {
    /// The settling that users do not wait for: that of the first member to pass its health check.
    pub(super) fn settle_deferred(&self, check: &Step) -> Option<Millis> {
        let settle = self.plan.settle_in_service(check)?;
        let (StepPhase::Assigned { at: began, .. } | StepPhase::Done { began, .. }) = self.phase(check.id)?
        else {
            return None;
        };
        let passed_before = |step: &Step| {
            step.action.kind() == ActionKind::Prove
                && step.serial.is_some()
                && about(step) != about(check)
                && matches!(self.phase(step.id), Some(StepPhase::Done { ended, .. }) if ended <= began)
        };
        (!self.plan.way(self.way_of(check.id)).iter().any(passed_before)).then_some(settle)
    }

    /// The start whose result the health check `check` examines.
    pub(super) fn start_before(&self, check: &Step) -> Option<&Step> {
        if check.action.kind() != ActionKind::Prove {
            return None;
        }
        let before = self
            .plan
            .way(self.way_of(check.id))
            .iter()
            .rfind(|s| s.id < check.id && s.target == check.target)?;
        (before.action.kind() == ActionKind::StartService).then_some(before)
    }

    /// What should be running during the health check `check`.
    pub(super) fn expected_during(&self, check: &Step) -> Option<ExpectedService> {
        let Action::StartService(service) = &self.start_before(check)?.action else { return None };
        let releases =
            self.plan.every_step().filter(|step| step.target == check.target).filter_map(|step| match &step
                .action
            {
                Action::SwitchRelease(switch) => Some((switch.directory.clone(), switch.version.clone())),
                _ => None,
            });
        Some(ExpectedService { service: service.clone(), releases: releases.collect() })
    }

    /// Members that this rollout has started and has at most to admit, each with the health check that it passed. An admission
    /// would wait out its time limit for one that has died.
    pub(super) fn serving(&self) -> BTreeMap<&MemberName, &Step> {
        let (mut serving, mut previous) = (BTreeMap::new(), BTreeMap::new());
        let first_start = |member: &MemberName| {
            self.grants
                .keys()
                .any(|d| self.outputs.get(&StepValue::StayMember.of(d)).is_some_and(|m| m == member.as_str()))
        };
        for step in self.way_steps() {
            let Some(member) = about(step).filter(|member| !self.excluded.has(member)) else { continue };
            let kind = step.action.kind();
            let follows_start = previous.insert(member, kind) == Some(ActionKind::StartService);
            if self.is_done(step.id) {
                match kind {
                    // A first start that stays is not the member's service.
                    ActionKind::Prove if follows_start && (step.ends_stay || !first_start(member)) => {
                        serving.insert(member, step);
                    }
                    ActionKind::Drain | ActionKind::StopService => drop(serving.remove(member)),
                    _ => {}
                }
            } else if !self.is_settled(step.id)
                && !matches!(kind, ActionKind::KeepSetting | ActionKind::Admit)
            {
                serving.remove(member);
            }
        }
        serving
    }

    /// False for a rollback that has had no member to start or to admit, and so cannot be the cause of anything.
    pub(super) fn has_touched_members(&self) -> bool {
        let brings_back = |step: &Step| {
            matches!(step.action.kind(), ActionKind::StartService | ActionKind::Admit)
                && self.is_done(step.id)
        };
        self.way() == Direction::Forward || self.way_steps().iter().any(brings_back)
    }

    /// Whether a member is being started, and its health check has no result yet.
    pub(super) fn is_starting(&self) -> bool {
        let is_open = |step: &Step| {
            matches!(self.phase(step.id), Some(StepPhase::Pending | StepPhase::Assigned { .. }))
        };
        let has_begun = |start: &Step| {
            matches!(self.phase(start.id), Some(StepPhase::Assigned { .. } | StepPhase::Done { .. }))
        };
        self.way_steps().iter().any(|check| is_open(check) && self.start_before(check).is_some_and(has_begun))
    }

    /// Changes with each health check, each admission and the last step. A check that began before is not recent enough.
    pub(super) fn progress(&self) -> String {
        let steps = self.way_steps().iter();
        let admitted = steps
            .clone()
            .filter(|s| {
                matches!(s.action.kind(), ActionKind::Prove | ActionKind::Admit) && self.is_done(s.id)
            })
            .count();
        format!(
            "{}/{admitted}/{}/{}",
            self.id,
            self.failures,
            steps.clone().all(|step| self.is_settled(step.id))
        )
    }
}

/// The round in which `member` has to be checked now: empty between rollouts, none while it is not expected to serve.
pub fn round(state: &State, member: &MemberName) -> Option<String> {
    match &state.rollout {
        Some(rollout) => (rollout.serving().contains_key(member) || rollout.is_reopened_by_hand())
            .then(|| rollout.progress()),
        None => (!state.excluded.contains_key(member)).then(String::new),
    }
}

/// The attempt at a health check that `member` has yet to settle, and for how long it must stay healthy.
pub fn settling(state: &State, member: &MemberName) -> Option<((StepId, Attempt), Millis)> {
    let rollout = state.rollout.as_ref().filter(|rollout| rollout.plan.policy.settle_in_service)?;
    let check = *rollout.serving().get(member)?;
    Some(((check.id, rollout.record(check.id)?.attempt), rollout.settle_deferred(check)?))
}

/// What the agent of `member` checks: what its last start had to pass, while that still applies; else what the profile asks of the
/// installed version.
pub fn query(
    state: &State,
    profile: &Profile,
    member: &MemberName,
    installed: Option<&Version>,
) -> Option<HealthQuery> {
    let config = state.config.as_ref()?;
    let databases = config.spec.databases.clone();
    let own = Target::Member(member.clone());
    let mut rollouts = state.rollout.iter().chain(state.history.iter().rev().map(AsRef::as_ref));
    let passed = rollouts.find_map(|rollout| {
        let checks =
            rollout.way_steps().iter().rev().filter(|step| step.target == own && rollout.is_done(step.id));
        checks.into_iter().find_map(|check| Some((rollout, check, rollout.expected_during(check)?)))
    });
    if let Some((rollout, Step { action: Action::Prove(check), .. }, expected)) = passed {
        let in_force = rollout.plan.bound.cluster_version == config.version
            && installed == Some(&expected.service.version);
        if in_force || state.rollout.as_ref().is_some_and(|active| active.serving().contains_key(member)) {
            let probes = check.probes.iter().filter(|probe| probe.is_repeatable()).cloned().collect();
            return Some(HealthQuery { expected, probes, databases });
        }
    }
    let installed = installed?;
    let known =
        state.history.iter().flat_map(|rollout| [&rollout.plan.from, &rollout.plan.to]).chain([installed]);
    let directory = |version: &Version| {
        Some((profile.release_directory(&config.spec, member, version).ok()?, version.clone()))
    };
    let service = service_of(profile, &config.spec, member, installed).ok()?;
    let expected = ExpectedService { service, releases: known.filter_map(directory).collect() };
    Some(HealthQuery {
        expected,
        probes: ready_of(profile, &config.spec, member, installed).ok()?,
        databases,
    })
}

/// The rollout that was completed or rolled back so recently that a failing member is news about it.
pub fn watched(state: &State, now: LogTime) -> Option<&Rollout> {
    let last = state
        .history
        .iter()
        .rfind(|rollout| !rollout.plan.is_clean_up())
        .filter(|_| state.rollout.is_none())?;
    let watch = state.config.as_ref()?.spec.policy.watch.unwrap_or(WATCH);
    let is_recent = matches!(last.stop, Some(Stop::Ended { at }) if now.0.saturating_sub(at.0) < watch.0);
    (is_recent && last.has_touched_members()).then_some(last)
}
