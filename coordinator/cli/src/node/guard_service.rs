//! The boot guard on Windows, where nothing can be run before a service: it is a service itself, and the application's depend on it.
//! Each of their starts starts it first. It runs for a moment if they may start, and fails if they may not.

use super::{guard::look, run::telemetry_config, service};
use crate::{exit::Exit, files::read_text};
use lockkeeper_adapters::windows::services;
use lockkeeper_agent::settings::{Fragment, Settings, from_file};
use lockkeeper_coordinator::telemetry::Telemetry;
use lockkeeper_core::guard::{GuardVerdict, guard};
use std::{
    fs,
    path::{Path, PathBuf},
    time::{Duration, Instant},
};
use tracing::{error, warn};
use windows_service::service::ServiceStartType;

pub const NAME: &str = "lockkeeper-guard";
/// Long enough for whoever waits for it to see it run. A start within this time is not asked about again.
const RUNS_FOR: Duration = Duration::from_secs(5);
/// How long it keeps running for a guarded service that still waits for its other dependencies.
const WAITS_FOR: Duration = Duration::from_secs(180);
/// As systemd does it. After a power failure the database may boot more slowly than the members.
const AGAIN_AFTER: Duration = Duration::from_secs(15);
/// In the data directory, while a start that was refused has not been tried again.
pub const REFUSED: &str = "guard-refused";

pub fn install(config: &Path) -> windows_service::Result<()> {
    install_as((NAME, "Lockkeeper boot guard"), config)
}

/// The same under a key name and a shown name of its own, for the self-test.
pub fn install_as(names: (&str, &str), config: &Path) -> windows_service::Result<()> {
    let service = service::make(names, service::ServiceRole::Guard, ServiceStartType::OnDemand, config)?;
    service.set_description("Fails while the application must not start. `lockkeeper agent guard` says why.")
}

fn settings(config: &Path) -> Option<Settings> {
    let read = from_file(&config.display().to_string(), &read_text(config).ok()?, Fragment::default());
    read.ok().map(|(settings, _)| settings)
}

/// Decides as the service `name`, and ends as `lockkeeper agent guard` would.
pub(super) async fn answer(name: &str, config: &Path) -> Exit {
    if config.exists() {
        let Some(settings) = settings(config) else { return Exit::Error };
        // Without its log it decides all the same.
        let _logs = Telemetry::start(&telemetry_config(&settings));
        let look = look(&settings).await;
        let verdict = guard(look.seen);
        let (code, text, details) =
            (verdict.reason().code(), verdict.reason().text(), look.details.join("; "));
        match verdict {
            GuardVerdict::Refuse(_) => {
                error!("{code}: the application is not started: {text} ({details})");
                if let Err(error) = fs::write(settings.data.join(REFUSED), code) {
                    warn!(%error, "this start will not be retried");
                }
                return Exit::Blocked;
            }
            GuardVerdict::Warn(_) => {
                warn!("{code}: the application may start, but check this: {text} ({details})")
            }
            GuardVerdict::Allow(_) => {}
        }
        look.keep(verdict).iter().for_each(|trouble| warn!("{trouble}"));
    }
    service::ready();
    let began = Instant::now();
    loop {
        tokio::time::sleep(RUNS_FOR).await;
        if began.elapsed() >= WAITS_FOR || !is_awaited(name).await || !still_allows(config).await {
            return Exit::Done;
        }
    }
}

/// Whether a guarded service may be about to start. Windows starts it only while all its dependencies run, and others may be slow.
async fn is_awaited(name: &str) -> bool {
    for key in services::dependents(name) {
        let stopped = matches!(service::is_active(&key), Ok(false));
        if stopped && services::start_type(&key).await.is_ok_and(|start| start != "disabled") {
            return true;
        }
    }
    false
}

/// Starts are not checked while the guard runs, so it must not run on with an old verdict.
async fn still_allows(config: &Path) -> bool {
    let Some(settings) = settings(config) else { return !config.exists() };
    // Not with a warning: each use of an override is recorded.
    matches!(guard(look(&settings).await.seen), GuardVerdict::Allow(_))
}

/// Windows tries no start again that has failed, so the agent does, for services that start by themselves.
pub(super) async fn start_what_was_refused(config: PathBuf) {
    let Some(note) = settings(&config).map(|settings| settings.data.join(REFUSED)) else { return };
    loop {
        tokio::time::sleep(AGAIN_AFTER).await;
        if fs::remove_file(&note).is_err() {
            continue;
        }
        for key in services::dependents(NAME) {
            if services::start_type(&key).await.is_ok_and(|start| start.ends_with("auto")) {
                // It runs already, or the guard writes its note anew.
                let _refused = services::tell(&key, true).await;
            }
        }
    }
}
