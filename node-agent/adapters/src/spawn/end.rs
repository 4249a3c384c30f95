//! Ending a family of processes and proving it gone. Knows nothing about why.

use super::{
    GONE_LIMIT, POLL,
    proc::{self, Process, ProcessIdentity},
};
#[cfg(unix)]
use rustix::process::{Pid, PidfdFlags, Signal, pidfd_open, pidfd_send_signal};
use std::time::Duration;
use tokio::time::Instant;

/// Windows has no gentle one: whoever is told is ended at once.
#[cfg(windows)]
#[derive(Debug, Clone, Copy)]
struct Signal;

#[cfg(windows)]
impl Signal {
    const TERM: Self = Self;
    const KILL: Self = Self;
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Ended {
    WasGone,
    /// It went after SIGTERM.
    Terminated,
    Killed,
}

#[derive(Debug, thiserror::Error)]
pub enum EndError {
    /// The system tells of no processes.
    #[error("reading /proc")]
    Proc(#[source] std::io::Error),
    #[error("processes {0:?} are still running {limit} s after SIGKILL", limit = GONE_LIMIT.as_secs())]
    NotGone(Vec<u32>),
}

/// Whom to end: a leader with its session and group, everything that carries the mark, and their descendants.
#[derive(Debug, Clone)]
pub struct Family {
    /// The process that led them.
    pub leader: ProcessIdentity,
    /// Environment variable and value that all of them inherited.
    pub mark: (String, String),
    /// Left alone: the runner that does the ending.
    pub spare: Option<u32>,
}

#[cfg(windows)]
fn send(seen: &Process, _signal: Signal) {
    proc::kill(seen);
}

#[cfg(unix)]
pub(crate) fn send(seen: &Process, signal: Signal) {
    let Some(pid) = i32::try_from(seen.pid).ok().and_then(Pid::from_raw) else { return };
    // The handle pins the process; the second check makes sure that it is the one that was meant, not another that
    // reused its id. It may have gone meanwhile: the caller reads back whether it did.
    let Ok(handle) = pidfd_open(pid, PidfdFlags::empty()) else { return };
    if proc::process(seen.pid).is_some_and(|now| now.started == seen.started) {
        let _gone_meanwhile = pidfd_send_signal(&handle, signal);
    }
}

/// SIGTERM, `grace`, SIGKILL for one process alone. The caller reads back whether it is gone.
pub async fn end_one(process: &ProcessIdentity, grace: Duration) {
    let living = || proc::process(process.pid).filter(|_| process.lives());
    living().iter().for_each(|seen| send(seen, Signal::TERM));
    let end = Instant::now() + grace;
    while process.lives() && Instant::now() < end {
        tokio::time::sleep(POLL).await;
    }
    living().iter().for_each(|seen| send(seen, Signal::KILL));
}

impl Family {
    pub fn living(&self) -> Result<Vec<Process>, EndError> {
        self.living_with(&[])
    }

    fn living_with(&self, known: &[Process]) -> Result<Vec<Process>, EndError> {
        let family = self.leader.family(&self.mark, known).map_err(EndError::Proc)?;
        Ok(family.into_iter().filter(|p| Some(p.pid) != self.spare).collect())
    }

    pub fn is_gone(&self) -> Result<bool, EndError> {
        self.refresh(&mut Vec::new())
    }

    /// Updates who is there, and tells whether that is nobody. A child stays known after its parent has ended.
    fn refresh(&self, known: &mut Vec<Process>) -> Result<bool, EndError> {
        *known = self.living_with(known)?;
        if known.is_empty() {
            // A fork between the reading of two entries hides the child from one look.
            *known = self.living()?;
        }
        Ok(known.is_empty())
    }

    async fn wait(
        &self,
        known: &mut Vec<Process>,
        limit: Duration,
        again: Option<Signal>,
    ) -> Result<bool, EndError> {
        let end = Instant::now() + limit;
        loop {
            if self.refresh(known)? {
                return Ok(true);
            }
            if Instant::now() >= end {
                return Ok(false);
            }
            if let Some(signal) = again {
                known.iter().for_each(|seen| send(seen, signal));
            }
            tokio::time::sleep(POLL).await;
        }
    }

    /// SIGTERM, `grace`, SIGKILL until nobody is left or [`GONE_LIMIT`] has passed. May be repeated.
    pub async fn end(&self, grace: Duration) -> Result<Ended, EndError> {
        self.end_with(Vec::new(), grace).await
    }

    /// The same, with further processes that are known to belong to it.
    pub(super) async fn end_with(&self, mut known: Vec<Process>, grace: Duration) -> Result<Ended, EndError> {
        if self.refresh(&mut known)? {
            return Ok(Ended::WasGone);
        }
        known.iter().for_each(|seen| send(seen, Signal::TERM));
        if self.wait(&mut known, grace, None).await? {
            return Ok(Ended::Terminated);
        }
        // Again and again: a fork bomb makes children faster than one pass kills them.
        if self.wait(&mut known, GONE_LIMIT, Some(Signal::KILL)).await? {
            return Ok(Ended::Killed);
        }
        Err(EndError::NotGone(known.into_iter().map(|p| p.pid).collect()))
    }

    /// SIGKILL for all, for a caller that cannot wait.
    pub(super) fn kill_with(&self, mut known: Vec<Process>) {
        // The second pass finds what was forked during the first.
        for _ in 0..2 {
            known = self.living_with(&known).unwrap_or_default();
            known.iter().for_each(|seen| send(seen, Signal::KILL));
        }
    }
}

impl From<EndError> for lockkeeper_agent::host::Failure {
    fn from(error: EndError) -> Self {
        let text = match &error {
            EndError::Proc(source) => format!("{error}: {source}"),
            EndError::NotGone(_) => error.to_string(),
        };
        crate::HostCode::NotGone.failure(text)
    }
}
