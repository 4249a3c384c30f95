//! This host's units, as systemd tells of them. Asks `systemctl`, whose words have stayed the same for ten years.

pub mod drop_in;
mod error;
pub mod guards;
pub mod turn;

pub use error::UnitError;

use crate::error::CliError;
use std::{
    ffi::OsStr,
    path::{Path, PathBuf},
    process::Command,
};

/// The way to systemd.
#[derive(Debug, Clone)]
pub struct Systemd {
    /// Where its directories begin.
    pub root: PathBuf,
    /// The program that asks it.
    pub systemctl: PathBuf,
}

/// What matters of a unit.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Unit {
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

impl Default for Systemd {
    fn default() -> Self {
        Self { root: "/".into(), systemctl: "systemctl".into() }
    }
}

impl Systemd {
    /// Whether systemd runs this machine, as `sd_booted(3)` tells it.
    pub fn runs(&self) -> bool {
        self.root.join("run/systemd/system").is_dir()
    }

    /// Refuses where it does not.
    pub fn needed(&self) -> Result<(), CliError> {
        if self.runs() { Ok(()) } else { Err(UnitError::NoSystemd.into()) }
    }

    /// A unit, also one that is not there. Of a template (`app@.service`) what holds for each of its instances.
    pub fn unit(&self, name: &str) -> Result<Unit, CliError> {
        let asked = name.replace("@.", "@any.");
        let wanted = "--property=Id,LoadState,Type,Restart,RestartUSec,TriggeredBy,ActiveState,NeedDaemonReload,EnvironmentFiles,DropInPaths";
        let told = self.ask(&["show", wanted, &asked])?;
        let of = |key: &str| value(&told, key).to_owned();
        let id = if asked == name { of("Id") } else { name.to_owned() };
        Ok(Unit {
            name: if id.is_empty() { name.to_owned() } else { id },
            load: of("LoadState"),
            kind: of("Type"),
            restart: of("Restart"),
            active: of("ActiveState"),
            stale: of("NeedDaemonReload") == "yes",
            drop_ins: of("DropInPaths").split_whitespace().map(PathBuf::from).collect(),
            // Some versions leave out the key's last letter.
            guarded: told
                .lines()
                .any(|line| line.starts_with("EnvironmentFile") && line.contains(drop_in::PREFIX)),
            restarts_at_once: of("RestartUSec").trim_end_matches("ms").parse::<u32>().is_ok(),
            timed: of("TriggeredBy").contains(".timer"),
        })
    }

    /// The unit itself, or of a template the instances that systemd has loaded.
    pub fn instances(&self, name: &str) -> Result<Vec<String>, CliError> {
        if !name.contains("@.") {
            return Ok(vec![name.to_owned()]);
        }
        let told = self.ask(&["show", "--all", "--property=Id", &name.replace("@.", "@*.")])?;
        Ok(told.lines().filter_map(|line| line.strip_prefix("Id=")).map(str::to_owned).collect())
    }

    /// Its version; 0 if it does not tell.
    pub fn version(&self) -> Result<u32, CliError> {
        let told = self.ask(&["--version"])?;
        Ok(told.split_whitespace().nth(1).and_then(|number| number.parse().ok()).unwrap_or(0))
    }

    /// Lets it read its units anew.
    pub fn reload(&self) -> Result<(), CliError> {
        self.ask(&["daemon-reload"]).map(drop)
    }

    /// Runs `systemctl` and answers what it said.
    pub fn ask(&self, words: &[impl AsRef<OsStr>]) -> Result<String, CliError> {
        let ran = Command::new(&self.systemctl).args(words).env("LC_ALL", "C").output();
        let ran = ran.map_err(|source| CliError::Start { action: "ask systemctl", source })?;
        if ran.status.success() {
            return Ok(String::from_utf8_lossy(&ran.stdout).into_owned());
        }
        let words: Vec<_> = words.iter().map(|word| word.as_ref().to_string_lossy()).collect();
        let text = String::from_utf8_lossy(&ran.stderr).trim().to_owned();
        Err(UnitError::Refused { asked: words.join(" "), text }.into())
    }

    /// All files that may hold settings of services, the more important directories first.
    pub fn files(&self) -> Vec<PathBuf> {
        let places =
            ["etc/systemd/system", "run/systemd/system", "usr/lib/systemd/system", "lib/systemd/system"];
        let mut found: Vec<PathBuf> = Vec::new();
        for place in places.map(|place| self.root.join(place)) {
            // On most machines `/lib` is `/usr/lib`.
            if place.is_symlink() || place.parent().and_then(Path::parent).is_some_and(Path::is_symlink) {
                continue;
            }
            let mut entries = listed(&place);
            let inner = entries.iter().filter(|path| path.to_string_lossy().ends_with(".service.d"));
            let inner: Vec<PathBuf> = inner.flat_map(|directory| listed(directory)).collect();
            entries.extend(inner);
            let settings = |path: &PathBuf| {
                path.extension().is_some_and(|end| end == "service" || end == "conf") && path.is_file()
            };
            found.extend(entries.into_iter().filter(settings));
        }
        found
    }
}

/// A property in an answer of `systemctl show`.
fn value<'a>(shown: &'a str, key: &str) -> &'a str {
    shown.lines().find_map(|line| line.strip_prefix(key)?.strip_prefix('=')).unwrap_or_default()
}

fn listed(directory: &Path) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(directory).into_iter().flatten();
    let mut found: Vec<PathBuf> = entries.filter_map(Result::ok).map(|entry| entry.path()).collect();
    found.sort();
    found
}
