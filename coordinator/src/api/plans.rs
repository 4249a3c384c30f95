//! Plans and cluster files at the API: read, checked, made. Nothing of it is decided here: the planner, the linter
//! and the readers are the core's.

use super::{Api, answer::group_status};
use crate::{
    planning::{self, PlanRequest},
    preflight::Preflight,
};
use lockkeeper_core::{
    cluster::read_cluster,
    fault::{Fault, FaultCode, Report, Severity},
    identity::Actor,
    ids::{ClusterId, LogIndex, RequestId, StepId},
    plan::{self, Glyphs, Plan, PlanReport, Strategy, read_timings},
    preflight::{self, Finding, FindingVerdict, gate},
    profile::{Profile, ProfileCatalog},
    rollout::{Command, Envelope, Reply, Rollout, State, amend::amendment, apply, clean_up, state::Config},
    time::LogTime,
    version::Version,
    view::Audience,
};
use lockkeeper_proto::{
    pb::{OperatorCheckReply, OperatorPlanReply, OperatorPlanRequest},
    port::Group as _,
    transport::coded_status,
};
use std::{collections::BTreeSet, fmt::Write as _, sync::Arc};
use tonic::{Code, Status};

/// The name that faults of submitted timings carry; the client knows the file's own.
const TIMINGS_FILE: &str = "the file of --timings";

pub(super) fn precondition(code: &'static str, text: String) -> Status {
    coded_status(Code::FailedPrecondition, code, format!("{code}: {text}"))
}

/// The cluster file in force, and the profile it names.
pub(crate) fn in_force(state: &State) -> Result<(Arc<Config>, Profile), Status> {
    let (config, profile) = observed_by(state)?;
    let name = &config.spec.profile;
    match ProfileCatalog::removed(name).filter(|_| profile.name != *name) {
        Some(fault) => Err(precondition(fault.code.as_str(), format!("{}; {}", fault.message, fault.help))),
        None => Ok((config, profile)),
    }
}

/// The same for what makes no plan, and so works also if the profile was removed.
pub(crate) fn observed_by(state: &State) -> Result<(Arc<Config>, Profile), Status> {
    let none = || {
        precondition("LK3108", "no cluster file has been applied; run lockkeeper cluster apply FILE".into())
    };
    let config = state.config.clone().ok_or_else(none)?;
    let name = &config.spec.profile;
    let unknown = || precondition("LK3109", format!("this build has no profile {name}"));
    let profile = planning::catalog(&config).for_observing(name).cloned().ok_or_else(unknown)?;
    Ok((config, profile))
}

impl Api {
    /// Whether the log refuses this plan whatever is seen, such as one that nobody approved: then the agents need not try anything.
    pub(super) fn refuses_start(&self, actor: &Actor, plan: &Plan) -> bool {
        let mut state = State::clone(&self.group.follow().borrow().state);
        let envelope = Envelope {
            id: RequestId(String::new()),
            time: LogTime(self.clock.wall_ms()),
            actor: Some(actor.clone()),
            trace: String::new(),
            command: Command::Apply { plan: Box::new(plan.clone()), skipped: [].into(), start_at: None },
        };
        let next = LogIndex(state.applied.0 + 1);
        matches!(apply(&mut state, next, &envelope), Reply::Rejected(_))
    }

    /// The preflight checks of `apply` but for the `skipped` findings. None: only whether what the plan rests on is still so.
    pub(super) async fn may_start(
        &self,
        by: &Actor,
        plan: &Plan,
        skipped: Option<BTreeSet<String>>,
    ) -> Result<Result<(), String>, Status> {
        let view = self.group.read().await.map_err(|e| group_status(&e))?;
        // A plan that is running already is attached to, however far it got; so is one that amends it.
        let runs = |r: &Rollout| r.plan.hash == plan.hash || plan.parent.as_ref() == Some(&r.plan.hash);
        if view.state.rollout.as_ref().is_some_and(runs) {
            return Ok(Ok(()));
        }
        let (config, profile) = in_force(&view.state)?;
        let mut checks = Preflight::new(self, &view.state, &config, &profile, Some(plan));
        let (looks, findings) = match skipped {
            Some(skipped) => {
                checks.skipped = skipped;
                let (looks, mut findings) = checks.run().await;
                findings.extend(checks.trials(&looks));
                (looks, findings)
            }
            None => (planning::look(self, &view.state, &config, &profile, Some(&plan.to)).await, Vec::new()),
        };
        Ok(checks.decide(&looks, &findings).map_err(|mut report| {
            Audience::of(by.role).filter_faults(&mut report.faults);
            report.text()
        }))
    }

    /// The command that puts a cluster file into force, or the file's rendered faults.
    pub(super) fn read_cluster(&self, file: &str, text: String, profile: String) -> Result<Command, String> {
        let mut catalog = ProfileCatalog::built_in();
        if !profile.is_empty() {
            catalog.add("the profile", &profile).map_err(|report| report.text())?;
        }
        let (spec, _) = read_cluster(file, &text, &catalog).map_err(|report| report.text())?;
        Ok(Command::SetCluster { text, profile, spec: Box::new(spec) })
    }

    /// What a join token or an operator's context says of the group: its id and the nodes' addresses.
    pub(super) fn token_parts(&self) -> Result<(ClusterId, Vec<String>), Status> {
        let view = self.group.follow().borrow().clone();
        let group = view.state.group.as_ref();
        let group = group.ok_or_else(|| precondition("LK3001", "the group is not initialised".into()))?;
        let mut addresses: Vec<String> = view.state.nodes.values().map(|n| n.address.clone()).collect();
        addresses.truncate(crate::limits::ADDRESSES_TOLD);
        Ok((group.cluster.clone(), addresses))
    }

    /// Looks at everything and plans. Faults are an answer, not an error.
    pub(super) async fn make_plan(
        &self,
        request: OperatorPlanRequest,
        audience: Audience,
    ) -> Result<OperatorPlanReply, Status> {
        if request.reboot {
            return self.reboot_plan(audience).await;
        }
        let known = Strategy::ALL.into_iter().find(|s| s.as_str() == request.strategy);
        let Some(strategy) = known.or(request.strategy.is_empty().then_some(Strategy::Offline)) else {
            let text = format!("strategy {:?} is not supported; allowed: offline, rolling", request.strategy);
            return Ok(refused(text));
        };
        let to = match Version::new(request.to) {
            Ok(to) => to,
            Err(error) => return Ok(refused(format!("--to: {error}"))),
        };
        if request.adopt && !strategy.migrates() {
            return Ok(refused(format!("--adopt: only with strategy offline, not {}", strategy.as_str())));
        }
        let timings = match request.timings.as_str() {
            "" => None,
            text => match read_timings(TIMINGS_FILE, text) {
                Ok(timings) => Some(timings),
                Err(report) => return Ok(refused(report.text())),
            },
        };
        let view = self.announced().await?;
        let wish = PlanRequest {
            strategy,
            adopt: request.adopt,
            timings: timings.as_ref(),
            ..PlanRequest::new(&to)
        };
        Ok(planned(self.plan_from(&view.state, &wish).await?, audience))
    }

    /// A rolling restart of the installed version, with a reboot of each member's host.
    async fn reboot_plan(&self, audience: Audience) -> Result<OperatorPlanReply, Status> {
        let view = self.announced().await?;
        let (config, profile) = in_force(&view.state)?;
        let looks = planning::look(self, &view.state, &config, &profile, None).await;
        let (observed, notes) = planning::observed(&view.state, &looks, LogTime(self.clock.wall_ms()));
        let mut members = observed.members.iter().filter(|(member, _)| !observed.excluded.contains(*member));
        let Some(installed) = members.find_map(|(_, seen)| seen.version.as_ref()) else {
            let fault = Fault::new(FaultCode::MemberNotObserved, "no member's version could be read");
            return Ok(planned(Err((Report::one(fault.help("see lockkeeper check")), notes)), audience));
        };
        let wish = PlanRequest { strategy: Strategy::Rolling, reboot: true, ..PlanRequest::new(installed) };
        Ok(planned(self.plan_from(&view.state, &wish).await?, audience))
    }

    /// The plan by which the rollout that stands still can go on, and what is made again by it.
    pub(super) async fn amend_plan(&self, audience: Audience) -> Result<OperatorPlanReply, Status> {
        let view = self.announced().await?;
        let Some(rollout) = &view.state.rollout else {
            return Err(precondition("LK3002", "no rollout is active, so there is no plan to amend".into()));
        };
        let made = self.plan_from(&view.state, &PlanRequest::amending(rollout)).await?;
        let again = match &made {
            Ok((plan, _)) => match amendment(rollout, plan, view.state.floor()) {
                Ok(again) => again,
                Err(rejection) => {
                    return Err(precondition(rejection.code(), rejection.to_string()));
                }
            },
            Err(_) => BTreeSet::new(),
        };
        let mut reply = planned(made, audience);
        if !reply.plan.is_empty() {
            let _ = writeln!(reply.text, "\n{}", amends(rollout, &again));
        }
        Ok(reply)
    }

    /// The plan that removes what earlier rollouts left. The log says what that is, so nobody is asked to look.
    pub(super) async fn clean_up_plan(
        &self,
        drop: Vec<String>,
        audience: Audience,
    ) -> Result<OperatorPlanReply, Status> {
        let view = self.announced().await?;
        let state = &view.state;
        let group = state.group.as_ref();
        let group = group.ok_or_else(|| precondition("LK3001", "the group is not initialised".into()))?;
        let (config, profile) = in_force(state)?;
        let made = clean_up::make(
            state,
            group,
            &config,
            &profile,
            LogTime(self.clock.wall_ms()),
            &drop.into_iter().collect(),
        );
        Ok(planned(made.map_err(|report| (report, Vec::new())), audience))
    }

    /// The preflight checks of the upgrade to the version `to`, or of any next one if that is empty.
    pub(super) async fn check(&self, to: &str, audience: Audience) -> Result<OperatorCheckReply, Status> {
        let view = self.announced().await?;
        let state = &view.state;
        let (config, profile) = in_force(state)?;
        let (mut plan, mut faults) = (None, Vec::new());
        if !to.is_empty() && state.rollout.is_none() {
            let to = Version::new(to).map_err(|error| precondition("LK1102", format!("--to: {error}")))?;
            match self.plan_from(state, &PlanRequest::new(&to)).await? {
                Ok((made, _)) => plan = Some(made),
                Err((report, _)) => faults = report.faults,
            }
        }
        self.sightings.refresh().await;
        let checks = Preflight::new(self, state, &config, &profile, plan.as_ref());
        let (looks, mut findings) = checks.run().await;
        findings.extend(faults.into_iter().map(unplannable));
        // For a plan it says what `apply` would say.
        for finding in findings.iter_mut().filter(|finding| plan.is_some() && checks.stops(finding)) {
            finding.verdict = FindingVerdict::Blocked;
        }
        let [blocked, warnings] = [FindingVerdict::Blocked, FindingVerdict::Warning]
            .map(|verdict| preflight::count(&findings, verdict));
        findings.extend(preflight::remarks(
            state,
            &config.spec,
            &looks,
            &self.sightings.view(self.clock.boot()),
        ));
        if plan.is_none() {
            findings.extend(preflight::old_code(&config.spec, &looks, &Default::default(), None));
        }
        findings.extend(preflight::rollback::limits_of_site(&config.spec, &profile, &looks));
        // A trial usually comes after the check, which must not keep a script from running it.
        findings.extend(
            checks
                .trials(&looks)
                .into_iter()
                .map(|finding| Finding { verdict: FindingVerdict::Warning, ..finding }),
        );
        audience.filter(findings.iter_mut().flat_map(|finding| [&mut finding.text, &mut finding.remedy]));
        let json =
            serde_json::json!({ "findings": findings, "to": (!to.is_empty()).then_some(to) }).to_string();
        Ok(OperatorCheckReply { json, text: preflight::summary(&findings), blocked, warnings })
    }

    pub(super) async fn plan_from(
        &self,
        state: &State,
        wish: &PlanRequest<'_>,
    ) -> Result<Result<(Plan, PlanReport), (Report, Vec<String>)>, Status> {
        let group = state.group.as_ref();
        let group = group.ok_or_else(|| precondition("LK3001", "the group is not initialised".into()))?;
        let (config, profile) = in_force(state)?;
        let looks = planning::look(self, state, &config, &profile, Some(wish.to)).await;
        let (mut observed, mut notes) = planning::observed(state, &looks, LogTime(self.clock.wall_ms()));
        if wish.for_trial {
            observed.trials = Default::default();
        }
        let mut made = planning::made(group, &config, &profile, &observed, wish);
        if let (Ok((plan, _)), None) = (&made, wish.amends)
            && planning::changed_since_trial(self, state, plan, &observed.trials).await
        {
            observed.trials = observed.trials.without(&lockkeeper_core::plan::trial::TrialWay::of(plan));
            made = planning::made(group, &config, &profile, &observed, wish);
        }
        if let (Ok((plan, report)), None) = (&mut made, wish.amends) {
            self.sightings.refresh().await;
            let sightings = self.sightings.view(self.clock.boot());
            report.warnings.extend(preflight::release_unknown(&sightings, Some(plan)));
            match gate::refuse(&looks, plan) {
                Ok(()) => report.warnings.extend(gate::warn(&looks, plan)),
                Err(report) => return Ok(Err((report, Vec::new()))),
            }
        }
        if made.as_ref().is_err_and(|report| report.has(FaultCode::ReleasesDiffer)) {
            notes.extend(planning::difference(self, state, &config, &profile, wish.to).await);
        }
        Ok(made.map_err(|report| (report, notes)))
    }
}

/// The answer to a wish for a plan.
fn planned(
    mut made: Result<(Plan, PlanReport), (Report, Vec<String>)>,
    audience: Audience,
) -> OperatorPlanReply {
    match &mut made {
        Ok((_, report)) => audience.filter_faults(&mut report.warnings),
        Err((report, notes)) => {
            audience.filter_faults(&mut report.faults);
            audience.filter(notes);
        }
    }
    match made {
        Ok((plan, report)) => OperatorPlanReply {
            plan: plan::render(&plan),
            text: report.text(Glyphs::Unicode),
            json: serde_json::to_string(&report).unwrap_or_default(),
            faults: String::new(),
            warnings: u32::try_from(report.warnings.len()).unwrap_or(u32::MAX),
        },
        Err((report, notes)) => faulty(&report, &notes),
    }
}

/// What an amended plan means for the rollout.
fn amends(rollout: &Rollout, again: &BTreeSet<StepId>) -> String {
    let settled =
        rollout.plan.steps.iter().filter(|s| rollout.is_settled(s.id) && !again.contains(&s.id)).count();
    let steps = Vec::from_iter(again.iter().map(StepId::to_string)).join(", ");
    let again = if again.is_empty() { String::new() } else { format!(", step {steps} made again") };
    format!(
        "AMENDS rollout {}: {settled} steps stay as they are{again}; failed steps are retried",
        rollout.id
    )
}

fn refused(text: String) -> OperatorPlanReply {
    OperatorPlanReply {
        plan: String::new(),
        text: String::new(),
        json: String::new(),
        faults: text,
        warnings: 0,
    }
}

/// "Nothing to do" is a warning alone: no plan, and no faults either. What could not be looked at explains most
/// refusals, so it is told with them.
fn faulty(report: &Report, notes: &[String]) -> OperatorPlanReply {
    let warnings = u32::try_from(report.warnings()).unwrap_or(u32::MAX);
    if report.errors() == 0 {
        return OperatorPlanReply { text: report.text(), warnings, ..refused(String::new()) };
    }
    OperatorPlanReply { warnings, ..refused(with_notes(report, notes)) }
}

/// A report, and behind it what could not be looked at.
pub(super) fn with_notes(report: &Report, notes: &[String]) -> String {
    let notes: String = notes.iter().map(|note| format!("note: {note}\n")).collect();
    report.text() + &notes
}

fn unplannable(fault: Fault) -> Finding {
    let verdict =
        if fault.severity == Severity::Error { FindingVerdict::Blocked } else { FindingVerdict::Warning };
    let text =
        if fault.found.is_empty() { fault.message } else { format!("{}: {}", fault.message, fault.found) };
    Finding::new("plan", verdict, fault.code.to_string(), text, fault.help)
}

#[cfg(test)]
mod tests {
    use super::*;
    use lockkeeper_core::ids::Digest;
    use lockkeeper_proto::transport::code_of;

    #[test]
    fn a_cluster_with_a_removed_profile_is_observed_but_gets_no_plan() {
        let text = include_str!("../../../deploy/sample/by-scripts/uwm.toml");
        let (mut spec, _) = read_cluster("cluster.toml", text, &ProfileCatalog::built_in()).unwrap();
        spec.profile = "uwm".parse().unwrap();
        let (digest, profile) = (Digest(String::new()), String::new());
        let config = Config { version: 1, digest, text: text.into(), profile, spec, at: LogTime(1) };
        let guarded = planning::before_start(&config, &"n1".parse().unwrap()).unwrap();
        assert!(guarded.version.is_some() && guarded.databases.len() == 3);

        let state = State { config: Some(Arc::new(config)), ..State::default() };
        assert!(observed_by(&state).is_ok());
        let refused = in_force(&state).unwrap_err();
        assert_eq!(code_of(&refused), Some("LK1330"));
        assert!(refused.message().contains("uwm-v2"), "{refused}");
    }
}
