//! Releases in deb and rpm packages. A release is the package manager's transaction; staging fetches the files of both its ends.
//!
//! | In the store | |
//! |---|---|
//! | `VERSION/NAME.deb` | the packages named in the cluster file; only these enter the digest |
//! | `VERSION/old/`, `VERSION/new/` | other packages that the upgrade to `VERSION` changes on this host |
//! | `VERSION/transaction.json` | what staging resolved; 0.3.0 wrote none |
//! | `VERSION/undo/` | the journal of the switch to `VERSION`, and copies of configuration files |
//! | `site-files/` | edited files that a switch has replaced |

mod apt;
pub(super) mod dbconfig;
mod deb;
mod dnf;
mod manager;
#[cfg(unix)]
pub(crate) mod owner;
mod restore;
mod rpm;
mod shared_mounts;
mod skipped;
mod snapshot;
mod staging;
mod switch;
mod transaction;

use super::{Kind, fail, note};
use crate::exec::traced;
use lockkeeper_core::{
    observe::FileFacts,
    step::release::{Packages, Release, dbconfig_name, shared_version},
};
use manager::Manager;
use serde::{Serialize, de::DeserializeOwned};
use std::{
    fs, io,
    path::{Path, PathBuf},
};

pub(super) struct Packaged<'a> {
    release: &'a Release,
    spec: &'a Packages,
    manager: &'a dyn Manager,
}

impl<'a> Packaged<'a> {
    pub(super) fn deb(release: &'a Release, spec: &'a Packages) -> Self {
        Self { release, spec, manager: &deb::Dpkg }
    }

    pub(super) fn rpm(release: &'a Release, spec: &'a Packages) -> Self {
        Self { release, spec, manager: &rpm::Rpm }
    }

    fn store(&self) -> &Path {
        Path::new(&self.release.store)
    }

    /// Exists while a switch is under way. rpm does not remember that a script has failed.
    fn unfinished(&self) -> PathBuf {
        self.store().join("unfinished")
    }

    fn expect_finished(&self) -> io::Result<()> {
        if self.unfinished().exists() {
            return fail(format!(
                "an installation has not finished; if you have repaired it by hand, delete {}",
                self.unfinished().display()
            ));
        }
        Ok(())
    }
}

impl Kind for Packaged<'_> {
    fn installed(&self) -> io::Result<String> {
        let (installed, mut versions) = (self.manager.installed()?, Vec::new());
        for name in &self.spec.names {
            let Some(state) = installed.get(name) else {
                return fail(format!("package {name} is not installed"));
            };
            if let Some(problem) = &state.problem {
                return fail(format!("package {name} is {problem}"));
            }
            versions.push(state.version.as_str());
        }
        self.expect_finished()?;
        shared_version(versions.iter().copied()).map_or_else(
            || fail(format!("the packages have different versions: {}", versions.join(", "))),
            Ok,
        )
    }

    fn check(&self) -> io::Result<()> {
        self.manager.check()?;
        self.expect_finished()?;
        if let Some(name) = dbconfig_name(&self.spec.migration) {
            dbconfig::managed(name, &self.spec.names)?;
        }
        if !self.spec.migration.is_empty()
            && let Err(error) = traced::check()
        {
            return fail(format!(
                "package scripts cannot be kept from migrating: {error}; the agent must be allowed to use ptrace"
            ));
        }
        self.resolve().map(drop)
    }

    fn stage(&self) -> io::Result<String> {
        self.forget_superseded(&self.fetch_all()?)?;
        self.content_digest()
    }

    fn kept(&self) -> io::Result<()> {
        let (journal, side) = self.pending()?;
        self.verify_files(&journal.transaction, side)
    }

    fn is_reusable(&self) -> bool {
        self.is_current().unwrap_or(false)
    }

    fn is_unchanged(&self) -> bool {
        self.is_reusable()
    }

    fn preview(&self) -> io::Result<FileFacts> {
        if self.kept().is_err() {
            return Ok(FileFacts::unknown("the packages are not staged"));
        }
        Ok(FileFacts { set_aside: self.conflicts()?, ..FileFacts::default() })
    }

    fn package_files(&self) -> Vec<String> {
        self.spec.names.iter().flat_map(|name| self.manager.files(name)).collect()
    }

    fn is_unfinished(&self) -> bool {
        self.unfinished().exists()
    }

    fn switch(&self) -> io::Result<()> {
        self.carry_out()
    }
}

fn read_record<T: DeserializeOwned>(path: &Path) -> io::Result<Option<T>> {
    match fs::read(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        read => serde_json::from_slice(&read?).or_else(|error| fail(format!("{}: {error}", path.display()))),
    }
}

fn write_record(path: &Path, record: &impl Serialize) -> io::Result<()> {
    let draft = path.with_extension("new");
    fs::write(&draft, serde_json::to_vec_pretty(record)?)?;
    publish(&draft, path)
}

/// Gives a finished file its name, durably.
fn publish(draft: &Path, path: &Path) -> io::Result<()> {
    lockkeeper_platform::fs::sync_file(draft)?;
    super::record::rename(draft, path)
}
