//! What the system says about processes: Linux in `/proc`, Windows by its own interface. Knows nothing about units or services; a
//! zombie counts as gone.

#[cfg(windows)]
mod windows;

use crate::systemd::transient;
use lockkeeper_agent::host::Unit;
#[cfg(unix)]
use lockkeeper_platform::process_table::parse_stat;
#[cfg(unix)]
pub use lockkeeper_platform::process_table::process;
pub use lockkeeper_platform::{process::boot_id, process_table::Process};
use std::io;
#[cfg(unix)]
use std::{fs, path::PathBuf};
#[cfg(windows)]
use windows::has_mark;
#[cfg(windows)]
pub use windows::{all, argv, directory, kill, process};

/// Which process was meant, for good: a reused pid has another start time, another boot another boot id.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Identity {
    /// Process id.
    pub pid: u32,
    /// As [`Process::started`].
    pub started: u64,
    /// Boot id of the kernel.
    pub boot: String,
}

impl From<&Unit> for Identity {
    fn from(unit: &Unit) -> Self {
        Self { pid: unit.pid, started: unit.started, boot: unit.boot.clone() }
    }
}

#[cfg(unix)]
/// Every living process of the host.
pub fn all() -> io::Result<Vec<Process>> {
    let mut found = Vec::new();
    for entry in fs::read_dir("/proc")? {
        let name = entry?.file_name();
        if let Some(pid) = name.to_str().and_then(|n| n.parse::<u32>().ok()) {
            found.extend(process(pid));
        }
    }
    Ok(found)
}

/// The identity of a process that is there now.
pub fn identity(pid: u32) -> io::Result<Identity> {
    #[cfg(unix)]
    let process = parse_stat(&fs::read_to_string(format!("/proc/{pid}/stat"))?);
    #[cfg(windows)]
    let process = process(pid);
    let process = process.ok_or_else(|| io::Error::other(format!("process {pid} cannot be inspected")))?;
    Ok(Identity { pid, started: process.started, boot: boot_id()? })
}

#[cfg(unix)]
/// The argument vector of a process; empty for a kernel thread or one that is gone.
pub fn argv(pid: u32) -> Vec<String> {
    let bytes = fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default();
    let bytes = bytes.strip_suffix(&[0]).unwrap_or(&bytes);
    if bytes.is_empty() {
        return Vec::new();
    }
    bytes.split(|b| *b == 0).map(|a| String::from_utf8_lossy(a).into_owned()).collect()
}

#[cfg(unix)]
/// The working directory of a process, if it may be read.
pub fn directory(pid: u32) -> Option<PathBuf> {
    fs::read_link(format!("/proc/{pid}/cwd")).ok()
}

#[cfg(unix)]
fn has_mark(pid: u32, mark: &(String, String)) -> bool {
    let wanted = format!("{}={}", mark.0, mark.1);
    fs::read(format!("/proc/{pid}/environ"))
        .is_ok_and(|env| env.split(|b| *b == 0).any(|variable| variable == wanted.as_bytes()))
}

/// The services of systemd in whose control groups a process is.
pub fn units(pid: u32) -> Vec<String> {
    units_in(&std::fs::read_to_string(format!("/proc/{pid}/cgroup")).unwrap_or_default())
}

fn units_in(groups: &str) -> Vec<String> {
    let of_system = groups.lines().filter_map(|line| line.rsplit_once("/system.slice/"));
    of_system
        .filter_map(|(_, path)| path.split('/').find(|part| part.ends_with(".service")))
        .map(str::to_owned)
        .collect()
}

impl Identity {
    /// Whether this very process lives.
    pub fn lives(&self) -> bool {
        boot_id().is_ok_and(|boot| boot == self.boot)
            && process(self.pid).is_some_and(|p| p.started == self.started)
    }

    /// Every living process that belongs to the session or group this one led, or to `mark`. An id that meanwhile
    /// belongs to another process says nothing, so then only the mark counts. Nothing survives another boot.
    pub fn family(&self, mark: &(String, String)) -> io::Result<Vec<Process>> {
        if boot_id()? != self.boot {
            return Ok(Vec::new());
        }
        let reused = process(self.pid).is_some_and(|p| p.started != self.started);
        let all = all()?;
        let transient = Some(transient::name(&mark.1)).filter(|name| transient::exists(name));
        #[cfg(windows)]
        let in_job = super::job_object::members(self.pid)?;
        Ok(all
            .into_iter()
            .filter(|p| {
                let kin = !reused
                    && (p.session == self.pid || p.group == self.pid || p.pid == self.pid)
                    && p.started >= self.started;
                #[cfg(windows)]
                let kin = kin || in_job.contains(&p.pid);
                kin || has_mark(p.pid, mark)
                    || transient.as_ref().is_some_and(|name| units(p.pid).contains(name))
            })
            .collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_service_is_found_in_both_versions_of_control_groups() {
        assert_eq!(units_in("0::/system.slice/lockkeeper.service\n"), ["lockkeeper.service"]);
        assert_eq!(units_in("1:name=systemd:/system.slice/lk.service\n0::/\n"), ["lk.service"]);
        assert_eq!(units_in("0::/user.slice/user-0.slice/session-4.scope\n"), [""; 0]);
    }

    #[test]
    fn this_process_lives_and_another_start_time_does_not() {
        let me = identity(std::process::id()).unwrap();
        assert!(me.lives());
        assert!(!Identity { started: me.started + 1, ..me.clone() }.lives());
        assert!(!Identity { boot: "another".into(), ..me }.lives());
    }
}
