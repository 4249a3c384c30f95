//! Waits for a short command and keeps the end of its output. Nothing of it outlives the call.

use super::{
    End, FORM, KILL_GRACE, RunResult, command,
    end::Family,
    priority::Priority,
    proc,
    starting::{Guard, lead_group},
    tail::{Tail, drain},
};
use crate::{clock, code::HostCode};
use lockkeeper_agent::host::Failure;
use lockkeeper_core::time::Millis;
use lockkeeper_platform::process::ExitStatusExt as _;
use std::{collections::BTreeMap, process::Stdio, sync::Mutex};
use tokio::{io::AsyncWriteExt as _, process::Command};

/// The variable that marks the processes of one such command.
pub(crate) const LOOK_MARK: &str = "LOCKKEEPER_LOOK";

/// How much more is kept of output that is data, in bytes.
pub(crate) const DATA_MAX: usize = 256 << 20;

/// A command that is ready to start.
pub(crate) struct Call<'a> {
    /// What failures call it.
    pub name: &'a str,
    pub command: std::process::Command,
    pub timeout: Millis,
    /// Blacked out of its output.
    pub secrets: &'a [String],
}

pub(crate) fn not_started(name: &str) -> impl Fn(std::io::Error) -> Failure {
    move |error| HostCode::CommandNotStarted.failure(format!("{name}: {error}"))
}

/// Runs one of the system's tools, whose output is data.
pub(crate) async fn tool(
    argv: &[String],
    env: &BTreeMap<String, String>,
    input: &str,
    timeout: Millis,
) -> Result<RunResult, Failure> {
    let name = argv.first().map(String::as_str).unwrap_or_default();
    let command = command(argv, false, env, "").map_err(not_started(name))?;
    let stdin = (!input.is_empty()).then(Stdio::piped);
    Box::pin(Call { name, command, timeout, secrets: &[] }.run(stdin, input, Priority::Usual, DATA_MAX)).await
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

impl Call<'_> {
    /// `input` is written if `stdin` is a pipe.
    pub(crate) async fn run(
        self,
        stdin: Option<Stdio>,
        input: &str,
        priority: Priority,
        extra_output: usize,
    ) -> Result<RunResult, Failure> {
        let (Self { name, command, timeout, secrets }, began_ms) = (self, clock::wall_ms());
        let mut command = Command::from(command);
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
        let started =
            tokio::task::spawn_blocking(start).await.unwrap_or_else(|e| Err(std::io::Error::other(e)));
        let (mut child, mut guard, leader) = started.map_err(not_started(name))?;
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
            tokio::time::timeout(timeout.into(), async { tokio::join!(child.wait(), readers).0 }).await;
        let end = match ended {
            Ok(Ok(status)) => match (status.code(), status.signal()) {
                (Some(code), _) => End::Exited(code),
                (None, signal) => End::Signalled(signal.unwrap_or(0)),
            },
            Ok(Err(e)) => return Err(not_started(name)(e)),
            Err(_) => {
                #[cfg(windows)]
                guard.kill();
                let family = running.family.as_ref().ok_or_else(|| {
                    HostCode::NotGone
                        .failure(format!("{name} timed out, and its process cannot be inspected"))
                })?;
                family.end_with(running.writers(), KILL_GRACE).await?;
                let _reaped = child.wait().await;
                End::TimedOut
            }
        };
        guard.ended();
        running.family = None;
        let text = |tail: &Mutex<Tail>| tail.lock().map(|t| t.text(secrets)).unwrap_or_default();
        Ok(RunResult {
            form: FORM,
            end,
            stdout: text(&out),
            stderr: text(&err),
            began_ms,
            ended_ms: clock::wall_ms(),
        })
    }
}
