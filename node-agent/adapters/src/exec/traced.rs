//! Runs a command and sees each program that it starts, at any depth, before that program's first instruction.
//! No file, mount or variable is changed for it, so it also holds under `su` and for static programs.

#[cfg(unix)]
pub(crate) mod files;
#[cfg(unix)]
pub(crate) mod meeting;
#[cfg_attr(windows, path = "traced/windows.rs")]
#[cfg_attr(unix, path = "traced/unix.rs")]
mod system;

pub(crate) use system::run;

use std::{io, path::PathBuf};

/// A program that is about to start.
pub(crate) struct Call {
    /// Without links. For a script, this is its interpreter.
    pub executable: PathBuf,
    pub argv: Vec<String>,
    pub directory: PathBuf,
}

/// Says whether a call is skipped: it then exits with status 0 at once. An error kills the command.
pub(crate) type Skips<'a> = &'a (dyn Fn(&Call) -> io::Result<bool> + Sync);

/// Fails unless calls can be skipped on this host.
pub(crate) fn check() -> io::Result<()> {
    run(&["false"], &|call| Ok(call.argv == ["false"]))
}
