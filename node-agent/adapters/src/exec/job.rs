//! What a step-runner is told.
//!
//! A job travels through the pipe from the agent to the runner and never touches a disk, since its environment may
//! hold a secret.

use super::account::RunAs;
use crate::{
    spawn::{FORM, UNIT_MARK},
    systemd::service::Service,
};
use lockkeeper_core::{
    plan::action::{CommandSpec, OnAgentLoss, Probe, Until},
    time::Millis,
};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// One command to run, all placeholders filled. Not `Debug`: it may hold a secret.
#[derive(Clone, Serialize, Deserialize)]
pub struct Job {
    pub form: u32,
    pub argv: Vec<String>,
    /// The environment beside the search path and the mark.
    pub env: BTreeMap<String, String>,
    /// Working directory, empty for `/`.
    pub dir: String,
    /// Run `argv[0]` by `sh -c`.
    pub shell: bool,
    /// Ended after this long.
    pub timeout: Millis,
    /// Exit codes that mean success; empty: 0.
    pub success: Vec<i32>,
    /// What becomes of it when the agent is gone.
    pub on_agent_loss: OnAgentLoss,
    pub output: Output,
    /// Texts that are blacked out of the kept output.
    pub secrets: Vec<String>,
    /// For a command that would go on serving: when it has done its work.
    pub until: Option<Until>,
    /// For a sandbox: the services that its health check names.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub services: Vec<Service>,
    #[serde(default)]
    pub run_as: RunAs,
    /// A file that only root reads. Another account gets a copy of its own.
    pub handed: Option<String>,
    /// It gets `HOME` whichever account runs it.
    #[serde(default)]
    pub needs_home: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Output {
    /// Through pipes, the tails are kept.
    Tail,
    /// To files in the spool: for commands that leave a daemon behind, which a closed pipe would kill.
    Spool,
}

impl Job {
    /// A job from a command whose placeholders are filled already.
    pub fn new(command: &CommandSpec, secrets: Vec<String>) -> Self {
        Self {
            form: FORM,
            argv: command.argv.clone(),
            env: command.env.clone(),
            dir: command.dir.clone(),
            shell: command.shell,
            timeout: command.timeout,
            success: command.success.clone(),
            on_agent_loss: command.on_agent_loss,
            output: Output::Tail,
            secrets,
            until: None,
            services: Vec::new(),
            run_as: RunAs::Agent,
            handed: None,
            needs_home: false,
        }
    }

    /// The same for a command of the profile or the cluster file, with its account and the settings of its unit.
    pub fn of_site(command: &CommandSpec, secrets: Vec<String>) -> Self {
        Self::new(command, secrets).with_account(command, false)
    }

    /// The same for a check, a version command or a command of `[trial]`.
    pub fn of_application(command: &CommandSpec, secrets: Vec<String>) -> Self {
        Self::new(command, secrets).with_account(command, true)
    }

    fn with_account(self, command: &CommandSpec, of_application: bool) -> Self {
        let job = Self { run_as: RunAs::of(&command.user, of_application), ..self };
        if command.unit.is_empty() { job } else { super::launch::like_service::job(&command.unit, job) }
    }

    /// The same for a plain command of the application. `user` is empty if none is declared.
    pub(crate) fn as_user(user: &str, argv: &[String], timeout: Millis) -> Self {
        Self { run_as: RunAs::of(user, true), ..Self::look(argv.to_vec(), timeout) }
    }

    /// A program of ours and its arguments, asked for a moment.
    pub fn look(argv: Vec<String>, timeout: Millis) -> Self {
        Self {
            form: FORM,
            argv,
            env: BTreeMap::new(),
            dir: String::new(),
            shell: false,
            timeout,
            success: Vec::new(),
            on_agent_loss: OnAgentLoss::Kill,
            output: Output::Tail,
            secrets: Vec::new(),
            until: None,
            services: Vec::new(),
            run_as: RunAs::Agent,
            handed: None,
            needs_home: false,
        }
    }

    pub fn until(self, until: Option<Until>) -> Self {
        let job = Self { until, ..self };
        if job.stays() { job.spooling() } else { job }
    }

    /// Whether it is left running once it has done its work.
    pub(crate) fn stays(&self) -> bool {
        self.until.as_ref().is_some_and(|until| until.stays)
    }

    /// The same with its output in files.
    pub fn spooling(self) -> Self {
        Self { output: Output::Spool, ..self }
    }

    /// The file its output is appended to, if it is one.
    pub fn log(&self) -> Option<&str> {
        self.until.as_ref().map(|until| until.log.as_str()).filter(|log| !log.is_empty())
    }

    /// A log probe without a file reads the command's own output. That goes to a file in `spool`, unless it has one.
    pub(crate) fn watching_own_output(mut self, spool: &std::path::Path) -> Self {
        let Some(Until { probes, log, .. }) = &mut self.until else { return self };
        for probe in probes {
            if let Probe::Log { file, .. } = probe
                && file.is_empty()
            {
                if log.is_empty() {
                    *log = spool.join("printed").display().to_string();
                }
                file.clone_from(log);
            }
        }
        self
    }

    /// The variable that marks the job's processes, with the spool directory that makes it unique.
    pub fn mark(spool: &std::path::Path) -> (String, String) {
        (UNIT_MARK.to_owned(), spool.display().to_string())
    }
}
