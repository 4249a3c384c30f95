//! One process as the kernel describes it, and how Linux tells of it in `/proc`.

#[cfg(unix)]
use crate::clock;
#[cfg(unix)]
use procfs_core::{FromRead as _, process::Stat};
#[cfg(unix)]
use std::fs;

#[cfg(unix)]
/// Clock ticks in a second, as `/proc` counts them on every machine that Rust's Linux targets know.
const TICKS: u64 = 100;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Process {
    pub pid: u32,
    /// State letter; `Z` and `X` are gone.
    pub state: char,
    /// Its parent; 0 on Windows, where that id may be another process's by now.
    pub parent: u32,
    /// Its process group; on Windows who started it.
    pub group: u32,
    /// Its session; on Windows it is one of its own.
    pub session: u32,
    /// When it began, in clock ticks since boot; on Windows in seconds since 1970.
    pub started: u64,
}

#[cfg(unix)]
impl Process {
    /// When it began, by today's wall clock, in seconds since 1970. The times of its directory in `/proc` are those of the first
    /// look at it.
    pub fn since(&self) -> u64 {
        let lived = clock::boot_ms().saturating_sub(self.started * 1000 / TICKS);
        clock::wall_ms().saturating_sub(lived) / 1000
    }
}

#[cfg(unix)]
/// Reads one process; `None` if it is not there or only its zombie is.
pub fn process(pid: u32) -> Option<Process> {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
    parse_stat(&stat).filter(|p| !matches!(p.state, 'Z' | 'X' | 'x'))
}

#[cfg(unix)]
/// Parses the content of `/proc/PID/stat`.
pub fn parse_stat(stat: &str) -> Option<Process> {
    let stat = Stat::from_read(stat.as_bytes()).ok()?;
    Some(Process {
        pid: stat.pid.try_into().ok()?,
        state: stat.state,
        parent: stat.ppid.try_into().ok()?,
        group: stat.pgrp.try_into().ok()?,
        session: stat.session.try_into().ok()?,
        started: stat.starttime,
    })
}

#[cfg(all(test, unix))]
mod tests {
    use super::*;

    #[test]
    fn a_process_began_when_it_was_started() {
        let now = || clock::wall_ms() / 1000;
        let before = now();
        let mut child = std::process::Command::new("sleep").arg("60").spawn().unwrap();
        let after = now();
        // The first look at it is later than its beginning.
        std::process::Command::new("sleep").arg("2.1").status().unwrap();
        let began = process(child.id()).unwrap().since();
        child.kill().unwrap();
        child.wait().unwrap();
        assert!((before - 1..=after + 1).contains(&began), "{before} {began} {after}");
    }

    #[test]
    fn a_name_with_parentheses_and_blanks_does_not_shift_the_fields() {
        let line = "71 (a) b (c) S 1 70 69 0 -1 4194560 0 0 0 0 0 0 0 0 20 0 1 0 12345 1 2 3 0 0 0 0 0 0 0 0 0 0 0 0";
        let process = parse_stat(line).unwrap();
        assert_eq!(
            process,
            Process { pid: 71, state: 'S', parent: 1, group: 70, session: 69, started: 12345 }
        );
    }
}
