//! What the planner puts before the outage by itself.
//!
//! Shared files are copied while users work, so that the outage only copies what changed since. What all members share and is
//! changed for the upgrade, such as replication with other sites, is asked whether it could be: a site that would not let go is
//! known then while users are still served.

use super::{action::ActionKind, observed::PlanInput, step::Phase};
use crate::path::lies_in;
use crate::profile::{
    model::{Alternative, CommandTemplate, Condition, On, Stage, StepTemplate, Wait, With},
    proof::{ProbeTemplate, ProofTemplate},
    resolve::TemplateScope,
    template::Template,
};

/// The profile's stages, with the planner's own before the first that takes members out. `scope` knows the versions.
pub(super) fn stages<'a>(input: &PlanInput<'a>, scope: TemplateScope<'a>) -> Vec<Stage> {
    let mut stages = input.profile.stages.clone();
    let out = |step: &StepTemplate| matches!(step.kind, ActionKind::Drain | ActionKind::StopService);
    let Some(at) = stages.iter().position(|stage| stage.steps.iter().any(out)) else { return stages };
    stages.splice(at..at, copy(input, scope, "copy ahead").into_iter().chain(stage(input)));
    // All else waits for the window, which hours of copying would use up.
    if input.cluster.window.is_some() {
        stages.splice(..0, copy(input, scope, "copy before the window"));
    }
    stages
}

/// The stage that copies ahead; none where no files are to be.
fn copy<'a>(input: &PlanInput<'a>, scope: TemplateScope<'a>, name: &str) -> Option<Stage> {
    // The unfinished copy lies beside its place. Within a release it would make that another one than was approved.
    let in_release = |to: &Template| {
        let places = input.cluster.databases.keys().filter_map(|name| scope.of_database(name).text(to).ok());
        let releases = input.cluster.members.keys().map(|member| scope.of_member(member).release_directory());
        let releases: Vec<String> = releases.flatten().collect();
        places.into_iter().any(|to| releases.iter().any(|release| lies_in(&to, release)))
    };
    let early = |step: &StepTemplate| match &step.with {
        With::Copy { from, to, ahead }
            if scope.holds(&step.when) && scope.flag(ahead).unwrap_or(false) && !in_release(to) =>
        {
            Some(StepTemplate {
                with: With::CopyAhead { from: from.clone(), to: to.clone() },
                undo: "left for the next try".to_owned(),
                hard: Some(Template::literal(AHEAD_MAX)),
                soft: Some(Template::literal(AHEAD_SOFT)),
                ..StepTemplate::new(ActionKind::CopyFiles, On::Database)
            })
        }
        _ => None,
    };
    let steps: Vec<_> = input.profile.steps_of(ActionKind::CopyFiles).filter_map(early).collect();
    let stage = Stage { phase: Some(Phase::Before), ..Stage::new(name, Wait::All, steps) };
    (!stage.steps.is_empty() && !input.observed.nothing_ahead).then_some(stage)
}

/// Limits of a copy that nobody waits for: terabytes of small files take days.
const AHEAD_SOFT: &str = "24h";
const AHEAD_MAX: &str = "168h";

/// The stage that asks; none where no setting has a `ready`.
pub(super) fn stage(input: &PlanInput<'_>) -> Option<Stage> {
    let scope = TemplateScope::new(input.profile, input.cluster);
    let settings = input.profile.shared_changes(scope);
    let steps: Vec<_> = settings.filter_map(|setting| setting.said_ready(&scope)).map(ask).collect();
    let about = "what all members share can be changed".to_owned();
    let stage = Stage { about, phase: Some(Phase::Before), ..Stage::new("ask", Wait::All, steps) };
    (!stage.steps.is_empty()).then_some(stage)
}

/// A command that is itself the check.
fn ask(command: &CommandTemplate) -> StepTemplate {
    let what = ProbeTemplate::Command { command: command.clone(), contains: Template::literal("") };
    let prove = ProofTemplate {
        probes: vec![Alternative { when: Condition::Always, what }],
        settle: Template::literal("0s"),
        interval: Template::literal("500ms"),
        within: Template::literal("5min"),
    };
    StepTemplate {
        with: With::Run { command: command.clone(), until: None },
        prove: Some(prove),
        estimate: Some(Template::literal("1s")),
        ..StepTemplate::new(ActionKind::Run, On::Database)
    }
}
