//! HAProxy's master process on this host: testing files as it would read them, and having it reload.

use super::Haproxy;
use crate::{
    HostCode,
    balancer::Admin,
    exec::{Job, direct},
    spawn::{End, proc},
};
use lockkeeper_agent::host::Failure;
use lockkeeper_core::time::Millis;
use std::{fs, path::PathBuf, time::Duration};
use tokio::time::{Instant, sleep};

/// For a test or a reload, which resolve names and load certificates.
const LIMIT: Millis = Millis::from_secs(30);

pub(super) struct Master<'a> {
    haproxy: &'a Haproxy,
    process: proc::Process,
}

fn status(process: impl std::fmt::Display, key: &str) -> Option<String> {
    let text = fs::read_to_string(format!("/proc/{process}/status")).ok()?;
    text.lines().find_map(|line| line.strip_prefix(key)?.split_whitespace().next()).map(str::to_owned)
}

impl<'a> Master<'a> {
    /// Its program is run with its environment, so it must belong to the caller's account.
    pub async fn of(haproxy: &'a Haproxy) -> Result<Self, Failure> {
        let worker = haproxy.info("Pid").await?.parse().ok().and_then(proc::process);
        let is_master = |parent: &proc::Process| {
            proc::argv(parent.pid).first().is_some_and(|program| program.contains("haproxy"))
                && status(parent.pid, "Uid:") == status("self", "Uid:")
        };
        let process =
            worker.and_then(|worker| proc::process(worker.parent)).filter(is_master).ok_or_else(|| {
                HostCode::HoldSetup
                    .failure("HAProxy has no master process (-W) of this account, so it cannot be reloaded")
            })?;
        Ok(Self { haproxy, process })
    }

    /// `haproxy -c` with these files in place of its own.
    pub async fn test(&self, files: &[PathBuf]) -> Result<(), Failure> {
        let (pid, own) = (self.process.pid, proc::argv(self.process.pid));
        let peer = own.windows(2).filter(|pair| pair[0] == "-L").flatten();
        let mut argv: Vec<String> = own.iter().take(1).chain(peer).cloned().collect();
        argv.extend(["-W", "-c"].map(str::to_owned));
        argv.extend(files.iter().flat_map(|file| ["-f".to_owned(), file.display().to_string()]));
        let mut job = Job::look(argv, LIMIT);
        job.dir = proc::directory(pid).unwrap_or_default().display().to_string();
        // The files may use its variables. HAProxy's own would make the test take itself for a reload.
        let environment = fs::read(format!("/proc/{pid}/environ")).unwrap_or_default();
        let environment = String::from_utf8_lossy(&environment);
        let is_internal = |name: &str| name.starts_with("HAPROXY_MWORKER") || name == "HAPROXY_PROCESSES";
        let variables = environment.split('\0').filter_map(|variable| variable.split_once('='));
        job.env.extend(
            variables.filter(|(name, _)| !is_internal(name)).map(|(name, value)| (name.into(), value.into())),
        );
        let result = direct::run(&job).await?;
        if result.end == End::Exited(0) {
            return Ok(());
        }
        Err(HostCode::HoldSetup.failure("haproxy -c failed").with_output(&result.stderr))
    }

    /// Returns once a new worker answers. Servers whose state somebody has set at run time get it again.
    pub async fn reload(&self) -> Result<(), Failure> {
        let (haproxy, before) = (self.haproxy, self.haproxy.info("Pid").await?);
        let states = set_at_run_time(&haproxy.ask("show servers state").await?);
        let (begin, mut sent) = (Instant::now(), false);
        while !haproxy.info("Pid").await.is_ok_and(|now| now != before) {
            if begin.elapsed() > Duration::from(LIMIT) {
                let text = format!("HAProxy still runs its old worker {LIMIT} after a reload; see its log");
                return Err(HostCode::HoldSetup.failure(text));
            }
            if !sent && self.takes_signal() {
                #[cfg(unix)]
                crate::spawn::end::send(&self.process, rustix::process::Signal::USR2);
                sent = true;
            }
            sleep(Duration::from_millis(20)).await;
        }
        for (server, state) in states {
            let _no_longer_configured = haproxy.ask(&format!("set server {server} state {state}")).await?;
        }
        Ok(())
    }

    /// Just after a reload it has no handler for the next one.
    fn takes_signal(&self) -> bool {
        const USR2: u64 = 1 << 11;
        let caught = status(self.process.pid, "SigCgt:").and_then(|bits| u64::from_str_radix(&bits, 16).ok());
        caught.is_some_and(|bits| bits & USR2 != 0)
    }
}

/// Of `show servers state`, each `backend/server` whose state is not that of the files.
fn set_at_run_time(table: &str) -> Vec<(String, Admin)> {
    const MAINT: u32 = 0x01;
    const DISABLED_IN_FILE: u32 = 0x04;
    const DRAIN: u32 = 0x08;
    let server = |line: &str| {
        let [_, backend, _, server, _, _, flags, ..] = line.split(' ').collect::<Vec<_>>()[..] else {
            return None;
        };
        let state = match flags.parse::<u32>().ok()? & (MAINT | DISABLED_IN_FILE | DRAIN) {
            MAINT => Admin::Maint,
            DISABLED_IN_FILE => Admin::Ready,
            flags if flags & DRAIN != 0 => Admin::Drain,
            _ => return None,
        };
        Some((format!("{backend}/{server}"), state))
    };
    table.lines().filter_map(server).collect()
}
