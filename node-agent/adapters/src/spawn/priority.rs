//! Who comes first for the processor of a host that serves users.

/// How much less of the processor a trial's programs get than the agent.
#[cfg(unix)]
pub(crate) const NICE: i32 = 10;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Priority {
    /// The agent's own: somebody may be waiting for it.
    Usual,
    /// Behind whatever serves users.
    Low,
}

impl Priority {
    /// Gives it to the process group that `leader` leads, and so to whatever that starts later.
    #[cfg(unix)]
    pub(crate) fn give(self, leader: u32) {
        use rustix::process::{Pid, getpriority_process, setpriority_pgrp};
        let group = i32::try_from(leader).ok().and_then(Pid::from_raw);
        if self == Self::Low
            && group.is_some()
            && let Err(error) = getpriority_process(None).and_then(|own| setpriority_pgrp(group, own + NICE))
        {
            // It has ended already, or acts as another user.
            tracing::debug!(%error, "cannot lower the priority of a program");
        }
    }

    /// No trial runs here.
    #[cfg(not(unix))]
    pub(crate) fn give(self, _leader: u32) {}
}

#[cfg(test)]
#[cfg(unix)]
mod tests {
    use super::*;
    use crate::spawn::{command, direct::Call};
    use lockkeeper_core::time::Millis;
    use std::io::Write as _;

    /// The niceness of what a program starts once it has read a line.
    async fn niceness(priority: Priority) -> i32 {
        let argv = ["sh", "-c", "read line; nice; true"].map(str::to_owned);
        let command = command(&argv, false, &Default::default(), "").unwrap();
        let call = Call { name: "sh", command, timeout: Millis::from_secs(60), secrets: &[] };
        let (from, mut to) = std::io::pipe().unwrap();
        let run = call.run(Some(from.into()), "", priority, 0);
        // Polled first, the run has started its program before the line is written.
        let (ran, ()) = tokio::join!(biased; run, async { writeln!(to).unwrap() });
        ran.unwrap().stdout.trim().parse().unwrap()
    }

    #[tokio::test]
    async fn only_a_program_of_low_priority_yields() {
        let own = rustix::process::getpriority_process(None).unwrap();
        assert_eq!(niceness(Priority::Low).await, (own + NICE).min(19));
        assert_eq!(niceness(Priority::Usual).await, own);
    }
}
