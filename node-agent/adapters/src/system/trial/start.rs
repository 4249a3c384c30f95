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
        action::{CommandSpec, OnAgentLoss, Probe, ServiceSpec},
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
            let private: Vec<u16> =
                self.order.setup.settings.services.iter().map(|private| private.port).collect();
            let (service, probes) = (service.clone(), start.until.probes.clone());
            if let Some(why) =
                blocking(move || Ok(lacking(&service, &probes, &private))).await.map_err(open)?
            {
                return Err(open(HostCode::NotApart.failure(format!("the migration passed, but {why}"))));
            }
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
}

/// What a service's start or health check needs and the sandbox lacks, with the remedy. `private` are the ports of
/// `trial.services`. Blocks.
fn lacking(service: &Service, probes: &[Probe], private: &[u16]) -> Option<String> {
    let name = service.name();
    if let Some(setting) = service.needs_systemd() {
        return Some(format!(
            "the sandbox cannot give {name} {setting}; name a command as trial.start, or set it to false"
        ));
    }
    probe::release::services_behind(probes).into_iter().find_map(|(port, units)| {
        let is_supplied = private.contains(&port)
            || service.listeners().any(|(_, address, _)| address.ends_with(&format!(":{port}")))
            || units.iter().any(|unit| unit == name);
        let other = units.first().filter(|_| !is_supplied)?;
        Some(format!(
            "the health check asks port {port}, which {other} serves, and the sandbox starts only {name}; point the \
             check at {name}, or add {other}'s command to trial.services"
        ))
    })
}

fn job(command: &CommandSpec) -> Result<Job, String> {
    let mut values = Values::default();
    values.plain("token", "trial");
    values.command(command).map(|command| Job::of_site(&command, Vec::new())).map_err(|failure| failure.text)
}

#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests {
    use super::*;
    use lockkeeper_kit::systemd::{install, is_on_host, sh};

    #[tokio::test]
    async fn a_proxys_port_and_a_root_directory_are_known_to_be_lacking() {
        if !is_on_host() {
            return;
        }
        let serves = |port| format!("[Service]\nExecStart=/usr/bin/socat TCP-LISTEN:{port},fork /dev/null\n");
        install(&format!(
            "== shop.service\n{}== proxy.service\n{}== shop.socket\n[Socket]\nListenStream=127.0.0.1:82\n\
             == jailed.service\n{}RootDirectory=/srv\n",
            serves(81),
            serves(80),
            serves(83)
        ));
        sh(
            "systemctl start shop.socket; systemctl start shop proxy; until [ $(ss -Hltn | wc -l) = 3 ]; do sleep 0.05; done",
        );
        let asks = |port| [Probe::Tcp { address: format!("127.0.0.1:{port}"), timeout: STOP_WITHIN }];
        let shop = Service::read("shop").await.unwrap();
        assert!(lacking(&shop, &asks(80), &[]).is_some_and(|why| why.contains("proxy.service")));
        for (port, private) in [(80, &[80][..]), (81, &[]), (82, &[]), (83, &[])] {
            assert_eq!(lacking(&shop, &asks(port), private), None, "{port}");
        }
        let jailed = Service::read("jailed").await.unwrap();
        assert!(lacking(&jailed, &[], &[]).is_some_and(|why| why.contains("RootDirectory=")));
    }
}
