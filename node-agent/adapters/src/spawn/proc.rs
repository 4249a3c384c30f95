//! What the system says about processes: Linux in `/proc`, Windows by its own interface. Knows nothing about units or services; a
//! zombie counts as gone.

#[cfg(windows)]
mod windows;

use super::transient;
use lockkeeper_agent::host::Unit;
#[cfg(unix)]
use lockkeeper_platform::process_table::parse_stat;
#[cfg(unix)]
pub use lockkeeper_platform::process_table::process;
pub use lockkeeper_platform::{process::boot_id, process_table::Process};
use std::{
    collections::{BTreeMap, BTreeSet},
    io,
};
#[cfg(unix)]
use std::{fs, path::PathBuf};
#[cfg(windows)]
use windows::has_mark;
#[cfg(windows)]
pub use windows::{all, argv, directory, kill, process};

/// Which process was meant, for good: a reused pid has another start time, another boot another boot id.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct ProcessIdentity {
    pub pid: u32,
    /// As [`Process::started`].
    pub started: u64,
    /// Boot id of the kernel.
    pub boot: String,
}

impl From<&Unit> for ProcessIdentity {
    fn from(unit: &Unit) -> Self {
        Self { pid: unit.pid, started: unit.started, boot: unit.boot.clone() }
    }
}

#[cfg(unix)]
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

pub fn identity(pid: u32) -> io::Result<ProcessIdentity> {
    #[cfg(unix)]
    let process = parse_stat(&fs::read_to_string(format!("/proc/{pid}/stat"))?);
    #[cfg(windows)]
    let process = process(pid);
    let process = process.ok_or_else(|| io::Error::other(format!("process {pid} cannot be inspected")))?;
    Ok(ProcessIdentity { pid, started: process.started, boot: boot_id()? })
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

/// From the texts of `/proc/PID/cgroup` of a process and of process 1. systemd keeps one of two hierarchies, or both.
fn service<'a>(groups: &'a str, of_first: &str) -> Option<&'a str> {
    fn path<'t>(text: &'t str, hierarchy: &str) -> Option<&'t str> {
        text.lines().find_map(|line| line.split_once(':')?.1.strip_prefix(hierarchy))
    }
    ["name=systemd:", ":"].into_iter().find_map(|hierarchy| {
        // In a container, paths may begin with the service that runs the container.
        let outer = path(of_first, hierarchy).unwrap_or_default().trim_end_matches("init.scope");
        let group = path(groups, hierarchy)?;
        group.strip_prefix(outer).unwrap_or(group).split('/').find(|part| part.ends_with(".service"))
    })
}

/// The service of systemd to which a process belongs.
pub fn service_of(pid: u32) -> Option<String> {
    let [own, first] =
        [pid, 1].map(|pid| std::fs::read_to_string(format!("/proc/{pid}/cgroup")).unwrap_or_default());
    service(&own, &first).map(str::to_owned)
}

fn with_descendants(mut found: Vec<Process>, others: Vec<Process>) -> Vec<Process> {
    let mut children: BTreeMap<u32, Vec<Process>> = BTreeMap::new();
    for process in others {
        children.entry(process.parent).or_default().push(process);
    }
    let mut next = 0;
    while let Some(parent) = found.get(next).map(|process| process.pid) {
        found.extend(children.remove(&parent).unwrap_or_default());
        next += 1;
    }
    found
}

/// What tells the pipes of a child's output from others.
#[cfg(unix)]
pub(super) fn pipes_of(child: &tokio::process::Child) -> Vec<PathBuf> {
    use std::os::fd::AsRawFd;
    let ours = [child.stdout.as_ref().map(AsRawFd::as_raw_fd), child.stderr.as_ref().map(AsRawFd::as_raw_fd)];
    ours.iter().flatten().flat_map(|fd| fs::read_link(format!("/proc/self/fd/{fd}"))).collect()
}

/// The processes whose output goes to one of these pipes.
#[cfg(unix)]
pub(super) fn writing_to(pipes: &[PathBuf]) -> Vec<Process> {
    let writes = |process: &Process| {
        [1, 2]
            .iter()
            .flat_map(|fd| fs::read_link(format!("/proc/{}/fd/{fd}", process.pid)))
            .any(|open| pipes.contains(&open))
    };
    all().unwrap_or_default().into_iter().filter(writes).collect()
}

impl ProcessIdentity {
    pub fn lives(&self) -> bool {
        boot_id().is_ok_and(|boot| boot == self.boot)
            && process(self.pid).is_some_and(|p| p.started == self.started)
    }

    /// Every living process that belongs to the session or group this one led, or to `mark`. An id that meanwhile
    /// belongs to another process says nothing, so then only the mark counts. Nothing survives another boot.
    ///
    /// So do those of `known` that still live, and the descendants of all.
    pub fn family(&self, mark: &(String, String), known: &[Process]) -> io::Result<Vec<Process>> {
        if boot_id()? != self.boot {
            return Ok(Vec::new());
        }
        let reused = process(self.pid).is_some_and(|p| p.started != self.started);
        let all = all()?;
        let transient = Some(transient::name(&mark.1)).filter(|name| transient::exists(name));
        #[cfg(windows)]
        let in_job = super::job_object::members(self.pid)?;
        let known: BTreeSet<_> = known.iter().map(|p| (p.pid, p.started)).collect();
        let (found, others) = all.into_iter().partition(|p| {
            let kin = !reused
                && (p.session == self.pid || p.group == self.pid || p.pid == self.pid)
                && p.started >= self.started;
            #[cfg(windows)]
            let kin = kin || in_job.contains(&p.pid);
            kin || known.contains(&(p.pid, p.started))
                || has_mark(p.pid, mark)
                || (transient.is_some() && service_of(p.pid) == transient)
        });
        Ok(with_descendants(found, others))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_service_is_found_in_any_slice_and_in_a_container() {
        for (text, first, wanted) in [
            ("0::/system.slice/shop.service\n", "/init.scope", "shop.service"),
            ("9:name=systemd:/\n0::/system.slice/shop.service\n", "/init.scope", "shop.service"),
            (
                "3:cpu:/\n1:name=systemd:/shop.slice/shop.service/payload\n0::/\n",
                "/init.scope",
                "shop.service",
            ),
            ("0::/lxc.service/a/system.slice/shop.service\n", "/lxc.service/a/init.scope", "shop.service"),
            ("0::/lxc.service/a/user.slice/session-4.scope\n", "/lxc.service/a/init.scope", ""),
        ] {
            assert_eq!(service(text, &format!("0::{first}")).unwrap_or_default(), wanted, "{text}");
        }
    }

    #[test]
    fn this_process_lives_and_another_start_time_does_not() {
        let me = identity(std::process::id()).unwrap();
        assert!(me.lives());
        assert!(!ProcessIdentity { started: me.started + 1, ..me.clone() }.lives());
        assert!(!ProcessIdentity { boot: "another".into(), ..me }.lives());
    }
}
