//! A short command whose caller waits for it: a status, a probe, a version, a secret. Nothing of it outlives the call.

use super::{
    Job,
    account::{self, RunAs},
    launch::like_service::adopting_orphans,
};
use crate::{
    clock,
    spawn::{
        RunResult, command,
        direct::{Call, DATA_MAX, not_started},
        priority::Priority,
    },
};
use lockkeeper_agent::host::Failure;
use std::process::Stdio;

/// Runs a command to its end or its limit. The error is only that it could not be run; how it ended is in the result.
pub async fn run(job: &Job) -> Result<RunResult, Failure> {
    // On the heap: callers ask in many places, and each would make room for it.
    Box::pin(told(job, "")).await
}

/// [`run`] for a command whose standard output is data, of up to 256 MB.
pub async fn whole(job: &Job) -> Result<RunResult, Failure> {
    Box::pin(with_stdin(job, None, "", Priority::Usual, DATA_MAX)).await
}

/// [`run`] for a command that reads `input`.
pub async fn told(job: &Job, input: &str) -> Result<RunResult, Failure> {
    with_stdin(job, (!input.is_empty()).then(Stdio::piped), input, Priority::Usual, 0).await
}

/// [`run`] for a command that may take hours, and may read a file.
pub async fn fed(job: &Job, file: Option<std::fs::File>, priority: Priority) -> Result<RunResult, Failure> {
    with_stdin(job, file.map(Stdio::from), "", priority, 0).await
}

/// `input` is written if `stdin` is a pipe.
async fn with_stdin(
    job: &Job,
    stdin: Option<Stdio>,
    input: &str,
    priority: Priority,
    extra_output: usize,
) -> Result<RunResult, Failure> {
    let name = job.argv.first().map(String::as_str).unwrap_or_default();
    let began_ms = clock::wall_ms();
    // The system's tools, which the agent calls often and by their bare names, leave no orphans.
    let is_tool = job.run_as == RunAs::Agent && !job.shell && !name.contains('/');
    let job = account::applied(job).await.map_err(not_started(name))?;
    let job = if is_tool { job } else { adopting_orphans(&job).unwrap_or(job) };
    let command = command(&job.argv, job.shell, &job.env, &job.dir).map_err(not_started(name))?;
    let call = Call { name, command, timeout: job.timeout, secrets: &job.secrets };
    Ok(RunResult { began_ms, ..call.run(stdin, input, priority, extra_output).await? })
}
