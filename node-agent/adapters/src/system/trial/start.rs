//! What starts the new release in the sandbox.

use super::{
    open,
    run::{Outcome, Run},
};
use crate::{
    HostCode,
    exec::{
        Job,
        apart::Apart,
        launch::{Command, Launch},
    },
    probe,
    system::{blocking, container::Container},
    systemd::{self, service::Service},
    template::Values,
};
use lockkeeper_core::{
    plan::{
        action::{CommandSpec, OnAgentLoss, ServiceSpec},
        trial::TrialStart,
    },
    time::Millis,
};

/// For a stop command that finds nothing running, and only removes a pid file or a lock.
const STOP_WITHIN: Millis = Millis::from_secs(15);

impl Run<'_> {
    /// What starts the application, or why that is not known. It is inconclusive if the start is known to need more than the
    /// sandbox has.
    pub(super) async fn start_job(
        &self,
        sandbox: &Apart,
        start: &TrialStart,
    ) -> Outcome<Result<Job, String>> {
        let units = match (&self.order.setup.settings.start, &start.service) {
            (Some(argv), _) => return Ok(Ok(Job::look(argv.clone(), start.within))),
            (None, ServiceSpec::Process { command, .. }) => return Ok(job(command)),
            (None, ServiceSpec::Command { start: command, stop, .. }) => match systemd::started_by(command) {
                Some(Ok(units)) => units,
                Some(Err(manager)) => return Ok(Err(format!("{manager} starts it"))),
                None => return Ok(self.after_stop(sandbox, stop, command).await),
            },
            (None, ServiceSpec::Systemd { units, .. }) => units.clone(),
            (None, ServiceSpec::Windows(_)) => return Ok(Err("it is a Windows service".to_owned())),
        };
        let is_service =
            |unit: &&String| ![".socket", ".timer", ".path", ".target"].iter().any(|end| unit.ends_with(end));
        let Some(name) = units.iter().find(is_service) else {
            return Ok(Err("it has no service".to_owned()));
        };
        let service = match Service::read(name).await {
            Ok(service) => service,
            Err(failure) => return Ok(Err(failure.text)),
        };
        if self.image.get().is_none() {
            if let Some(why) = service.not_started_because() {
                return Ok(Err(format!("the unit {name} {why}")));
            }
            self.can_supply(&service, start).await?;
        }
        Ok(self.unit_job(service, start).await)
    }

    async fn after_stop(
        &self,
        sandbox: &Apart,
        stop: &CommandSpec,
        start: &CommandSpec,
    ) -> Result<Job, String> {
        let stop = Job { timeout: STOP_WITHIN, on_agent_loss: OnAgentLoss::Kill, ..job(stop)? };
        let dir =
            self.directory("stop", "stop, with nothing running").map_err(|(_, failure)| failure.text)?;
        let _may_complain = self.run(Apart { services: Vec::new(), ..sandbox.clone() }, &dir, &stop).await;
        job(start)
    }

    async fn unit_job(&self, service: Service, start: &TrialStart) -> Result<Job, String> {
        let (program, mut job) = (&self.tries.program, Job::look(Vec::new(), start.within));
        let launch = match self.image.get() {
            Some(image) => {
                job.until = Some(start.until.clone());
                let container = Container::of(&service)?;
                Launch {
                    command: image
                        .command(&container, "", Command::default(), program, &mut job.until)
                        .await?,
                    ..Launch::default()
                }
            }
            None => Launch { service: Some(service), ..Launch::default() },
        };
        launch.job(program, job)
    }

    async fn can_supply(&self, service: &Service, start: &TrialStart) -> Outcome<()> {
        let (name, lacks) = (service.name(), |why: String| open(HostCode::NotApart.failure(why)));
        if let Some(setting) = service.needs_systemd() {
            return Err(lacks(format!(
                "the migration passed, but the sandbox cannot give {name} {setting}; name a command as trial.start, or set it to false"
            )));
        }
        let probes = start.until.probes.clone();
        let served = blocking(move || Ok(probe::release::services_behind(&probes))).await.map_err(open)?;
        for (port, units) in served {
            let is_supplied = self.order.setup.settings.services.iter().any(|private| private.port == port)
                || service.listeners().any(|(_, address, _)| address.ends_with(&format!(":{port}")))
                || units.iter().any(|unit| unit == name);
            if let Some(other) = units.first().filter(|_| !is_supplied) {
                return Err(lacks(format!(
                    "the migration passed, but the health check asks port {port}, which {other} serves, and the sandbox starts only \
                     {name}; point the check at {name}, or add {other}'s command to trial.services"
                )));
            }
        }
        Ok(())
    }
}

fn job(command: &CommandSpec) -> Result<Job, String> {
    let mut values = Values::default();
    values.plain("token", "trial");
    values.command(command).map(|command| Job::of_site(&command, Vec::new())).map_err(|failure| failure.text)
}
