//! What is asked of a package manager. Versions are written as it writes them, and a name includes a foreign architecture.

use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeMap, BTreeSet},
    io,
};

pub(super) trait Manager {
    /// The ending of its files.
    fn ending(&self) -> &'static str;
    /// What it appends to the name of a configuration file for the version that it does not use.
    fn leftovers(&self) -> &'static [&'static str];
    /// All packages that are installed, even in part.
    fn installed(&self) -> io::Result<Installed>;
    /// Fails if an unfinished installation of any package is in the way.
    fn check(&self) -> io::Result<()>;
    fn describe(&self, file: &str) -> io::Result<Offer>;
    /// What the repositories have of these packages.
    fn offered(&self, names: &[String]) -> Vec<Offer>;
    /// Downloads one of those into a directory.
    fn download(&self, offer: &Offer, directory: &str) -> io::Result<()>;
    /// What installing `wanted` takes, with the repositories and the `local` files to choose from.
    fn resolve(&self, wanted: &[Offer], local: &[Offer]) -> io::Result<Resolution>;
    /// Fails unless this needs no further package. Runs no script.
    fn simulate(&self, target: &Target) -> io::Result<()>;
    /// The files and directories of a package; none if it is not installed.
    fn files(&self, name: &str) -> Vec<String>;
    /// The files in a package file, as far as its header lists them.
    fn files_in(&self, file: &str) -> Vec<String>;
    /// The configuration files of installed packages.
    fn configuration(&self, names: &[String]) -> io::Result<BTreeSet<String>>;
    /// The configuration files in a package file.
    fn configuration_in(&self, file: &str) -> io::Result<BTreeSet<String>>;
    /// The files of installed packages whose content is not the packaged one.
    fn edited(&self, names: &[String]) -> io::Result<BTreeSet<String>>;
    /// The site's files that would be replaced or removed if `files` took the place of the packages `names`.
    fn replaced(
        &self,
        names: &[String],
        files: &[String],
        edited: &BTreeSet<String>,
    ) -> io::Result<BTreeSet<String>>;
    /// The marks of these packages that an installation would lose.
    fn marks(&self, names: &[String]) -> io::Result<Marks>;
    /// Installs and removes, without a network.
    fn apply(&self, target: &Target, how: &Installation<'_>) -> io::Result<()>;
}

pub(super) type Installed = BTreeMap<String, State>;

pub(super) struct State {
    pub version: String,
    /// Why it does not count as installed, such as `half-configured`.
    pub problem: Option<String>,
}

/// A package that can be fetched.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Offer {
    pub name: String,
    pub version: String,
    pub origin: Origin,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Origin {
    File(String),
    Repository {
        /// How the manager is asked for it.
        request: String,
        /// Tells builds of one version apart: the file's SHA-256, where the manager shows it.
        build: String,
    },
}

impl Offer {
    /// Its name on the manager's command line.
    pub(super) fn argument(&self) -> String {
        let (Origin::File(argument) | Origin::Repository { request: argument, .. }) = &self.origin;
        argument.clone()
    }
}

#[derive(Debug, Default)]
pub(super) struct Resolution {
    /// The new version of each package that changes; none if it is removed.
    pub versions: BTreeMap<String, Option<String>>,
    pub order: Order,
}

/// How apt would call dpkg. rpm orders a transaction itself.
pub(super) type Order = Vec<(Operation, String)>;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Operation {
    Unpack,
    Configure,
    Remove,
}

/// One end of a transaction.
#[derive(Default)]
pub(super) struct Target {
    /// The file of each package to install.
    pub install: BTreeMap<String, String>,
    pub remove: Vec<String>,
}

impl Target {
    pub(super) fn files(&self) -> Vec<String> {
        self.install.values().cloned().collect()
    }

    pub(super) fn includes(&self, name: &String) -> bool {
        self.install.contains_key(name) || self.remove.contains(name)
    }
}

#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct Marks {
    pub held: BTreeSet<String>,
    /// Installed as a dependency.
    pub automatic: BTreeSet<String>,
    /// Removed earlier, but not purged.
    pub residual: BTreeSet<String>,
}

pub(super) struct Installation<'a> {
    pub is_rollback: bool,
    /// An earlier switch was interrupted, or failed.
    pub is_resumed: bool,
    pub order: &'a Order,
    /// To be set at the end.
    pub marks: &'a Marks,
    /// The package files of the transaction's other end.
    pub outgoing: &'a [String],
    /// A file for the manager's messages.
    pub log: &'a str,
    /// Runs a command that runs packages' scripts.
    pub run: &'a dyn Fn(&[&str]) -> io::Result<()>,
}

/// The paths with changed content in the output of `rpm --verify`, whose format dpkg shares.
pub(super) fn changed_content(output: &str) -> BTreeSet<String> {
    let changed = output.lines().filter(|line| line.get(2..3) == Some("5"));
    changed.filter_map(|line| Some(line[line.find('/')?..].to_owned())).collect()
}
