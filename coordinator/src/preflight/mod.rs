//! Runs the preflight checks. What is asked, and what the answers mean, is decided in [`lockkeeper_core::preflight`].

mod after_completion;
mod ask;
pub mod recheck;
mod rollback_look;
mod site_look;

pub use ask::examine;

use crate::{api::Api, limits, planning};
use lockkeeper_core::{
    fault::Report,
    ids::DatabaseName,
    plan::{Plan, check_fresh, trial::TrialWay},
    preflight::{self, Finding, Looks, Needs, gate},
    profile::Profile,
    rollout::{State, state::Config},
    time::LogTime,
};
use std::collections::BTreeSet;

/// One run of the checks.
pub(crate) struct Preflight<'a> {
    api: &'a Api,
    state: &'a State,
    config: &'a Config,
    profile: &'a Profile,
    /// None: any next upgrade.
    plan: Option<&'a Plan>,
    needs: Needs,
    /// Databases whose structure nobody restores, so that their servers get no new database.
    pub(crate) spared: Vec<DatabaseName>,
    /// Findings that a person has waived.
    pub(crate) skipped: BTreeSet<String>,
}

impl<'a> Preflight<'a> {
    pub(crate) fn new(
        api: &'a Api,
        state: &'a State,
        config: &'a Config,
        profile: &'a Profile,
        plan: Option<&'a Plan>,
    ) -> Self {
        let needs = match plan {
            Some(plan) => Needs::of(plan, &config.spec),
            None => ask::next_needs(api, state, &config.spec, profile),
        };
        Self { api, state, config, profile, plan, needs, spared: Vec::new(), skipped: BTreeSet::new() }
    }

    fn now(&self) -> LogTime {
        LogTime(self.api.clock.wall_ms())
    }

    /// The answers and their findings. For a plan, hosts that are still at something that it needs are asked again.
    pub(crate) async fn run(&self) -> (Looks, Vec<Finding>) {
        let (clock, spec) = (&self.api.clock, &self.config.spec);
        let begun = clock.boot();
        loop {
            let looks = self.ask().await;
            let mut findings = preflight::findings(self.state, spec, &looks, self.now());
            let Some(plan) = self.plan else { return (looks, findings) };
            // Not for an amendment, which may be the only way to end an outage.
            if self.state.rollout.as_ref().is_none_or(|rollout| rollout.plan.hash == plan.hash) {
                findings.extend(preflight::old_code(
                    spec,
                    &looks,
                    &self.api.sightings.view(clock.boot()),
                    self.plan,
                ));
            }
            findings.extend(gate::nobody_in(&looks, plan));
            if !gate::is_undecided(&looks, || findings.clone(), &self.needs, &self.skipped)
                || clock.boot().since(begun) >= limits::LOOK_PATIENCE
            {
                gate::add_unseen(&mut findings, &looks, &self.needs);
                return (looks, findings);
            }
            clock.sleep(limits::LOOK_PAUSE).await;
        }
    }

    /// What the known trials have against the plan.
    pub(crate) fn trials(&self, looks: &Looks) -> Vec<Finding> {
        let Some(plan) = self.plan else { return Vec::new() };
        let mut known = planning::known_trials(self.state, looks);
        let mut findings = preflight::trial::lost_rows(plan, &known, &self.config.spec.trial);
        findings.extend(preflight::trial::uncounted(plan, &known, self.now(), self.state.floor()));
        // The hosts were asked about the trial in the log, which a newer one may have replaced.
        if looks.values().flatten().any(|facts| facts.changed_since_trial)
            && known.vouching(plan).map(|trial| trial.began)
                == self.state.trials.vouching(plan).map(|trial| trial.began)
        {
            known = known.without(&TrialWay::of(plan));
        }
        findings.extend(preflight::trial::unsaved_files(plan, &known, looks));
        findings.extend(gate::trials(plan, &known, self.now(), self.config.spec.policy.trial));
        findings
    }

    /// Whether a finding would stop the rollout.
    pub(crate) fn stops(&self, finding: &Finding) -> bool {
        gate::stops(finding, &self.needs)
    }

    /// Whether the plan may start.
    pub(crate) fn decide(&self, looks: &Looks, findings: &[Finding]) -> Result<(), Report> {
        let Some(plan) = self.plan else { return Ok(()) };
        let (mut observed, _) = planning::observed(self.state, looks, self.now());
        if self.state.rollout.as_ref().is_some_and(|rollout| rollout.plan.hash == plan.hash) {
            observed = gate::of_those_left(observed, plan);
        }
        check_fresh(plan, &observed)?;
        gate::refuse(looks, plan)?;
        gate::would_stop(findings, &self.needs, &self.skipped)
    }
}
