//! What starts a release in the sandbox.

use super::{
    open,
    run::{Outcome, Run},
};
use crate::{
    HostCode,
    exec::{
        Job,
        launch::{Command, Launch},
    },
    files::blocking,
    migration::image::UnpackedImage,
    probe,
    sandbox::{Apart, examination::Worker},
    service::container::Container,
    systemd::{self, service::Service},
    template::Values,
};
use lockkeeper_agent::host::Failure;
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
            (Some(argv), _) => {
                return Ok(Ok(Job::as_user(&self.order.setup.settings.start_user, argv, start.within)));
            }
            (None, ServiceSpec::Process { command, .. }) => return Ok(job(command)),
            (None, ServiceSpec::Command { start: command, stop, .. }) => match systemd::started_by(command) {
                Some(Ok(units)) => units,
                Some(Err(manager)) => return Ok(Err(format!("{manager} starts it"))),
                None => return Ok(self.after_stop(sandbox, stop, command).await),
            },
            (None, ServiceSpec::Systemd { units, .. }) => units.clone(),
            (None, ServiceSpec::Compose { project, .. }) => {
                let Some((image, container)) =
                    self.image.get().and_then(|image| Some((image, image.composed.as_ref()?)))
                else {
                    return Ok(Err("its image was not unpacked".to_owned()));
                };
                if self.order.setup.settings.services.is_empty() {
                    self.report(|report| report.started_units = vec![project.main().to_owned()]);
                }
                return Ok(self.image_job(image, container, start).await);
            }
            (None, ServiceSpec::Windows(_)) => return Ok(Err("it is a Windows service".to_owned())),
        };
        let Some(name) = units.iter().find(is_service) else {
            return Ok(Err("it has no service".to_owned()));
        };
        let service = match Service::read(name).await {
            Ok(service) => service,
            Err(failure) => return Ok(Err(failure.message())),
        };
        let mut beside = Vec::new();
        if self.image.get().is_none() {
            if let Some(why) = service.not_started_because() {
                return Ok(Err(format!("the unit {name} {why}")));
            }
            let served = served_by(start, &self.private_ports()).await.map_err(open)?;
            let services: Vec<String> = units.iter().filter(is_service).cloned().collect();
            beside = asked_too(&service, &services, &served).await;
            if let Some(why) = lacking(&service, &beside, &served) {
                return Err(open(HostCode::NotApart.failure(format!("the migration passed, but {why}"))));
            }
        }
        // A private service may stand in for a unit that the real health check needs.
        if self.order.setup.settings.services.is_empty() {
            let units =
                Vec::from_iter([&service].into_iter().chain(&beside).map(|unit| unit.name().to_owned()));
            self.report(|report| report.started_units = units);
        }
        Ok(self.unit_job(service, beside, start).await)
    }

    /// The application's units that its health check does not need, as far as a sandbox can run them.
    pub(super) async fn workers(&self, start: &TrialStart) -> Vec<Worker> {
        let ServiceSpec::Systemd { units, .. } = &start.service else { return Vec::new() };
        let served = served_by(start, &self.private_ports()).await.unwrap_or_default();
        let timers = Vec::from_iter(units.iter().filter(|unit| unit.ends_with(".timer")).cloned());
        let others =
            units.iter().filter(is_service).skip(1).cloned().chain(systemd::triggered_by(&timers).await);
        let mut workers = Vec::<Worker>::new();
        for unit in others {
            let Ok(service) = Service::read(&unit).await else { continue };
            let unit = service.name().to_owned();
            if !can_start(&service)
                || is_asked(&service, &served)
                || workers.iter().any(|known| known.unit == unit)
            {
                continue;
            }
            // The main service's runtime directory may be its own too.
            let mut launch = Launch { service: Some(service), ..Launch::default() };
            launch.service.iter_mut().for_each(|service| service.may_run = true);
            if let Ok(Job { argv, env, .. }) =
                launch.job(&self.tries.program, Job::look(Vec::new(), start.within))
            {
                workers.push(Worker { unit, argv, env });
            }
        }
        workers
    }

    fn private_ports(&self) -> Vec<u16> {
        self.order.setup.settings.services.iter().map(|private| private.port).collect()
    }

    async fn after_stop(
        &self,
        sandbox: &Apart,
        stop: &CommandSpec,
        start: &CommandSpec,
    ) -> Result<Job, String> {
        let stop = Job { timeout: STOP_WITHIN, on_agent_loss: OnAgentLoss::Kill, ..job(stop)? };
        let dir =
            self.directory("stop", "stop, with nothing running").map_err(|(_, failure)| failure.message())?;
        let _may_complain = self.run(Apart { services: Vec::new(), ..sandbox.clone() }, &dir, &stop).await;
        job(start)
    }

    async fn unit_job(
        &self,
        service: Service,
        beside: Vec<Service>,
        start: &TrialStart,
    ) -> Result<Job, String> {
        match self.image.get() {
            Some(image) => self.image_job(image, &Container::of(&service)?, start).await,
            None => Launch { service: Some(service), beside, ..Launch::default() }
                .job(&self.tries.program, Job::look(Vec::new(), start.within)),
        }
    }

    async fn image_job(
        &self,
        image: &UnpackedImage,
        container: &Container,
        start: &TrialStart,
    ) -> Result<Job, String> {
        let (program, mut job) = (&self.tries.program, Job::look(Vec::new(), start.within));
        job.until = Some(start.until.clone());
        let command = image.command(container, "", Command::default(), program, &mut job.until).await?;
        Launch { command, ..Launch::default() }.job(program, job)
    }
}

/// The ports that the health check asks, each with the units that serve it now.
type Served = [(u16, Vec<String>)];

/// `private` are the ports of `trial.services`, which are left out. Blocks.
fn served(probes: &[Probe], private: &[u16]) -> Vec<(u16, Vec<String>)> {
    probe::release::services_behind(probes).into_iter().filter(|(port, _)| !private.contains(port)).collect()
}

async fn served_by(start: &TrialStart, private: &[u16]) -> Result<Vec<(u16, Vec<String>)>, Failure> {
    let (probes, private) = (start.until.probes.clone(), private.to_vec());
    blocking(move || Ok(served(&probes, &private))).await
}

fn is_service(unit: &&String) -> bool {
    ![".socket", ".timer", ".path", ".target"].iter().any(|end| unit.ends_with(end))
}

fn is_asked(service: &Service, served: &Served) -> bool {
    served.iter().any(|(_, units)| units.iter().any(|unit| unit == service.name()))
}

fn can_start(service: &Service) -> bool {
    service.not_started_because().is_none() && service.needs_systemd().is_none()
}

/// Those of the application's other services that the health check asks, such as Apache with its PHP front end, as far as a
/// sandbox can start them.
async fn asked_too(first: &Service, units: &[String], served: &Served) -> Vec<Service> {
    let mut asked = Vec::new();
    for unit in units {
        let Ok(other) = Service::read(unit).await else { continue };
        if other.name() != first.name() && is_asked(&other, served) && can_start(&other) {
            asked.push(other);
        }
    }
    asked
}

/// What a service's start or health check needs and the sandbox lacks, with the remedy.
fn lacking(service: &Service, beside: &[Service], served: &Served) -> Option<String> {
    let name = service.name();
    if let Some(setting) = service.needs_systemd() {
        return Some(format!(
            "the sandbox cannot give {name} {setting}; name a command as trial.start, or set it to false"
        ));
    }
    served.iter().find_map(|(port, units)| {
        let is_supplied = beside.iter().chain([service]).any(|service| {
            service.listeners().any(|(_, address, _)| address.ends_with(&format!(":{port}")))
                || units.iter().any(|unit| unit == service.name())
        });
        let other = units.first().filter(|_| !is_supplied)?;
        Some(format!(
            "the health check asks port {port}, which {other} serves, and the sandbox does not start that; point the \
             check at {name}, add {other} to the application's units, or add its command to trial.services"
        ))
    })
}

fn job(command: &CommandSpec) -> Result<Job, String> {
    let mut values = Values::default();
    values.plain("token", "trial");
    values
        .command(command)
        .map(|command| Job::of_site(&command, Vec::new()))
        .map_err(|failure| failure.message())
}

#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests {
    use super::*;
    use crate::spawn::End;
    use lockkeeper_core::plan::action::Until;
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
        let served = |port, private: &[u16]| served(&asks(port), private);
        assert!(lacking(&shop, &[], &served(80, &[])).is_some_and(|why| why.contains("proxy.service")));
        for (port, private) in [(80, &[80][..]), (81, &[]), (82, &[]), (83, &[])] {
            assert_eq!(lacking(&shop, &[], &served(port, private)), None, "{port}");
        }
        let jailed = Service::read("jailed").await.unwrap();
        assert!(lacking(&jailed, &[], &[]).is_some_and(|why| why.contains("RootDirectory=")));
    }

    #[tokio::test]
    async fn another_unit_of_the_application_is_started_too_if_the_health_check_asks_it() {
        if !is_on_host() {
            return;
        }
        install(
            "== server.service\n[Service]\nExecStart=/usr/bin/socat TCP-LISTEN:81,fork /dev/null\n\
             == front.service\n[Service]\nType=forking\n\
             ExecStart=/usr/bin/setsid --fork /usr/bin/socat TCP-LISTEN:80,fork /dev/null\n\
             == worker.service\n[Service]\nExecStart=/usr/bin/sleep infinity\n",
        );
        sh("systemctl start server front worker; until [ $(ss -Hltn | wc -l) = 2 ]; do sleep 0.05; done");
        let probes =
            [80, 81].map(|port| Probe::Tcp { address: format!("127.0.0.1:{port}"), timeout: STOP_WITHIN });
        let (server, served) = (Service::read("server").await.unwrap(), served(&probes, &[]));
        let units = ["server", "front", "worker"].map(str::to_owned);
        let beside = asked_too(&server, &units, &served).await;
        assert_eq!(beside.iter().map(Service::name).collect::<Vec<_>>(), ["front.service"]);
        assert_eq!(lacking(&server, &beside, &served), None);

        let program = lockkeeper_kit::files::step_runner();
        let (settle, interval, stop_wait) = (Millis(0), Millis(100), Millis(100));
        let until =
            Until { probes: probes.into(), settle, interval, stop_wait, log: String::new(), stays: false };
        let launch = Launch { service: Some(server), beside, ..Launch::default() };
        let job = launch.job(&program, Job::look(Vec::new(), STOP_WITHIN)).unwrap().until(Some(until));
        let directory = tempfile::tempdir().unwrap();
        let tried = Apart::default().run(&program, directory.path(), &job).await.unwrap();
        assert!(matches!(tried.end, End::Through(_)), "{tried:?}");
    }
}
