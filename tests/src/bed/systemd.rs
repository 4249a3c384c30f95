//! A real systemd as process 1 of a host.

use super::{
    host::Host,
    process::{self, wait_for},
    tools::path,
};
use anyhow::{Context as _, Result};
use std::{
    fs,
    path::{Path, PathBuf},
    time::Duration,
};

const WITHIN: Duration = Duration::from_secs(60);

/// Where machines have the second version of control groups: beside the first, or alone.
const TREES: [&str; 2] = ["/sys/fs/cgroup/unified", "/sys/fs/cgroup"];

/// Dropping it ends its host.
#[derive(Debug)]
pub struct Systemd {
    group: PathBuf,
}

impl Systemd {
    /// Hands a host over to systemd, which knows these `units` by name and text, and has started none of them.
    pub fn start(host: &Host, units: &[(&str, &str)]) -> Result<Self> {
        let etc = host.directory().join("etc/bed-units");
        fs::create_dir_all(&etc)?;
        units.iter().try_for_each(|(name, text)| fs::write(etc.join(name), text))?;
        let tree = TREES.map(Path::new).into_iter().find(|tree| tree.join("cgroup.controllers").exists());
        // Hosts that share one tree of control groups end each other's services.
        let group = tree.context("control groups of version 2")?.join(format!("lk-bed-{}", host.pid()));
        fs::create_dir(&group).with_context(|| group.display().to_string())?;
        let systemd = Self { group };
        fs::write(host.directory().join("run/control-group"), path(&systemd.group)?)?;
        process::run(WITHIN, &["kill", "-s", "USR1", &host.pid().to_string()])?.ok()?;
        wait_for(&format!("systemd on {}", host.name()), WITHIN, || {
            host.run(WITHIN, &["systemctl", "is-system-running"])?.ok().map(Some)
        })?;
        Ok(systemd)
    }

    fn end(&self) -> Result<()> {
        fs::write(self.group.join("cgroup.kill"), "1")?;
        let remove = ["find", path(&self.group)?, "-depth", "-type", "d", "-delete"];
        wait_for("an empty control group", WITHIN, || process::run(WITHIN, &remove)?.ok().map(|_| Some(())))
    }
}

impl Drop for Systemd {
    fn drop(&mut self) {
        if let Err(error) = self.end() {
            tracing::warn!(group = %self.group.display(), %error, "a control group is left");
        }
    }
}
