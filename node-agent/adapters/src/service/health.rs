//! Whether this host's application runs, answers, and is the release that it should be.

use super::{beside::Beside, exits::allowing_restarts, serving::answer};
use crate::{HostCode, probe::release, service_state::ServiceState, steps::Steps};
use lockkeeper_agent::host::{Failure, Work};
use lockkeeper_core::{
    observe::{ExitVerdict, ExitWatch, ExpectedService, Health, HealthQuery, HealthState},
    plan::action::{Probe, ServiceSpec},
    version::Version,
};
use std::time::Duration;

/// An application that keeps its checks waiting for this long has failed them. Below the limit of a whole look at the host.
const HEALTH_WITHIN: Duration = Duration::from_secs(32);

impl Steps {
    pub(crate) async fn health(&self, query: &HealthQuery, exits: Option<ExitWatch>) -> Health {
        let HealthQuery { expected, probes, databases } = query;
        let found = |state, text| Health { state, text, ..Health::default() };
        let beside = Beside {
            settings: self.settings.clone(),
            action: expected.service.clone(),
            databases: databases.clone(),
        };
        let check = async {
            let started_as = match beside.state().await {
                state @ ServiceState::Stopped { .. } => {
                    return found(HealthState::Stopped, state.to_string());
                }
                state @ ServiceState::Partly { .. } => return found(HealthState::Failing, state.to_string()),
                ServiceState::Unknown { why, .. } if probes.is_empty() => {
                    return found(HealthState::Unknown, why);
                }
                ServiceState::Running { version, .. }
                    if matches!(expected.service.service, ServiceSpec::Compose { .. }) =>
                {
                    version.and_then(|tag| Version::new(tag).ok())
                }
                ServiceState::Unknown { .. } | ServiceState::Running { .. } => None,
            };
            if let Err(why) = answer(&allowing_restarts(probes, &expected.service.service), &beside).await {
                return found(HealthState::Failing, why);
            }
            let running = if started_as.is_some() { started_as } else { running(expected, probes).await };
            match other_release(expected, running.as_ref()) {
                Some(text) => Health { running, ..found(HealthState::Failing, text) },
                None => Health { running, ..found(HealthState::Healthy, String::new()) },
            }
        };
        let late = |_| {
            found(
                HealthState::Failing,
                format!("its health checks did not finish within {} s", HEALTH_WITHIN.as_secs()),
            )
        };
        let verdict = async {
            let verdict = self.exit_verdict(&expected.service.service, exits?);
            tokio::time::timeout(HEALTH_WITHIN, verdict).await.ok()?
        };
        let (health, verdict) = tokio::join!(tokio::time::timeout(HEALTH_WITHIN, check), Box::pin(verdict));
        let health = health.unwrap_or_else(late);
        let (state, text) = match verdict.filter(|_| health.state == HealthState::Healthy) {
            Some(ExitVerdict::Failing(text)) => (HealthState::Failing, text),
            Some(ExitVerdict::Doubtful(text)) => (HealthState::Unknown, text),
            None => return health,
        };
        Health { state, text, answers: true, ..health }
    }

    /// What ends the health check after a start, whatever its probes say. `passed` are those, once they have passed.
    pub(super) async fn refutes_start(&self, work: &Work, passed: Option<&[Probe]>) -> Option<Failure> {
        let expected = work.expected.as_ref()?;
        // systemd and Docker restart what has crashed, which is never seen as stopped.
        let is_restarted =
            matches!(expected.service.service, ServiceSpec::Systemd { .. } | ServiceSpec::Compose { .. });
        if let (Ok(state @ ServiceState::Stopped { .. }), _)
        | (Ok(state @ ServiceState::Partly { .. }), true) =
            (self.state(work, &expected.service).await, is_restarted)
        {
            let log = match &expected.service.service {
                ServiceSpec::Process { log, .. } | ServiceSpec::Command { log, .. } => log,
                ServiceSpec::Windows(service) => &service.log,
                ServiceSpec::Systemd { .. } => "in the journal",
                ServiceSpec::Compose { .. } => "in docker compose logs",
            };
            let log = if log.is_empty() { String::new() } else { format!("; its log is {log}") };
            return Some(
                HostCode::ServiceNotStarted
                    .failure(format!("it exited during its health check: {state}{log}")),
            );
        }
        let running = running(expected, passed?).await;
        other_release(expected, running.as_ref()).map(|text| HostCode::ServiceState.failure(text))
    }
}

/// The release of the application that has just passed `probes`.
async fn running(expected: &ExpectedService, probes: &[Probe]) -> Option<Version> {
    let version = &expected.service.version;
    if probes.iter().any(|probe| probe.expects(version.as_str())) {
        return Some(version.clone());
    }
    // One directory for all versions tells nothing.
    if !expected.releases.iter().any(|(directory, of)| of == version && directory.contains(version.as_str()))
    {
        return None;
    }
    let (probes, releases) = (probes.to_vec(), expected.releases.clone());
    let units = match &expected.service.service {
        ServiceSpec::Systemd { units, .. } => units.clone(),
        _ => Vec::new(),
    };
    tokio::task::spawn_blocking(move || release::running(&probes, &units, &releases)).await.ok()?
}

fn other_release(expected: &ExpectedService, running: Option<&Version>) -> Option<String> {
    let wanted = &expected.service.version;
    let running = running.filter(|running| *running != wanted)?;
    if matches!(expected.service.service, ServiceSpec::Compose { .. }) {
        return Some(format!("its container runs release {running}, but the project's files say {wanted}"));
    }
    Some(format!(
        "the process that answers runs release {running}, not {wanted}: correct the paths in its service, and stop it"
    ))
}
