//! The migration of a Compose project: a container of `docker compose run`, with the volumes of the service's own.
//!
//! The daemon runs it, so it does not end with the command that waits for it. `step-runner --one-off` therefore stays, and removes it.

use crate::exec::{
    Job,
    account::RunAs,
    launch::{Launch, call},
};
use lockkeeper_core::{
    compose::{Project, is_service_address},
    step::action::Probe,
};
use serde::{Deserialize, Serialize};
use std::path::{Path, PathBuf};

/// What that mode does. Not `Debug`: it holds a password.
#[derive(Serialize, Deserialize)]
pub(crate) struct OneOff {
    pub project: Project,
    /// Without arguments: the service's own command.
    pub launch: Launch,
    /// Another user than the service's; may be empty.
    pub user: String,
    /// The file, in a directory that only root can enter, that tells Compose what differs from the service.
    pub overrides: PathBuf,
    /// Whether it gets the service's published ports, through which users may reach it.
    pub publishes: bool,
}

impl OneOff {
    pub(super) fn new(project: &Project, launch: Launch, user: &str, overrides: PathBuf, job: &Job) -> Self {
        let mut asked = job.until.iter().flat_map(|until| &until.probes).filter_map(Probe::address);
        let publishes = asked.any(|address| !is_service_address(address));
        Self { project: project.clone(), launch, user: user.to_owned(), overrides, publishes }
    }

    /// `job` with this in place of its command.
    pub(super) fn job(&self, program: &Path, job: Job) -> Result<Job, String> {
        let (argv, env) = call(program, "--one-off", self)?;
        Ok(Job { argv, env, dir: String::new(), shell: false, run_as: RunAs::Agent, ..job })
    }
}
