//! Starts, finds and ends processes, always as the agent's own account. Other accounts are a matter of `exec`.
//!
//! A command's processes are found by its session, its process group, a mark in their environment, and the transient unit of systemd
//! that a launch has made for it; and so are all their descendants. The runner, or a direct command itself, adopts orphans, so a
//! child stays a descendant whatever session, account or environment it takes.

pub(crate) mod arguments;
pub mod background;
pub(crate) mod blocking;
#[cfg(unix)]
pub(crate) mod census;
pub(crate) mod direct;
pub mod end;
#[cfg(windows)]
pub(crate) mod job_object;
pub mod priority;
pub mod proc;
mod result;
pub mod spool;
#[cfg_attr(windows, path = "startable/windows.rs")]
mod startable;
pub(crate) mod starting;
pub(crate) mod tail;
mod tool;
pub(crate) mod transcript;
pub(crate) mod transient;

pub use result::{End, FORM, RunResult};
pub use startable::startable;
pub use tool::Tool;

use std::{
    collections::BTreeMap,
    io,
    path::Path,
    process::{Command, Stdio},
    time::Duration,
};

/// How much of each output stream is kept, in bytes: enough for a stack trace and its cause, small enough for every
/// member to hold.
pub const TAIL_MAX: usize = 64 * 1024;

/// How long a process gets between SIGTERM and SIGKILL when a time-out or an abort ends it. Services have their own.
pub const KILL_GRACE: Duration = Duration::from_secs(5);

/// How long after SIGKILL a group may still be seen before that is called a failure. A process in uninterruptible
/// sleep (a hung disk, a frozen cgroup) does not go; saying so is better than waiting for ever.
pub const GONE_LIMIT: Duration = Duration::from_secs(10);

/// How often `/proc` is read while waiting for something to appear or go: a fraction of what a step may add.
pub const POLL: Duration = Duration::from_millis(20);

/// The variable that marks every process of a unit; its value is the unit's spool directory, unique on the host.
pub const UNIT_MARK: &str = "LOCKKEEPER_UNIT";

/// The search path of commands. The agent's own environment is not handed on: it may hold secrets, and a plan must
/// mean the same on every member.
pub const SEARCH_PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

/// The longest job accepted, in bytes: the kernel's own limit for arguments and environment is two megabytes.
pub const JOB_MAX: u64 = 2 * 1024 * 1024;

/// Exists only in a trial's sandbox.
pub(crate) const SANDBOX_MARK: &str = "/.lockkeeper-trial";

/// Whether this process runs in a trial's sandbox.
pub fn is_in_sandbox() -> bool {
    cfg!(unix) && Path::new(SANDBOX_MARK).exists()
}

/// The program and its arguments, by a shell only if the plan says so, with a clean environment.
pub(crate) fn command(
    argv: &[String],
    shell: bool,
    env: &BTreeMap<String, String>,
    dir: &str,
) -> io::Result<Command> {
    let (program, rest) = argv.split_first().ok_or_else(|| io::Error::other("an empty argument vector"))?;
    let mut command = if shell {
        starting::by_shell(program, rest)
    } else {
        let mut command = Command::new(program);
        crate::spawn::arguments::add(&mut command, rest);
        command
    };
    starting::environment(&mut command);
    command.envs(env);
    command.current_dir(if dir.is_empty() { "/" } else { dir });
    command.stdin(Stdio::null());
    Ok(command)
}
