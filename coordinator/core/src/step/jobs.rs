//! An application's work that is not a request, and the site's commands around a stop.

use super::action::{CommandSpec, ServiceAction, ServiceSpec};
use crate::time::Millis;
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Jobs {
    /// SQL that returns the number of running jobs; empty: none.
    pub query: String,
    /// Prints a line for each running job.
    pub command: Option<CommandSpec>,
    /// How long this step waits for them, and for those of timers.
    pub wait: Millis,
    pub before_stop: Option<CommandSpec>,
    /// Runs once the started application has passed its health check.
    pub after_start: Option<CommandSpec>,
}

impl Jobs {
    pub fn commands(&self) -> impl Iterator<Item = &CommandSpec> {
        [&self.command, &self.before_stop, &self.after_start].into_iter().flatten()
    }
}

/// Whether a systemd unit starts another when a time or a file comes.
pub fn is_scheduler(unit: &str) -> bool {
    unit.ends_with(".timer") || unit.ends_with(".path")
}

impl ServiceAction {
    /// How long its step waits for running jobs; none if it is not known to have any.
    pub fn job_wait(&self) -> Option<Millis> {
        match (&self.jobs, &self.service) {
            (Some(jobs), _) => Some(jobs.wait),
            (None, ServiceSpec::Systemd { units, wait, .. }) => {
                units.iter().any(|unit| is_scheduler(unit)).then_some(*wait)
            }
            (None, _) => None,
        }
    }
}
