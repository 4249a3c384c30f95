//! What deb and rpm packages have in common: both versions are kept as files, and are installed without a network.

use super::{Kind, fail, remove, skipped::Skipped, stored, with};
use crate::{exec::blocking::run, files::tree::tree_hash};
use lockkeeper_core::{
    step::release::{Packages, Release, package_version},
    version::Version,
};
use std::{
    fs, io,
    path::{Path, PathBuf},
};

/// In the store while a switch is under way. rpm does not remember that a script has failed.
const UNFINISHED: &str = "unfinished";

/// A package manager.
pub(super) trait Manager {
    /// The ending of its files.
    fn ending(&self) -> &'static str;
    /// The version of a package that is installed completely.
    fn installed(&self, name: &str) -> io::Result<String>;
    /// Fails if an earlier installation of any package was left unfinished.
    fn check(&self) -> io::Result<()>;
    /// `NAME VERSION` of a file.
    fn describe(&self, file: &str) -> io::Result<String>;
    /// The versions that the repositories have.
    fn offered(&self, name: &str) -> Vec<String>;
    /// Downloads one of those into a directory.
    fn download(&self, name: &str, version: &str, directory: &str) -> io::Result<()>;
    /// Fails unless these files can be installed without changing other packages.
    fn simulate(&self, names: &[String], files: &[String]) -> io::Result<()>;
    /// Installs the files, without running their last script.
    fn unpack(&self, names: &[String], files: &[String]) -> io::Result<()>;
    /// Runs that script.
    fn configure(&self, names: &[String], files: &[String]) -> io::Result<()>;
}

/// Runs a command that runs packages' scripts. Offline, `systemctl` ignores starts and stops, whoever calls it.
pub(super) fn without_starts(command: &[&str], arguments: &[String]) -> io::Result<()> {
    run(&with(
        &[&["env", "SYSTEMD_OFFLINE=1", "DEBIAN_FRONTEND=noninteractive"], command].concat(),
        arguments,
    ))
}

pub(super) struct Packaged<'a> {
    pub release: &'a Release,
    pub spec: &'a Packages,
    pub manager: &'a dyn Manager,
}

enum Origin {
    File(PathBuf),
    /// With the version as the repository writes it.
    Repository(String),
}

impl Packaged<'_> {
    fn file(&self, name: &str, version: &Version) -> PathBuf {
        stored(self.release, version).join(format!("{name}.{}", self.manager.ending()))
    }

    fn files(&self, version: &Version) -> Vec<String> {
        self.spec.names.iter().map(|name| self.file(name, version).display().to_string()).collect()
    }

    /// The files of a package in a directory, with their versions.
    fn found_in(&self, directory: &str, name: &str) -> Vec<(String, Origin)> {
        let entries = fs::read_dir(directory).into_iter().flatten().flatten();
        let files = entries
            .filter(|entry| entry.file_name().to_string_lossy().starts_with(name))
            .map(|entry| entry.path());
        let found = files
            .filter(|file| file.extension().is_some_and(|end| end == self.manager.ending()))
            .filter_map(|file| {
                let described = self.manager.describe(file.to_str()?).ok()?;
                Some((package_version(described.strip_prefix(name)?.strip_prefix(' ')?), Origin::File(file)))
            });
        found.collect()
    }

    fn origin(&self, name: &str, version: &Version) -> io::Result<Origin> {
        let (mut all, place) = match self.spec.source.as_str() {
            "" => (
                self.manager
                    .offered(name)
                    .into_iter()
                    .map(|offered| (package_version(&offered), Origin::Repository(offered)))
                    .collect(),
                "the repositories",
            ),
            source => (self.found_in(source, name), source),
        };
        let others = all.iter().map(|(version, _)| version.as_str()).take(10).collect::<Vec<_>>().join(", ");
        let is_old = *version == self.release.replaces;
        if is_old {
            // Repositories often drop it.
            all.extend(self.found_in("/var/cache/apt/archives", name));
        }
        let (found, need) = (
            all.into_iter().find(|(found, _)| found == version.as_str()),
            if is_old { ", which a rollback needs," } else { "" },
        );
        found.map_or_else(
            || fail(format!("package {name} {version}{need} is not in {place}; versions there: [{others}]")),
            |(_, origin)| Ok(origin),
        )
    }

    /// What has to be fetched: the new version, and the old one unless an earlier upgrade has left it.
    fn wanted(&self) -> impl Iterator<Item = (&str, &Version)> {
        let Release { version, replaces, .. } = self.release;
        let all = self.spec.names.iter().flat_map(move |name| [(name.as_str(), version), (name, replaces)]);
        all.filter(move |(name, one)| *one == version || !self.file(name, one).is_file())
    }

    fn fetch(&self, name: &str, version: &Version) -> io::Result<()> {
        let incoming = Path::new(&self.release.store).join(".incoming");
        fs::create_dir_all(&incoming)?;
        match self.origin(name, version)? {
            Origin::File(file) => drop(fs::copy(file, incoming.join(name))?),
            Origin::Repository(offered) => {
                self.manager.download(name, &offered, &incoming.to_string_lossy())?
            }
        }
        let Some(entry) = fs::read_dir(&incoming)?.next() else {
            return fail(format!("package {name} {version} was not downloaded"));
        };
        // apt links to the file of a local repository.
        fs::copy(entry?.path(), incoming.join(".whole"))?;
        lockkeeper_platform::fs::set_mode(&incoming.join(".whole"), 0o644)?;
        lockkeeper_platform::fs::rename(incoming.join(".whole"), self.file(name, version))?;
        remove(&incoming)
    }

    fn unfinished(&self) -> PathBuf {
        Path::new(&self.release.store).join(UNFINISHED)
    }
}

impl Kind for Packaged<'_> {
    fn installed(&self) -> io::Result<String> {
        let mut versions = self
            .spec
            .names
            .iter()
            .map(|name| self.manager.installed(name))
            .collect::<io::Result<Vec<_>>>()?;
        versions.dedup();
        match versions.as_slice() {
            _ if self.unfinished().exists() => fail(format!(
                "an installation has not finished; if you have repaired it by hand, delete {}",
                self.unfinished().display()
            )),
            [version] => Ok(package_version(version)),
            _ => fail(format!("the packages have different versions: {}", versions.join(", "))),
        }
    }

    fn check(&self) -> io::Result<()> {
        self.manager.check()?;
        self.wanted().try_for_each(|(name, version)| self.origin(name, version).map(drop))
    }

    fn stage(&self) -> io::Result<String> {
        self.wanted().try_for_each(|(name, version)| self.fetch(name, version))?;
        self.manager.simulate(&self.spec.names, &self.files(&self.release.version))?;
        tree_hash(&stored(self.release, &self.release.version)).or_else(|failure| fail(failure.text))
    }

    fn kept(&self) -> io::Result<()> {
        self.files(&self.release.version).iter().try_for_each(|file| self.manager.describe(file).map(drop))
    }

    fn is_reusable(&self) -> bool {
        self.files(&self.release.replaces).iter().all(|file| Path::new(file).is_file())
            && self.manager.simulate(&self.spec.names, &self.files(&self.release.version)).is_ok()
    }

    fn is_unchanged(&self) -> bool {
        self.is_reusable()
    }

    fn preview(&self) -> io::Result<lockkeeper_core::observe::FileFacts> {
        Ok(lockkeeper_core::observe::FileFacts::unknown(
            "the package manager decides about configuration files",
        ))
    }

    fn switch(&self) -> io::Result<()> {
        let (names, files) = (&self.spec.names, self.files(&self.release.version));
        fs::write(self.unfinished(), "")?;
        lockkeeper_platform::fs::sync_directory(Path::new(&self.release.store))?;
        self.manager.unpack(names, &files)?;
        let skipped = Skipped::begin(&self.spec.migration)?;
        let configured = self.manager.configure(names, &files);
        configured.and(skipped.map_or(Ok(()), Skipped::end))?;
        remove(&self.unfinished())
    }
}
