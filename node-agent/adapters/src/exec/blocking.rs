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

/// The same of a tool.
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
