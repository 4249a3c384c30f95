//! This host's units and their files. `adapters::systemd` asks systemd about them.

pub mod drop_in;
mod error;
pub mod guards;
pub mod turn;

pub use error::UnitError;
pub use lockkeeper_adapters::systemd::UnitFacts as Unit;

use crate::error::CliError;
use lockkeeper_adapters::systemd::{Manager, ManagerError};
use std::path::{Path, PathBuf};

#[derive(Debug, Clone)]
pub struct Systemd {
    /// Where its directories begin.
    pub root: PathBuf,
    /// Who answers.
    pub manager: Manager,
}

impl From<ManagerError> for CliError {
    fn from(refusal: ManagerError) -> Self {
        match refusal {
            ManagerError::NotStarted(source) => CliError::Start { action: "ask systemctl", source },
            ManagerError::Failed { asked, text } => UnitError::Refused { asked, text }.into(),
        }
    }
}

impl Default for Systemd {
    fn default() -> Self {
        Self { root: "/".into(), manager: Manager::default() }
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

fn listed(directory: &Path) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(directory).into_iter().flatten();
    let mut found: Vec<PathBuf> = entries.filter_map(Result::ok).map(|entry| entry.path()).collect();
    found.sort();
    found
}
