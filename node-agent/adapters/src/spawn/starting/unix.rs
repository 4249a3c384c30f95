//! Linux: sessions, groups and signals.

use crate::{spawn::SEARCH_PATH, trusted};
use lockkeeper_platform::fs::{MetadataExt as _, OpenOptionsExt as _};
use process_wrap::tokio::{CommandWrap, ProcessSession};
use rustix::process::{Pid, Signal, kill_process, kill_process_group};
use std::{
    fs::{File, OpenOptions},
    io,
    os::{fd::AsFd as _, unix::fs::fchown},
    path::Path,
};
use tokio::{
    net::unix::pipe,
    process::{Child, Command},
    runtime::Runtime,
    signal::unix::{SignalKind, signal},
};

/// What commands and applications make is for others to read. The agent's own umask may keep all to itself; what a runner leaves
/// for it says its mode.
const UMASK: rustix::fs::Mode = rustix::fs::Mode::WGRP.union(rustix::fs::Mode::WOTH);

/// Has others read what this process and its children make.
pub fn show_files() {
    let _of_the_agent = rustix::process::umask(UMASK);
}

/// Orphans of the command come to this process instead of process 1, so that they stay in the family.
pub fn adopt_orphans() -> io::Result<()> {
    Ok(rustix::process::set_child_subreaper(Some(rustix::process::getpid()))?)
}

/// What the agent says to its runner. It ends with the agent.
pub fn from_agent() -> io::Result<pipe::Receiver> {
    pipe::Receiver::from_owned_fd(io::stdin().as_fd().try_clone_to_owned()?)
}

/// Nothing of a runtime waits for anybody.
pub fn nobody_waits(_runtime: Runtime) {}

/// Comes back when this runner is told to end its command.
pub fn told_to_end(_spool: &Path) -> io::Result<impl Future<Output = ()>> {
    // From now on, and not from the first look: the signal would end this process.
    let mut terminate = signal(SignalKind::terminate())?;
    Ok(async move {
        let _told = terminate.recv().await;
    })
}

/// Tells the runner of a unit to end its command.
pub fn end_runner(pid: u32, _spool: &Path) {
    if let Some(pid) = i32::try_from(pid).ok().and_then(Pid::from_raw) {
        let _gone_meanwhile = kill_process(pid, Signal::TERM);
    }
}

/// A command that a shell reads.
pub fn by_shell(program: &str, arguments: &[String]) -> std::process::Command {
    let mut command = std::process::Command::new("/bin/sh");
    command.args(["-c", program, "sh"]).args(arguments);
    command
}

/// What every command finds in its environment, and nothing else of the agent's.
pub fn environment(command: &mut std::process::Command) {
    command.env_clear().env("PATH", SEARCH_PATH).env("LANG", "C.UTF-8");
}

/// Has a command outlive this agent.
pub fn own_session(command: &mut CommandWrap) {
    command.wrap(ProcessSession);
}

/// Makes a command the leader of its family.
pub fn lead_group(command: &mut Command) {
    command.process_group(0);
}

/// Ends the group if the caller stops waiting.
pub struct Guard(Option<Pid>);

impl Guard {
    /// Of a child that leads its group.
    pub fn of(child: &Child) -> Self {
        let pid = child.id().and_then(|pid| i32::try_from(pid).ok());
        Self(pid.and_then(Pid::from_raw))
    }

    /// It ended by itself; its number may be another's soon.
    pub fn ended(&mut self) {
        self.0 = None;
    }
}

impl Drop for Guard {
    fn drop(&mut self) {
        if let Some(group) = self.0 {
            let _gone_meanwhile = kill_process_group(group, Signal::KILL);
        }
    }
}

/// Opens the log that output is appended to. A new one belongs to whom its directory belongs to: an application that changes to a
/// user of its own opens it again by itself.
pub fn log(path: &str) -> io::Result<File> {
    let path = trusted::entry(&Path::new("/").join(path))?;
    let directory = path.parent().unwrap_or(Path::new("/")).metadata()?;
    let mut append = OpenOptions::new();
    append.append(true).mode(0o640);
    if directory.uid() != rustix::process::geteuid().as_raw() {
        // By a link its owner could have any file written to.
        append.custom_flags(rustix::fs::OFlags::NOFOLLOW.bits().cast_signed());
    }
    match append.create_new(true).open(&path) {
        Ok(log) => {
            // An agent that is not root cannot, and starts applications as itself.
            let _stays_ours = fchown(&log, Some(directory.uid()), Some(directory.gid()));
            Ok(log)
        }
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {
            append.create_new(false).create(true).open(&path)
        }
        Err(error) => Err(error),
    }
}
