//! The units of systemd behind a member's service, whether the profile names them or the site's start command does.

use crate::{
    service_state::ServiceState,
    steps::{HostSettings, Steps},
    systemd::{self, Units},
};
use lockkeeper_agent::host::{Failure, Work};
use lockkeeper_core::{
    ids::RolloutId,
    plan::{Action, action::ServiceSpec},
    rollout::evidence::{FIRST_UNITS, NOTES_BOOT},
    time::Millis,
};

impl HostSettings {
    pub(super) fn units(&self, names: Vec<String>, wait: Millis, rollout: Option<RolloutId>) -> Units {
        Units { names, wait, record: self.of_service("units.json"), rollout }
    }
}

/// The units that start before the health check has passed; none if all do.
pub(super) fn first_units(work: &Work) -> Option<Vec<String>> {
    serde_json::from_str(work.inputs.get(FIRST_UNITS)?).ok()
}

impl Steps {
    /// None unless systemd runs the application.
    pub(super) async fn units_behind(&self, work: &Work, service: &ServiceSpec) -> Option<Units> {
        let (names, wait) = match service {
            ServiceSpec::Systemd { units, wait, .. } => (units.clone(), *wait),
            // The commands may use sudo, which the agent's own calls of systemctl would lack.
            ServiceSpec::Command { start, stop, .. }
                if systemd::is_running() && lockkeeper_platform::process::is_root() =>
            {
                let names = systemd::started_by(start)?.ok()?;
                let is_known = !matches!(systemd::state(&names).await, ServiceState::Unknown { .. });
                is_known.then_some((names, stop.timeout))?
            }
            ServiceSpec::Command { .. }
            | ServiceSpec::Process { .. }
            | ServiceSpec::Windows(_)
            | ServiceSpec::Compose { .. } => {
                return None;
            }
        };
        Some(self.settings.units(names, wait, Some(work.rollout)))
    }

    /// Whether a boot is known to start the application without asking the boot guard. Nothing tells that of a site's commands.
    pub(crate) async fn boots_unguarded(&self, work: &Work, service: &ServiceSpec) -> bool {
        if !work.inputs.contains_key(NOTES_BOOT) {
            return false;
        }
        let Some(units) = self.units_behind(work, service).await else {
            return matches!(service, ServiceSpec::Windows(_));
        };
        let look = move || {
            Ok(units.names.iter().any(|unit| systemd::Manager::default().lacks_guard(unit).is_some()))
        };
        crate::files::blocking(look).await.unwrap_or(true)
    }

    /// The application's own units without those that wait for its health check, as long as a step is to see it start.
    pub(super) fn units_due(&self, work: &Work, names: &[String], wait: Millis) -> Vec<String> {
        let units = self.settings.units(names.to_vec(), wait, Some(work.rollout));
        if matches!(work.action, Action::StartService(_) | Action::Prove(_)) {
            units.not_held_back()
        } else {
            units.names
        }
    }

    /// After the health check has passed: starts the workers and timers that have waited for that. Returns a line for people.
    pub(super) async fn start_held_back(&self, work: &Work) -> Result<String, Failure> {
        let Some(expected) = &work.expected else { return Ok(String::new()) };
        if let ServiceSpec::Compose { project, wait } = &expected.service.service
            && project.services.len() > 1
        {
            crate::compose::services::start(project, false, *wait).await.map_err(super::compose_failed)?;
        }
        match self.units_behind(work, &expected.service.service).await {
            Some(units) => units.start_held_back().await,
            None => Ok(String::new()),
        }
    }

    /// After the site's start command: starts the units that were stopped with the application. Returns a line for people.
    pub(super) async fn start_others(&self, work: &Work, service: &ServiceSpec) -> Result<String, Failure> {
        let Some(units) = self.units_behind(work, service).await else { return Ok(String::new()) };
        Ok(Some(units.after_start(first_units(work).as_deref()).await?)
            .filter(|told| !told.is_empty())
            .map(|told| format!("\n{told}"))
            .unwrap_or_default())
    }

    /// Whether a unit that was stopped with the application is still off.
    pub(super) async fn others_are_missing(&self, work: &Work, service: &ServiceSpec) -> bool {
        let Some(units) = self.units_behind(work, service).await else { return false };
        units.missing().await.is_ok_and(|missing| !missing.is_empty())
    }
}
