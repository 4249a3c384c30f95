//! systemd for the command line, which installs boot guards and restarts the agent. These calls block.

use super::Properties;
use crate::spawn::blocking;
use std::{io, path::PathBuf};

#[derive(Debug, Clone)]
pub struct Manager {
    pub systemctl: PathBuf,
}

#[derive(Debug)]
pub enum ManagerError {
    NotStarted(io::Error),
    Failed { asked: String, text: String },
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct UnitFacts {
    /// Its own name: what was asked for may be an alias.
    pub name: String,
    /// `loaded`, `not-found`, `masked` and others.
    pub load: String,
    /// `Type=`.
    pub kind: String,
    /// `Restart=`.
    pub restart: String,
    /// `active`, `activating`, `inactive` and others.
    pub active: String,
    /// Its files have changed since systemd read them.
    pub stale: bool,
    /// Its drop-ins, in the order in which they are read.
    pub drop_ins: Vec<PathBuf>,
    /// The boot guard stands before its start, as systemd reads all of its files together.
    pub guarded: bool,
    /// It would be restarted within less than a second.
    pub restarts_at_once: bool,
    /// A timer starts it.
    pub timed: bool,
}

impl Default for Manager {
    fn default() -> Self {
        Self { systemctl: "systemctl".into() }
    }
}

impl Manager {
    fn ask(&self, words: &[&str]) -> Result<String, ManagerError> {
        let ended =
            blocking::with_own_environment(&self.systemctl, words).map_err(ManagerError::NotStarted)?;
        if !ended.status.success() {
            let text = String::from_utf8_lossy(&ended.stderr).trim().to_owned();
            return Err(ManagerError::Failed { asked: words.join(" "), text });
        }
        Ok(String::from_utf8_lossy(&ended.stdout).into_owned())
    }

    /// These properties, separated by commas, of a unit.
    pub fn show(&self, unit: &str, properties: &str) -> Result<Properties, ManagerError> {
        Ok(Properties::of(&self.ask(&["show", &format!("--property={properties}"), unit])?))
    }

    /// A unit, also one that is not there. Of a template (`app@.service`) what holds for each of its instances.
    pub fn unit(&self, name: &str) -> Result<UnitFacts, ManagerError> {
        let asked = name.replace("@.", "@any.");
        let wanted = "Id,LoadState,Type,Restart,RestartUSec,TriggeredBy,ActiveState,NeedDaemonReload,EnvironmentFiles,DropInPaths";
        let shown = self.show(&asked, wanted)?;
        let of = |key: &str| shown.text(key).to_owned();
        // Some versions leave out the key's last letter.
        let mut files = shown.all("EnvironmentFiles").chain(shown.all("EnvironmentFile"));
        Ok(UnitFacts {
            name: if asked == name && !of("Id").is_empty() { of("Id") } else { name.to_owned() },
            load: of("LoadState"),
            kind: of("Type"),
            restart: of("Restart"),
            active: of("ActiveState"),
            stale: of("NeedDaemonReload") == "yes",
            drop_ins: shown.list("DropInPaths").into_iter().map(PathBuf::from).collect(),
            guarded: files.any(|file| file.contains("lockkeeper-guard-")),
            restarts_at_once: of("RestartUSec").trim_end_matches("ms").parse::<u32>().is_ok(),
            timed: of("TriggeredBy").contains(".timer"),
        })
    }

    /// The name of a service that is known to start without a boot guard of any release, now or once systemd has reloaded.
    pub fn lacks_guard(&self, name: &str) -> Option<String> {
        let unit =
            self.unit(name).ok().filter(|unit| unit.load == "loaded" && unit.name.ends_with(".service"))?;
        let is_deleted = |file: &PathBuf| file.ends_with("lockkeeper.conf") && !file.exists();
        let has_older = |key| Some(self.show(name, key).ok()?.all(key).any(super::is_guard));
        let has_guard = unit.guarded || has_older("ExecStartPre")? || has_older("ExecCondition")?;
        (!has_guard || unit.drop_ins.iter().any(is_deleted)).then_some(unit.name)
    }

    /// The unit itself, or of a template the instances that systemd has loaded.
    pub fn instances(&self, name: &str) -> Result<Vec<String>, ManagerError> {
        if !name.contains("@.") {
            return Ok(vec![name.to_owned()]);
        }
        let told = self.ask(&["show", "--all", "--property=Id", &name.replace("@.", "@*.")])?;
        Ok(Properties::of(&told).all("Id").map(str::to_owned).collect())
    }

    /// The units for which a job is queued or running.
    pub fn jobs(&self) -> Result<Vec<String>, ManagerError> {
        let told = self.ask(&["list-jobs", "--no-legend", "--full"])?;
        Ok(told.lines().filter_map(|job| job.split_whitespace().nth(1)).map(str::to_owned).collect())
    }

    /// Its version; 0 if it does not tell.
    pub fn version(&self) -> Result<u32, ManagerError> {
        let told = self.ask(&["--version"])?;
        Ok(told.split_whitespace().nth(1).and_then(|number| number.parse().ok()).unwrap_or(0))
    }

    /// Lets it read its units anew.
    pub fn reload(&self) -> Result<(), ManagerError> {
        self.ask(&["daemon-reload"]).map(drop)
    }

    /// Restarts a unit, and waits for that.
    pub fn restart(&self, unit: &str) -> Result<(), ManagerError> {
        self.ask(&["restart", unit]).map(drop)
    }
}
