//! The stages of a checked profile, and their steps.

use super::{CommandTemplate, Condition};
use crate::{
    ids::SettingName,
    profile::{
        proof::{ProofTemplate, UntilTemplate},
        template::Template,
    },
    spec::MemberSpec,
    step::{ActionKind, Phase},
};

/// Some steps that belong together; one line of the plan for people.
#[derive(Debug, Clone, PartialEq)]
pub struct Stage {
    pub name: String,
    pub about: String,
    pub wait: Wait,
    /// Members (or databases) pass one after another.
    pub serial: bool,
    /// With `serial`: the elected upgrader passes first.
    pub first_upgrader: bool,
    /// With `first_upgrader`: after it the others pass at the same time.
    pub together: bool,
    /// Where it stands relative to the outage, if the profile says so.
    pub phase: Option<Phase>,
    /// Whether a migration may fail for want of its steps, which a trial does not take.
    pub affects_trial: bool,
    /// Its steps, in order for each member or database.
    pub steps: Vec<StepTemplate>,
}

impl Stage {
    /// A stage of no profile: neither serial nor in a phase of its own.
    pub fn new(name: &str, wait: Wait, steps: Vec<StepTemplate>) -> Self {
        Self {
            name: name.to_owned(),
            about: String::new(),
            wait,
            serial: false,
            first_upgrader: false,
            together: false,
            phase: None,
            affects_trial: true,
            steps,
        }
    }

    /// What is told of one of its steps. A check or a command does not say what it is for; the stage does, if it holds nothing else.
    pub fn tells<'a>(&'a self, step: &'a StepTemplate) -> &'a str {
        let mute = |s: &StepTemplate| matches!(s.kind, ActionKind::Prove | ActionKind::Run);
        let by_stage = step.about.is_empty() && step.by_hand.is_empty() && self.steps.iter().all(mute);
        if by_stage { &self.about } else { &step.about }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Wait {
    /// Everything before it.
    All,
    /// For each member (or database) only its own earlier steps.
    Own,
}

/// Members with a label, or all others.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Members {
    pub label: String,
    pub value: String,
    /// Those that have it; else those that have not.
    pub has: bool,
}

impl Members {
    pub fn hold(&self, member: &MemberSpec) -> bool {
        (member.labels.get(&self.label) == Some(&self.value)) == self.has
    }
}

/// What a step is repeated for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum On {
    Each,
    Database,
    /// Each database, on its migrating node.
    MigratingNode,
}

#[derive(Debug, Clone, PartialEq)]
pub struct StepTemplate {
    pub kind: ActionKind,
    pub on: On,
    /// When it is part of the plan.
    pub when: Condition,
    /// On which members alone; none: on each.
    pub members: Option<Members>,
    pub with: With,
    /// Checks: those of a `prove` step itself; for `run`, that it was done; for other kinds, a step of their own
    /// that follows.
    pub prove: Option<ProofTemplate>,
    /// What a person does: of a `prove` step to make its checks pass, of `upgrade-database` while its command waits.
    pub by_hand: Vec<Template>,
    /// How it is undone, for people.
    pub undo: String,
    /// What it is about, for people.
    pub about: String,
    /// Product facts it rests on.
    pub facts: Vec<String>,
    /// Past it people are told; none for the default.
    pub soft: Option<Template>,
    /// Past it the attempt failed; none for the default.
    pub hard: Option<Template>,
    /// How long it should take; none for the default.
    pub estimate: Option<Template>,
}

impl StepTemplate {
    /// A step of no profile, with nothing but its kind and the default limits.
    pub const fn new(kind: ActionKind, on: On) -> Self {
        Self {
            kind,
            on,
            when: Condition::Always,
            members: None,
            with: With::Nothing,
            prove: None,
            by_hand: Vec::new(),
            undo: String::new(),
            about: String::new(),
            facts: Vec::new(),
            soft: None,
            hard: None,
            estimate: None,
        }
    }
}

#[derive(Debug, Clone, PartialEq)]
pub enum With {
    Nothing,
    Upgrade {
        command: CommandTemplate,
        /// Whether it can go on with a half-done upgrade.
        resumes: Template,
        /// For a tool that is the application itself, started for the first time.
        until: Option<UntilTemplate>,
    },
    Run {
        command: CommandTemplate,
        /// For a command that would go on serving.
        until: Option<UntilTemplate>,
    },
    /// Of `change-setting`, `restore-setting` and `keep-setting`: the name of a [`super::SettingTemplate`].
    Setting(SettingName),
    /// Of those that the planner adds for a database's server.
    Server(crate::spec::ServerSetting),
    /// Of a `run` that the planner adds.
    Planned(crate::step::action::RunCommand),
    Copy {
        from: Template,
        to: Template,
        /// Whether most of it is copied while users work.
        ahead: Template,
    },
    /// Of the `copy-files` that the planner puts before the outage for that.
    CopyAhead {
        from: Template,
        /// The directory that a later step makes.
        to: Template,
    },
}
