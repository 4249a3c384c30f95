//! The packages that an upgrade changes, and where their files are kept.

use super::manager::{Installed, Order, Target};
use serde::{Deserialize, Serialize};
use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Transaction {
    /// The release that it starts from.
    pub from: String,
    pub changes: BTreeMap<String, Change<Package>>,
    pub order: Order,
}

#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Change<T> {
    /// None if the upgrade adds the package.
    pub old: Option<T>,
    /// None if the upgrade removes it.
    pub new: Option<T>,
}

#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Package {
    pub version: String,
    /// Relative to the store.
    pub file: PathBuf,
    /// None if 0.3.0 staged it.
    pub sha256: Option<String>,
    /// How its repository identified the build.
    pub build: Option<String>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Side {
    Old,
    New,
}

impl<T> Change<T> {
    pub(super) const fn side(&self, side: Side) -> Option<&T> {
        match side {
            Side::Old => self.old.as_ref(),
            Side::New => self.new.as_ref(),
        }
    }
}

impl Transaction {
    pub(super) fn names(&self) -> Vec<String> {
        self.changes.keys().cloned().collect()
    }

    pub(super) fn target(&self, side: Side, store: &Path) -> Target {
        let mut target = Target::default();
        for (name, change) in &self.changes {
            match change.side(side) {
                Some(package) => {
                    drop(target.install.insert(name.clone(), store.join(&package.file).display().to_string()))
                }
                None => target.remove.push(name.clone()),
            }
        }
        target
    }

    /// Leaves out the dependencies that somebody else has changed since staging. They are not ours to install, or to roll back.
    pub(super) fn remaining(&self, named: &[String], installed: &Installed) -> Self {
        let mut rest = self.clone();
        rest.changes.retain(|name, change| {
            named.contains(name)
                || change.old.as_ref().map(|old| &old.version)
                    == installed.get(name).map(|state| &state.version)
        });
        rest.order.retain(|(_, name)| rest.changes.contains_key(name));
        rest
    }
}
