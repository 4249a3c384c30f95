//! On Windows every command runs as the agent's account.

use crate::exec::Job;

/// Nobody.
pub(crate) fn owner_of(_job: &Job) -> Option<[String; 2]> {
    None
}

/// The same job.
pub(crate) fn as_owner(job: Job) -> Job {
    job
}

/// There are no such numbers.
pub(crate) fn uid_of(user: &str) -> std::io::Result<u32> {
    Err(std::io::Error::other(format!("a command cannot be run as {user} on Windows")))
}
