//! The application of this host outside of every rollout: whether it runs, and its end. For who has neither a plan nor a
//! store of attempts, such as an agent that may not be the node it seems. Decides nothing.

use super::{command, process::ProcessService};
use crate::{
    clock,
    compose::services::{self as composed, Wanted},
    exec::{Job, direct},
    service_state::ServiceState,
    spawn::proc,
    steps::{HostSettings, engines::serving_path},
    systemd,
    template::Values,
    windows::application,
};
use lockkeeper_agent::host::Failure;
use lockkeeper_core::{
    cluster::DatabaseSpec,
    ids::DatabaseName,
    plan::{
        StepValue,
        action::{CommandSpec, ServiceAction, ServiceSpec},
    },
    wording,
};
use std::collections::BTreeMap;

/// Clock ticks in a second, as Linux shows them to programs on every machine.
const TICKS: u64 = 100;

/// The application of one host, and how it is worked.
#[derive(Debug, Clone)]
pub struct Beside {
    pub settings: HostSettings,
    pub action: ServiceAction,
    /// The cluster's databases, whose places commands may name.
    pub databases: BTreeMap<DatabaseName, DatabaseSpec>,
}

impl Beside {
    pub async fn state(&self) -> ServiceState {
        match &self.action.service {
            ServiceSpec::Process { command, .. } => self.process().state(self.filled(command).ok().as_ref()),
            ServiceSpec::Command { status, .. } => match self.filled(status) {
                Ok(status) => command::state(&Job::of_site(&status, Vec::new())).await,
                Err(failure) => {
                    ServiceState::Unknown { code: crate::HostCode::ServiceUnknown, why: failure.message() }
                }
            },
            ServiceSpec::Windows(service) => application::state(service).await,
            ServiceSpec::Systemd { units, .. } => systemd::state(units).await,
            ServiceSpec::Compose { project, .. } => composed::state(project, Wanted::All).await,
        }
    }

    /// Ends it as a rollout would. Whether it is gone, the next look tells.
    pub async fn stop(&self) -> Result<(), Failure> {
        match &self.action.service {
            ServiceSpec::Process { stop_wait, .. } => {
                self.process().stop((*stop_wait).into()).await.map(drop)
            }
            ServiceSpec::Command { stop, .. } => {
                let stop = self.filled(stop)?;
                let result = direct::run(&Job::of_site(&stop, Vec::new())).await?;
                result.check_result(&wording::command(&stop.argv), &stop).map(drop)
            }
            ServiceSpec::Windows(service) => application::stop(service).await,
            ServiceSpec::Compose { project, wait } => {
                composed::stop(project, *wait).await.map_err(super::compose_failed)
            }
            ServiceSpec::Systemd { units, wait, .. } => {
                self.settings.units(units.clone(), *wait, None).stop().await
            }
        }
    }

    fn process(&self) -> ProcessService {
        ProcessService::new(&self.settings.program, &self.settings.data_dir, &self.action.member)
    }

    fn filled(&self, command: &CommandSpec) -> Result<CommandSpec, Failure> {
        self.values().command(command)
    }

    /// What is known outside of every rollout.
    pub(crate) fn values(&self) -> Values {
        let mut values = Values::default();
        for (name, spec) in &self.databases {
            if let Some(link) = serving_path(spec) {
                values.plain(StepValue::Path.of(name), link.display().to_string());
            }
        }
        values
    }
}

/// When this host was booted, unix milliseconds: when its first process began. In a container that is later than the
/// kernel's boot.
pub fn booted_ms() -> Option<u64> {
    let first = proc::process(1)?.started.saturating_mul(1000 / TICKS);
    Some(clock::wall_ms().saturating_sub(clock::boot().0.saturating_sub(first)))
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use lockkeeper_agent::isolation::Rules;
    use lockkeeper_core::{ids::MemberName, plan::action::OnAgentLoss, time::Millis, version::Version};
    use std::path::Path;

    pub fn command(text: &str) -> CommandSpec {
        CommandSpec {
            argv: vec![text.to_owned()],
            shell: true,
            env: BTreeMap::new(),
            dir: String::new(),
            timeout: Millis::from_secs(60),
            success: vec![],
            restart: vec![],
            busy: vec![],
            unit: String::new(),
            user: String::new(),
            on_agent_loss: OnAgentLoss::Kill,
        }
    }

    /// A host whose agent keeps its data in `home`.
    pub fn settings(home: &Path, member: &MemberName) -> HostSettings {
        HostSettings {
            data_dir: home.to_owned(),
            member: member.clone(),
            program: "/nonexistent".into(),
            database_programs: "".into(),
            isolation: Rules::default(),
        }
    }

    #[tokio::test]
    async fn it_is_seen_and_ended_by_its_own_commands() {
        let home = tempfile::tempdir().unwrap();
        let pid = home.path().join("runs").display().to_string();
        let member = MemberName::new("n1").unwrap();
        let beside = Beside {
            settings: settings(home.path(), &member),
            action: ServiceAction {
                member,
                service: ServiceSpec::Command {
                    start: command("exit 1"),
                    stop: command(&format!("rm {pid}")),
                    status: command(&format!("test -e {pid} || exit 3")),
                    log: String::new(),
                },
                version: Version::new("1.0".to_owned()).unwrap(),
                jobs: None,
            },
            databases: BTreeMap::new(),
        };
        std::fs::write(&pid, "").unwrap();
        assert!(matches!(beside.state().await, ServiceState::Running { .. }));
        beside.stop().await.unwrap();
        assert!(matches!(beside.state().await, ServiceState::Stopped { .. }));
        assert!(beside.stop().await.is_err(), "a stop that failed is told");
    }

    #[test]
    fn a_host_was_booted_before_now() {
        let (booted, now) = (booted_ms().unwrap(), clock::wall_ms());
        assert!(booted <= now, "{booted} after {now}");
    }
}
