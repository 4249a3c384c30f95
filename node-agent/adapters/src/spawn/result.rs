//! How a command ended, and what it printed. A result is spooled; secrets are blacked out of its texts before that.

use super::TAIL_MAX;
use crate::code::HostCode;
use lockkeeper_agent::host::Failure;
use lockkeeper_core::{plan::action::CommandSpec, time::Millis};
use serde::{Deserialize, Serialize};

/// Version of the job's and the result's form. A runner of another version is refused.
pub const FORM: u32 = 1;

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

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RunResult {
    pub form: u32,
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

impl RunResult {
    /// Success by the given exit codes, or the failure with its code and the end of what it said.
    pub fn check_exit(&self, what: &str, success: &[i32]) -> Result<(), Failure> {
        let mut failure = match &self.end {
            End::Exited(0) if success.is_empty() => return Ok(()),
            End::Exited(code) if success.contains(code) => return Ok(()),
            End::Through(_) => return Ok(()),
            _ => self.failure(what),
        };
        if matches!(self.end, End::Exited(_)) && !matches!(success, [] | [0]) {
            failure.text += &format!("; allowed: {success:?}");
        }
        Err(failure.with_output(self.errors()))
    }

    /// Whether it had printed a whole first line when its time ran out. Some programs take long to exit.
    pub(crate) fn answered_in_time(&self) -> bool {
        self.end == End::TimedOut
            && self.stdout.split_once('\n').is_some_and(|(first, _)| !first.trim().is_empty())
    }

    /// Its end as a failure, without the output.
    pub fn failure(&self, what: &str) -> Failure {
        let (code, how) = match &self.end {
            End::Exited(code) => (HostCode::CommandFailed, format!("exited with status {code}")),
            End::Signalled(signal) => (HostCode::CommandFailed, format!("was killed by signal {signal}")),
            End::TimedOut => {
                (HostCode::CommandTimedOut, format!("timed out after {} and was killed", Millis(self.took())))
            }
            End::AgentLost => (HostCode::AgentLost, "was killed because its agent had exited".to_owned()),
            End::Killed => (HostCode::UnitKilled, "was cancelled on request".to_owned()),
            End::NotStarted(why) => (HostCode::CommandNotStarted, format!("could not be started: {why}")),
            End::Through(proof) => (HostCode::CommandFailed, format!("was stopped: {proof}")),
            End::Early(how) => (HostCode::EndedEarly, format!("{how} before it was ready")),
            End::Refuted(cause) => {
                let text = format!("{what} was stopped: {}", cause.message());
                return Failure { code: cause.code.clone(), text, output: String::new() };
            }
        };
        code.failure(format!("{what} {how}"))
    }

    /// [`RunResult::check_exit`] by all that the plan says of the command's exit codes. Answers what people have to know of a success.
    pub fn check_result(&self, what: &str, command: &CommandSpec) -> Result<String, Failure> {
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
                return Err(HostCode::Busy.failure(text).with_output(self.errors()));
            }
        }
        self.check_exit(what, &command.success).map(|()| String::new())
    }

    /// For a trial, whose report has the error lines already.
    pub(crate) fn without_output(self) -> Self {
        Self { stdout: String::new(), stderr: String::new(), ..self }
    }

    fn took(&self) -> u64 {
        self.ended_ms.saturating_sub(self.began_ms)
    }

    /// Where it has printed its errors.
    pub(crate) fn errors(&self) -> &str {
        if self.stderr.trim().is_empty() { &self.stdout } else { &self.stderr }
    }
}

const _: () = assert!(TAIL_MAX < 1024 * 1024, "a result must stay small enough to be read whole");
