//! Processes as Windows tells them.

use super::Process;
use std::{
    io,
    path::{Path, PathBuf},
};
use sysinfo::{Pid, ProcessRefreshKind, ProcessesToUpdate, System, UpdateKind};

fn seen(which: Option<u32>, what: ProcessRefreshKind) -> io::Result<System> {
    let mut system = System::new().map_err(io::Error::other)?;
    let one = which.map(|pid| [Pid::from_u32(pid)]);
    let which = one.as_ref().map_or(ProcessesToUpdate::All, |one| ProcessesToUpdate::Some(one));
    let _count = system.refresh_processes_specifics(which, true, what);
    Ok(system)
}

fn read(process: &sysinfo::Process) -> Process {
    let pid = process.pid().as_u32();
    Process {
        pid,
        state: 'R',
        parent: 0,
        group: process.parent().map_or(0, Pid::as_u32),
        session: pid,
        started: process.start_time(),
    }
}

/// Reads one process; `None` if it is not there.
pub fn process(pid: u32) -> Option<Process> {
    seen(Some(pid), ProcessRefreshKind::nothing()).ok()?.process(Pid::from_u32(pid)).map(read)
}

pub fn all() -> io::Result<Vec<Process>> {
    Ok(seen(None, ProcessRefreshKind::nothing())?.processes().values().map(read).collect())
}

/// The argument vector of a process; empty for one that is gone.
pub fn argv(pid: u32) -> Vec<String> {
    let seen = seen(Some(pid), ProcessRefreshKind::nothing().with_cmd(UpdateKind::Always));
    let words = |process: &sysinfo::Process| {
        process.cmd().iter().map(|word| word.to_string_lossy().into_owned()).collect()
    };
    seen.ok().and_then(|seen| seen.process(Pid::from_u32(pid)).map(words)).unwrap_or_default()
}

/// The working directory of a process, if it may be read.
pub fn directory(pid: u32) -> Option<PathBuf> {
    let seen = seen(Some(pid), ProcessRefreshKind::nothing().with_cwd(UpdateKind::Always)).ok()?;
    seen.process(Pid::from_u32(pid))?.cwd().map(Path::to_owned)
}

pub(super) fn has_mark(pid: u32, mark: &(String, String)) -> bool {
    let wanted = format!("{}={}", mark.0, mark.1);
    let seen = seen(Some(pid), ProcessRefreshKind::nothing().with_environ(UpdateKind::Always));
    seen.is_ok_and(|seen| {
        seen.process(Pid::from_u32(pid))
            .is_some_and(|process| process.environ().iter().any(|variable| *variable == *wanted))
    })
}

/// Ends a process at once, if it is still the one that was meant. Whether it went is read back by the caller.
pub fn kill(meant: &Process) {
    if let Ok(seen) = seen(Some(meant.pid), ProcessRefreshKind::nothing())
        && let Some(process) = seen.process(Pid::from_u32(meant.pid))
        && process.start_time() == meant.started
    {
        let _gone_meanwhile = process.kill();
    }
}
