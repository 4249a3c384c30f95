//! The unit that runs the boot guard before Docker's daemon.

use super::{
    agent::{self, command},
    record::{self, PROGRAM},
};
use lockkeeper_adapters::{compose::services::data_root, spawn::Tool};
use lockkeeper_core::compose::GUARD_UNIT;
use lockkeeper_setup::ApplicationUnit;

const SAMPLE: &str = include_str!("../../../../deploy/sample/lockkeeper-containers.service");
const SAMPLE_ROOT: &str = "/var/lib/docker";

fn file() -> String {
    format!("/etc/systemd/system/{GUARD_UNIT}")
}

pub async fn standing() -> Result<ApplicationUnit, String> {
    let is_enabled = agent::tool(&["systemctl", "is-enabled", "--quiet", GUARD_UNIT]).succeeds().await?;
    Ok(if is_enabled { ApplicationUnit::Guarded } else { ApplicationUnit::Unguarded })
}

pub async fn enable() -> Result<(), String> {
    let program = Tool::find("lockkeeper").ok_or("lockkeeper is not installed")?;
    let root = data_root().await?;
    if !root.starts_with('/') || root.contains(|c: char| c.is_control() || "\"\\%$".contains(c)) {
        return Err(format!("a unit cannot name Docker's data directory {root:?}"));
    }
    let text = SAMPLE.replace(PROGRAM, &program.to_string_lossy()).replace(SAMPLE_ROOT, &root);
    record::write(file(), &text, 0o644)?;
    command(&["systemctl", "enable", GUARD_UNIT]).await
}

pub async fn disable() -> Result<(), String> {
    if record::read(file())?.is_some() {
        command(&["systemctl", "disable", "--now", GUARD_UNIT]).await?;
    }
    record::remove(file())?;
    command(&["systemctl", "daemon-reload"]).await
}
