//! A short command whose caller waits for it: a status, a probe, a version, a secret. Nothing of it outlives the call.

use super::{
    KILL_GRACE,
    account::{self, RunAs},
    end::Family,
    job::{End, FORM, Job, RunResult},
    launch::like_service::adopting_orphans,
    priority::Priority,
    proc,
    runner::command,
    starting::{Guard, lead_group},
    tail::{Tail, drain},
};
use crate::{clock, code::HostCode};
use lockkeeper_agent::host::Failure;
use lockkeeper_platform::process::ExitStatusExt as _;
use std::{process::Stdio, sync::Mutex};
use tokio::{io::AsyncWriteExt as _, process::Command};

/// The variable that marks the processes of one such command.
pub(super) const LOOK_MARK: &str = "LOCKKEEPER_LOOK";

/// Runs a command to its end or its limit. The error is only that it could not be run; how it ended is in the result.
pub async fn run(job: &Job) -> Result<RunResult, Failure> {
    // On the heap: callers ask in many places, and each would make room for it.
    Box::pin(told(job, "")).await
}

/// [`run`] for a command whose standard output is data, of up to 256 MB.
pub async fn whole(job: &Job) -> Result<RunResult, Failure> {
    Box::pin(with_stdin(job, None, "", Priority::Usual, 256 << 20)).await
}

/// [`run`] for a command that reads `input`.
pub async fn told(job: &Job, input: &str) -> Result<RunResult, Failure> {
    with_stdin(job, (!input.is_empty()).then(Stdio::piped), input, Priority::Usual, 0).await
}

/// [`run`] for a command that may take hours, and may read a file.
pub async fn fed(job: &Job, file: Option<std::fs::File>, priority: Priority) -> Result<RunResult, Failure> {
    with_stdin(job, file.map(Stdio::from), "", priority, 0).await
}

/// Kills all processes of a command if its caller stops waiting, as at a time limit of the caller's own.
struct Running {
    family: Option<Family>,
    #[cfg(unix)]
    pipes: Vec<std::path::PathBuf>,
}

impl Running {
    /// Those that keep its output open. Once the command itself has exited, they are nobody's descendants.
    fn writers(&self) -> Vec<proc::Process> {
        #[cfg(unix)]
        return proc::writing_to(&self.pipes);
        #[cfg(windows)]
        Vec::new()
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        if let Some(family) = &self.family {
            family.kill_with(self.writers());
        }
    }
}

/// `input` is written if `stdin` is a pipe.
async fn with_stdin(
    job: &Job,
    stdin: Option<Stdio>,
    input: &str,
    priority: Priority,
    extra_output: usize,
) -> Result<RunResult, Failure> {
    let what = || job.argv.first().map(String::as_str).unwrap_or_default().to_owned();
    let not_started = |e: std::io::Error| HostCode::CommandNotStarted.failure(format!("{}: {e}", what()));
    let began_ms = clock::wall_ms();
    // The system's tools, which the agent calls often and by their bare names, leave no orphans.
    let is_tool = job.run_as == RunAs::Agent && !job.shell && !what().contains('/');
    let job = account::applied(job).await.map_err(not_started)?;
    let job = if is_tool { job } else { adopting_orphans(&job).unwrap_or(job) };
    let std_command = command(&job.argv, job.shell, &job.env, &job.dir).map_err(not_started)?;
    let mut command = Command::from(std_command);
    let mark = (LOOK_MARK.to_owned(), uuid::Uuid::now_v7().to_string());
    command.env(&mark.0, &mark.1).stdout(Stdio::piped()).stderr(Stdio::piped());
    lead_group(&mut command);
    if let Some(stdin) = stdin {
        command.stdin(stdin);
    }
    let start = move || {
        let mut command = command;
        let child = command.spawn()?;
        let pid = child.id().unwrap_or_default();
        let guard = Guard::of(&child);
        priority.give(pid);
        // Windows no longer lists a command that has exited already.
        std::io::Result::Ok((child, guard, proc::identity(pid)))
    };
    #[cfg(unix)]
    let started = start();
    // There a start can take a second. Checks that share this task would run out of time meanwhile, without having been polled.
    #[cfg(windows)]
    let started = tokio::task::spawn_blocking(start).await.unwrap_or_else(|e| Err(std::io::Error::other(e)));
    let (mut child, mut guard, leader) = started.map_err(not_started)?;
    let mut running = Running {
        family: leader.ok().map(|leader| Family { leader, mark, spare: None }),
        #[cfg(unix)]
        pipes: proc::pipes_of(&child),
    };
    let (out, err) = (Mutex::new(Tail::longer(extra_output)), Mutex::new(Tail::longer(extra_output)));
    let (stdin, stdout, stderr) = (child.stdin.take(), child.stdout.take(), child.stderr.take());
    let readers = async {
        let out = async {
            if let Some(s) = stdout {
                drain(s, &out).await
            }
        };
        let err = async {
            if let Some(s) = stderr {
                drain(s, &err).await
            }
        };
        let told = async {
            if let Some(mut s) = stdin {
                // Whoever does not read to the end has heard enough.
                let _unread = s.write_all(input.as_bytes()).await;
            }
        };
        tokio::join!(out, err, told);
    };
    let ended =
        tokio::time::timeout(job.timeout.into(), async { tokio::join!(child.wait(), readers).0 }).await;
    let end = match ended {
        Ok(Ok(status)) => match (status.code(), status.signal()) {
            (Some(code), _) => End::Exited(code),
            (None, signal) => End::Signalled(signal.unwrap_or(0)),
        },
        Ok(Err(e)) => return Err(not_started(e)),
        Err(_) => {
            #[cfg(windows)]
            guard.kill();
            let family = running.family.as_ref().ok_or_else(|| {
                HostCode::NotGone
                    .failure(format!("{} timed out, and its process cannot be inspected", what()))
            })?;
            family.end_with(running.writers(), KILL_GRACE).await?;
            let _reaped = child.wait().await;
            End::TimedOut
        }
    };
    guard.ended();
    running.family = None;
    let text = |tail: &Mutex<Tail>| tail.lock().map(|t| t.text(&job.secrets)).unwrap_or_default();
    Ok(RunResult {
        form: FORM,
        end,
        stdout: text(&out),
        stderr: text(&err),
        began_ms,
        ended_ms: clock::wall_ms(),
    })
}
