//! Jobs of code that may block: a step-runner, or a thread of its own.

use super::{Job, direct};
use crate::spawn::{
    End,
    blocking::{ASK_WITHIN, answer, failed, unit_mark, wait_for},
};
use lockkeeper_core::time::Millis;
use std::io;

/// The limit of a slow question.
const REPORT_WITHIN: Millis = Millis::from_secs(600);

/// See [`super::account::service_account`].
#[cfg(unix)]
pub(crate) fn service_account() -> Option<super::launch::Identity> {
    wait_for(async { Ok(super::account::service_account().await) }).ok().flatten()
}

fn job(argv: &[&str], limit: Millis) -> Job {
    Job { env: unit_mark(), ..Job::look(argv.iter().map(|word| (*word).to_owned()).collect(), limit) }
}

/// What a job that changes nothing prints.
pub(crate) fn printed(job: &Job) -> io::Result<String> {
    answer(&job.argv, &wait_for(direct::whole(job))?)
}

/// The same of a job whose first line is its answer.
pub(crate) fn first_line(job: &Job) -> io::Result<String> {
    let result = wait_for(direct::whole(job))?;
    let printed = match &result.end {
        _ if result.answered_in_time() => result.stdout.clone(),
        End::TimedOut => return Err(io::Error::new(io::ErrorKind::TimedOut, failed(&job.argv, &result))),
        _ => answer(&job.argv, &result)?,
    };
    Ok(printed.lines().next().unwrap_or_default().to_owned())
}

/// What a tool that changes nothing prints.
pub(crate) fn ask(argv: &[&str]) -> io::Result<String> {
    printed(&job(argv, ASK_WITHIN))
}

/// Whether a command that changes nothing succeeded, and both its outputs. For slow ones, and those whose failure is an answer.
pub(crate) fn report(argv: &[&str]) -> io::Result<(bool, String)> {
    let mut job = job(argv, REPORT_WITHIN);
    job.env.insert("LC_ALL".to_owned(), "C.UTF-8".to_owned());
    let result = wait_for(direct::whole(&job))?;
    match result.end {
        // With these, a wrapper such as `env` says that it could not start its command.
        End::Exited(code) if !(125..=127).contains(&code) => Ok((code == 0, result.stdout + &result.stderr)),
        _ => Err(failed(&job.argv, &result)),
    }
}

#[cfg(all(test, unix))]
mod tests {
    use super::*;

    #[test]
    fn a_command_that_has_answered_may_be_slow_to_exit() {
        let first = |script| {
            first_line(&job(&["sh", "-c", script], Millis::from_secs(3))).map_err(|error| error.kind())
        };
        assert_eq!(first("echo 3.3.2; sleep 600"), Ok("3.3.2".to_owned()));
        assert_eq!(first("printf 3.3; sleep 600"), Err(io::ErrorKind::TimedOut));
        assert_eq!(first("echo 3.3.2; exit 1"), Err(io::ErrorKind::Other));
    }
}
