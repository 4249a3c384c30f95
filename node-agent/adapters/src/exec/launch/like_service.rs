//! Commands that name a `unit`: health checks, version commands and other steps that run with a service's settings.

use super::{
    Command, Launch,
    account::{uid_of, writers_of},
};
use crate::{exec::Job, systemd::service::Service};
use lockkeeper_agent::host::Failure;
use lockkeeper_core::plan::action::Probe;
use std::{
    io,
    path::{Path, PathBuf},
    sync::OnceLock,
};

/// The program that knows `step-runner`.
static PROGRAM: OnceLock<PathBuf> = OnceLock::new();

/// In a sandbox, where systemd cannot be asked: the services that the agent has read for its job.
static SERVICES: OnceLock<Vec<Service>> = OnceLock::new();

pub(crate) fn use_program(program: &Path) {
    PROGRAM.get_or_init(|| program.to_owned());
}

pub(super) fn program() -> PathBuf {
    PROGRAM.get().cloned().or_else(|| std::env::current_exe().ok()).unwrap_or_default()
}

/// The job with a command that adopts its orphaned descendants. None where that cannot be arranged, or would hide why the command
/// does not start.
pub(in crate::exec) fn adopting_orphans(job: &Job) -> Option<Job> {
    let program = PROGRAM.get().filter(|program| cfg!(unix) && program.is_file())?;
    let command = Command { adopts_orphans: true, dir: String::new(), ..Command::of(job) };
    let first = command.argv.first()?;
    let path = if first.contains('/') { Path::new(&job.dir).join(first) } else { first.into() };
    crate::spawn::startable(path.to_str()?).ok()?;
    let (argv, env) = command.call(program).ok()?;
    Some(Job { argv, env, shell: false, ..job.clone() })
}

pub(crate) fn use_services(services: &[Service]) {
    SERVICES.get_or_init(|| services.to_vec());
}

/// The services that the health check of a job names.
pub(crate) async fn services_for(job: &Job) -> Result<Vec<Service>, Failure> {
    let mut services = Vec::new();
    for probe in job.until.iter().flat_map(|until| &until.probes) {
        if let Probe::Command { command, .. } = probe
            && !command.unit.is_empty()
        {
            let mut service = Service::read(&command.unit).await?;
            service.asked_as.clone_from(&command.unit);
            services.push(service);
        }
    }
    Ok(services)
}

/// The job with the settings of `unit`.
pub(in crate::exec) fn job(unit: &str, job: Job) -> Job {
    let known = SERVICES.get().into_iter().flatten().find(|service| service.asked_as == unit);
    let launch = Launch {
        command: Command::of(&job),
        service: known.cloned(),
        unit: unit.to_owned(),
        run_as: job.run_as.clone(),
        limit: Some(job.timeout),
        ..Launch::default()
    };
    // It must never run with the agent's rights instead.
    let failing = Job { argv: Vec::new(), ..job.clone() };
    launch.job(&program(), job).inspect_err(|why| tracing::warn!(unit, why)).unwrap_or(failing)
}

/// Has `user` run a service's command, if that is another one. It takes nothing from a file that a third account can write. Returns
/// a note about each such file.
pub(crate) fn lend(service: &mut Service, user: &str) -> io::Result<Vec<String>> {
    let own = service.shown.text("User");
    if user.is_empty() || user == own {
        return Ok(Vec::new());
    }
    let uid = uid_of(user)?;
    if uid_of(if own.is_empty() { "0" } else { own }).is_ok_and(|own| own == uid) {
        return Ok(Vec::new());
    }
    let is_safe = |file: &str| writers_of(Path::new(file)).iter().all(|writer| *writer == uid);
    Ok(service.lend(user, is_safe))
}
