//! The boot guard's decision, carried out on the containers of a Compose project.

use super::application::application;
use crate::{error::CliError, exit::Exit, offline, out};
use lockkeeper_adapters::{compose::services, spawn::Tool};
use lockkeeper_agent::settings::Settings;
use lockkeeper_core::plan::action::ServiceSpec;
use std::{fs, path::Path};

/// In the agent's data directory while containers are held back that the daemon would have started.
const HELD: &str = "containers-held";

/// Holds the containers back, or starts those that were. `Exit::Blocked` asks to be called again.
pub async fn enforce(settings: &Settings, data_root: &Path, may_start: bool) -> Result<Exit, CliError> {
    let config = offline::read(&settings.data).ok().and_then(|left| left.last.config.clone());
    let service =
        config.and_then(|config| application(settings, &config, "").ok()).map(|own| own.action.service);
    let Some(ServiceSpec::Compose { project, wait }) = service else {
        out::say("the cluster file has no Compose project for this host, so no container is guarded");
        return Ok(Exit::Done);
    };
    let (held, failed) =
        (settings.data.join(HELD), |source| CliError::Write { path: data_root.to_owned(), source });
    // A question to the daemon would start it.
    let has_daemon =
        Tool::new(["systemctl", "is-active", "--quiet", "docker.service"]).succeeds().await == Ok(true);
    if !may_start && !has_daemon {
        services::hold_back(data_root, &project, || fs::write(&held, "")).map_err(failed)?;
    }
    if may_start && has_daemon && held.exists() {
        let started = services::start(&project, false, wait).await.map_err(std::io::Error::other);
        started.map_err(|source| CliError::Start { action: "start the application's containers", source })?;
        fs::remove_file(&held).map_err(|source| CliError::Write { path: held.clone(), source })?;
    }
    Ok(if held.exists() { Exit::Blocked } else { Exit::Done })
}
