//! What runs in a sandbox beside its command.

use crate::{
    exec::{Job, account},
    sandbox::Apart,
    spawn::{command, proc},
};
use lockkeeper_core::time::Millis;
use std::{io, time::Duration};
use tokio::{
    net::TcpStream,
    time::{Instant, sleep},
};

const LISTENS_WITHIN: Duration = Duration::from_secs(120);
const ASK_EVERY: Duration = Duration::from_millis(200);

/// The process groups of the site's private services. They end with the sandbox.
pub struct Services(Vec<u32>);

impl Services {
    /// Starts each and waits until it listens. What they print goes to the runner's log.
    pub async fn start(apart: &Apart) -> io::Result<Self> {
        let mut groups = Vec::new();
        for service in &apart.services {
            let failed = |why: String| io::Error::other(format!("{}: {why}", service.command.join(" ")));
            let job = Job::as_user(&service.user, &service.command, Millis(0));
            let job = account::applied(&job).await.map_err(|error| failed(error.to_string()))?;
            let mut start = tokio::process::Command::from(command(&job.argv, false, &job.env, "")?);
            let mut child = start
                .process_group(0)
                .stdout(io::stderr())
                .spawn()
                .map_err(|error| failed(error.to_string()))?;
            groups.extend(child.id());
            let until = Instant::now() + LISTENS_WITHIN;
            while TcpStream::connect(("127.0.0.1", service.port)).await.is_err() {
                if child.try_wait()?.is_some_and(|status| !status.success()) || Instant::now() >= until {
                    return Err(failed(format!("it does not listen on 127.0.0.1:{}", service.port)));
                }
                sleep(ASK_EVERY).await;
            }
        }
        Ok(Self(groups))
    }

    /// Comes back when nothing runs but they and the runner.
    pub async fn alone(&self) {
        let is_other = |process: &proc::Process| {
            process.pid != std::process::id()
                && !matches!(process.state, 'Z' | 'X')
                && !self.0.contains(&process.group)
        };
        // One reading can miss a process that forks and ends.
        let mut in_a_row = 0;
        while in_a_row < 2 {
            sleep(ASK_EVERY).await;
            in_a_row = if proc::all().is_ok_and(|all| !all.iter().any(is_other)) { in_a_row + 1 } else { 0 };
        }
    }
}
