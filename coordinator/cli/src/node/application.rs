//! This host's application as an agent sees it that carries out no step: how it is worked, by the cluster file in force, and
//! what becomes of it beside an agent in quarantine.

use super::{guard::host_settings, memory::Memory};
use crate::offline;
use lockkeeper_adapters::{
    HostCode,
    facts::before_start,
    service::{
        ServiceState,
        beside::{Beside, booted_ms},
    },
};
use lockkeeper_agent::{quarantine::Reason, settings::Settings};
use lockkeeper_coordinator::planning;
use lockkeeper_core::{
    plan::{ActionKind, service_of},
    rollout::state::Config,
    version::Version,
};
use std::time::Duration;
use tokio::sync::watch;
use tracing::{error, warn};

/// Between two looks at an application that should not run.
const LOOK_EVERY: Duration = Duration::from_secs(5);

/// How this member's application is worked while `installed` is its version, or why that is not known.
pub fn application(settings: &Settings, config: &Config, installed: &str) -> Result<Beside, String> {
    let (catalog, spec, me) = (planning::catalog(config), &config.spec, &settings.name);
    let profile = catalog
        .for_observing(&spec.profile)
        .ok_or_else(|| format!("this build has no profile {}", spec.profile))?;
    if !spec.members.contains_key(me) {
        return Err(format!("{me} has no application"));
    }
    // Few commands name it, and one that ends the application has to be found also when its release is damaged.
    let version = Version::new(installed).or_else(|_| Version::new("0")).map_err(|e| e.to_string())?;
    let action = service_of(profile, spec, me, &version)?;
    let program = std::env::current_exe().map_err(|e| e.to_string())?;
    let settings = lockkeeper_adapters::HostSettings { program, ..host_settings(settings) };
    Ok(Beside { settings, action, databases: spec.databases.clone() })
}

/// Whether a look says that it runs, by whoever's hand.
pub fn runs(state: &ServiceState) -> bool {
    match state {
        ServiceState::Running { .. } => true,
        ServiceState::Unknown { code, .. } => *code == HostCode::ServiceState,
        ServiceState::Stopped { .. } | ServiceState::Partly { .. } => false,
    }
}

/// What is known of an application that runs beside an agent in quarantine.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Beheld {
    /// A running peer may still say that this is the member.
    undecided: bool,
    /// This host's network is cut.
    cut: bool,
    /// It has run since this quarantine began, and an agent of this boot was heard by its group before: the application was
    /// started by right, such as on a machine that went to another hypervisor without a stop.
    rightful: bool,
}

/// Why it is left alone; none: it is stopped.
const fn spared(seen: Beheld) -> Option<&'static str> {
    match seen {
        Beheld { undecided: true, .. } => {
            Some("left as it is until a peer confirms whether this machine is a copy")
        }
        Beheld { cut: true, .. } => Some("left as it is, because this host's network is cut"),
        Beheld { rightful: true, .. } => Some("left as it is, because it was started before this quarantine"),
        Beheld { .. } => None,
    }
}

/// Looks at the application while the agent stands in quarantine, stops one that was started since the boot, and keeps
/// `told` saying how it is. Runs until it is dropped.
pub async fn watch_over(settings: Settings, reason: Reason, cut: bool, told: watch::Sender<String>) {
    let text = reason.text();
    let heard = booted_ms().is_some_and(|booted| Memory::read(&settings.data).heard >= booted);
    // Until it is seen stopped once.
    let mut since_before = true;
    // Nobody writes to the store meanwhile.
    let known = known(&settings).await;
    loop {
        let state = match &known {
            Ok(beside) => {
                let state = beside.state().await;
                since_before &= runs(&state) || matches!(state, ServiceState::Partly { .. });
                let undecided = matches!(reason, Reason::Weak(_))
                    && matches!(Reason::kept(&settings.data.join("quarantine")), Ok(None));
                let seen = Beheld { undecided, cut, rightful: heard && since_before };
                match (&state, spared(seen)) {
                    // systemd tries again and again what the boot guard refuses, and may: a machine that was replaced starts so.
                    _ if !runs(&state) => state.to_string(),
                    (_, Some(why)) => format!("{state}; {why}"),
                    (_, None) => ended(&settings, beside, &state).await,
                }
            }
            Err(why) => format!("not known: {why}"),
        };
        told.send_replace(format!("{text}. The application on this host: {state}"));
        tokio::time::sleep(LOOK_EVERY).await;
    }
}

async fn known(settings: &Settings) -> Result<Beside, String> {
    let left = offline::read(&settings.data).map_err(|e| e.to_string())?;
    let config = left.last.config.as_ref().ok_or("no cluster file is known")?;
    let installed = before_start::installed(&planning::before_start(config, &settings.name)?).await;
    application(settings, config, &installed.and_then(Result::ok).unwrap_or_default())
}

/// Stops it, and says what came of that.
async fn ended(settings: &Settings, beside: &Beside, state: &ServiceState) -> String {
    let why = "it was started although this machine may be a copy";
    if !settings.allowed.contains(&ActionKind::StopService) {
        error!(code = "LK6112", %state, "{why}, and agent.toml does not allow stopping it: stop it on this host");
        return format!("{state}; {why}, and agent.toml does not allow stop-service: stop it");
    }
    match beside.stop().await {
        Ok(()) => {
            let now = beside.state().await;
            if runs(&now) {
                error!(code = "LK6112", state = %now, "{why}, and still runs after its stop: stop it on this host");
            } else {
                warn!(%state, "{why}: it is stopped");
            }
            format!("{now}; {why}, and was told to stop")
        }
        Err(failure) => {
            error!(code = "LK6112", %failure, %state, "{why}, and could not be stopped: stop it on this host");
            format!("{state}; {why}, and could not be stopped: {failure}")
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_a_copy_started_is_stopped() {
        let copy = Beheld { undecided: false, cut: false, rightful: false };
        assert_eq!(spared(copy), None);
        for seen in [
            Beheld { undecided: true, ..copy },
            Beheld { cut: true, ..copy },
            Beheld { rightful: true, ..copy },
        ] {
            assert!(spared(seen).is_some(), "{seen:?}");
        }
    }
}
