//! Running jobs: a step that waits for them before the outage, and what each stop and start has to do about them.

use super::{Expansion, Problem};
use crate::{
    ids::MemberName,
    plan::{
        Action, ActionKind, Direction, Phase,
        action::{Jobs, ServiceAction},
        build::Build,
        step::Deadline,
    },
    profile::{
        CommandTemplate, On, Stage, StepTemplate, Wait, command_spec,
        resolve::{TemplateScope, Unfilled},
    },
    spec::CommandKind,
    time::Millis,
};

impl Expansion<'_> {
    /// The stages of an upgrade with the wait before the first that takes members out, if a member has jobs.
    pub(super) fn waiting_for_jobs(&self, mut stages: Vec<Stage>) -> Vec<Stage> {
        let step = StepTemplate::new(ActionKind::WaitForJobs, On::Each);
        let has_jobs = |member| {
            let action = self.build(Direction::Forward).member_action(&step, member);
            action
                .and_then(|action| self.with_jobs(action, member, Direction::Undo))
                .is_ok_and(|a| a.is_some())
        };
        let out = |step: &StepTemplate| matches!(step.kind, ActionKind::Drain | ActionKind::StopService);
        if let Some(at) = stages.iter().position(|stage| stage.steps.iter().any(out))
            && self.input.cluster.members.keys().any(has_jobs)
        {
            stages.insert(
                at,
                Stage { phase: Some(Phase::Before), ..Stage::new("jobs", Wait::All, vec![step]) },
            );
        }
        stages
    }

    /// `action` with the profile's `[jobs]`, filled in for the release that `running` leads to. None for a wait that has nothing to
    /// wait for.
    pub(super) fn with_jobs(
        &self,
        mut action: Action,
        member: &MemberName,
        running: Direction,
    ) -> Result<Option<Action>, Problem> {
        let kind = action.kind();
        if let Action::WaitForJobs(service) | Action::StopService(service) | Action::StartService(service) =
            &mut action
        {
            let is_in_outage = kind == ActionKind::StopService && self.input.strategy.stops_all_members();
            service.jobs = self.jobs(self.build(running), member, is_in_outage)?.map(Box::new);
        }
        let has_jobs = |service: &ServiceAction| {
            service.jobs.is_some()
                || (service.job_wait().is_some() && !self.input.observed.no_wait_for_timers)
        };
        Ok(Some(action)
            .filter(|action| !matches!(action, Action::WaitForJobs(service) if !has_jobs(service))))
    }

    fn jobs(
        &self,
        build: Build<'_>,
        member: &MemberName,
        is_in_outage: bool,
    ) -> Result<Option<Jobs>, Unfilled> {
        let Some(template) = &self.input.profile.jobs else { return Ok(None) };
        let scope: TemplateScope<'_> = build.scope().of_member(member);
        let command = |command: &Option<CommandTemplate>, kind| match command {
            Some(command) if !scope.list(&command.argv)?.is_empty() => {
                command_spec(&scope, command, kind).map(Some)
            }
            _ => Ok(None),
        };
        let (wait, in_outage) = (scope.duration(&template.wait)?, scope.duration(&template.wait_in_outage)?);
        let jobs = Jobs {
            query: scope.text(&template.query)?,
            command: command(&template.command, CommandKind::Health)?,
            wait: if is_in_outage { wait.min(in_outage) } else { wait },
            before_stop: command(&template.before_stop, CommandKind::Step)?,
            after_start: command(&template.after_start, CommandKind::Step)?,
        };
        let says_something = !jobs.query.is_empty() || jobs.commands().next().is_some() || wait != in_outage;
        Ok(says_something.then_some(jobs))
    }
}

/// A step's limits, with the time that its jobs may take.
pub(super) fn deadline(action: &Action, limits: Deadline) -> Deadline {
    let added = match action {
        Action::WaitForJobs(service) => service.job_wait().unwrap_or_default().0,
        Action::StopService(ServiceAction { jobs: Some(jobs), .. }) => {
            jobs.wait.0.saturating_add(jobs.before_stop.as_ref().map_or(0, |command| command.timeout.0))
        }
        _ => 0,
    };
    let [soft, hard] = [limits.soft, limits.hard].map(|limit| Millis(limit.0.saturating_add(added)));
    Deadline { soft, hard }
}
