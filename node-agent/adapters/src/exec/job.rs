//! What a step-runner is told and what it leaves behind.
//!
//! A job travels through the pipe from the agent to the runner and never touches a disk, since its environment may
//! hold a secret. A result is spooled; secrets are blacked out of its texts before that.

use super::{TAIL_MAX, UNIT_MARK, account::RunAs};
use crate::{code::HostCode, systemd::service::Service};
use lockkeeper_agent::host::Failure;
use lockkeeper_core::{
    plan::action::{CommandSpec, OnAgentLoss, Probe, Until},
    time::Millis,
};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Version of the job's and the result's form. A runner of another version is refused.
pub const FORM: u32 = 1;

/// One command to run, all placeholders filled. Not `Debug`: it may hold a secret.
#[derive(Clone, Serialize, Deserialize)]
pub struct Job {
    /// [`FORM`].
    pub form: u32,
    /// Program and arguments.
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
    /// Where its output goes.
    pub output: Output,
    /// Texts that are blacked out of the kept output.
    pub secrets: Vec<String>,
    /// For a command that would go on serving: when it has done its work.
    pub until: Option<Until>,
    /// For a sandbox: the services that its health check names.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub services: Vec<Service>,
    /// Who runs it.
    #[serde(default)]
    pub run_as: RunAs,
    /// A file that only root reads. Another account gets a copy of its own.
    pub handed: Option<String>,
    /// It gets `HOME` whichever account runs it.
    #[serde(default)]
    pub needs_home: bool,
}

/// Where a command's output goes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Output {
    /// Through pipes, the tails are kept.
    Tail,
    /// To files in the spool: for commands that leave a daemon behind, which a closed pipe would kill.
    Spool,
}

/// How a command ended.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum End {
    /// By itself, with this status.
    Exited(i32),
    /// By a signal that nobody here sent.
    Signalled(i32),
    /// Ended by the runner after its limit.
    TimedOut,
    /// Ended by the runner because the agent was gone.
    AgentLost,
    /// Ended on request.
    Killed,
    /// Never began, and why.
    NotStarted(String),
    /// It had done its work, with the proof. The runner ended it, unless it stays.
    Through(String),
    /// Ended by itself before it had done its work, and how.
    Early(String),
    /// Ended by the runner because it can never prove its work any more.
    Refuted(Failure),
}

/// What a runner leaves.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RunResult {
    /// [`FORM`].
    pub form: u32,
    /// How it ended.
    pub end: End,
    /// The last bytes of its standard output.
    pub stdout: String,
    /// The last bytes of its standard error.
    pub stderr: String,
    /// Wall clock, unix milliseconds.
    pub began_ms: u64,
    /// Wall clock, unix milliseconds.
    pub ended_ms: u64,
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

    /// The same, ended once it has done its work unless it stays.
    pub fn until(self, until: Option<Until>) -> Self {
        let job = Self { until, ..self };
        if job.stays() { job.spooling() } else { job }
    }

    /// Whether it is left running once it has done its work.
    pub(super) fn stays(&self) -> bool {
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
    pub(super) fn watching_own_output(mut self, spool: &std::path::Path) -> Self {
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

impl RunResult {
    /// Success by the given exit codes, or the failure with its code and the end of what it said.
    pub fn judge(&self, what: &str, success: &[i32]) -> Result<(), Failure> {
        let fail = |code: HostCode, how: String| Err(code.failure(format!("{what} {how}{}", self.said())));
        match &self.end {
            End::Exited(0) if success.is_empty() => Ok(()),
            End::Exited(code) if success.contains(code) => Ok(()),
            End::Exited(code) if matches!(success, [] | [0]) => {
                fail(HostCode::CommandFailed, format!("exited with status {code}"))
            }
            End::Exited(code) => {
                fail(HostCode::CommandFailed, format!("exited with status {code}; allowed: {success:?}"))
            }
            End::Signalled(signal) => fail(HostCode::CommandFailed, format!("was killed by signal {signal}")),
            End::TimedOut => fail(
                HostCode::CommandTimedOut,
                format!("timed out after {} and was killed", Millis(self.took())),
            ),
            End::AgentLost => fail(HostCode::AgentLost, "was killed because its agent had exited".to_owned()),
            End::Killed => fail(HostCode::UnitKilled, "was cancelled on request".to_owned()),
            End::NotStarted(why) => fail(HostCode::CommandNotStarted, format!("could not be started: {why}")),
            End::Through(_) => Ok(()),
            End::Early(how) => fail(HostCode::EndedEarly, format!("{how} before it was ready")),
            End::Refuted(failure) => Err(Failure {
                text: format!("{what} was stopped: {}{}", failure.text, self.said()),
                ..failure.clone()
            }),
        }
    }

    /// [`RunResult::judge`] by all that the plan says of the command's exit codes. Answers what people have to know of a success.
    pub fn judge_all(&self, what: &str, command: &CommandSpec) -> Result<String, Failure> {
        if let End::Exited(status) = &self.end {
            // Linux gets the last 8 bits of a code, Windows all of it.
            let arrives = |code: i32| if cfg!(windows) { code } else { code % 256 };
            let meant = |codes: &[i32]| codes.iter().copied().find(|code| arrives(*code) == *status);
            if let Some(code) = meant(&command.restart) {
                return Ok(format!(
                    "{what} exited with status {code}: it succeeded, and the machine has to be restarted"
                ));
            }
            if let Some(code) = meant(&command.busy) {
                let text = format!("{what} exited with status {code}: another installation is in progress");
                return Err(HostCode::Busy.failure(text + &self.said()));
            }
        }
        self.judge(what, &command.success).map(|()| String::new())
    }

    /// For a trial, whose report has the error lines already.
    pub(crate) fn without_output(self) -> Self {
        Self { stdout: String::new(), stderr: String::new(), ..self }
    }

    fn took(&self) -> u64 {
        self.ended_ms.saturating_sub(self.began_ms)
    }

    /// The last lines of its output, for a failure's text.
    fn said(&self) -> String {
        /// In characters: failures go through the log and onto every member, the whole tail stays in the spool.
        const SAID_MAX: usize = 1500;
        let text = if self.stderr.trim().is_empty() { &self.stdout } else { &self.stderr };
        let text = text.trim();
        if text.is_empty() {
            return String::new();
        }
        let skip = text.chars().count().saturating_sub(SAID_MAX);
        format!("; output: {}", text.chars().skip(skip).collect::<String>())
    }
}

const _: () = assert!(TAIL_MAX < 1024 * 1024, "a result must stay small enough to be read whole");
