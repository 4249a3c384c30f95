//! Lockkeeper's own directory for releases, with a subdirectory for each version that it keeps.

use super::{Kind, about, fail, record};
use crate::trusted::{self, Pinned};
use lockkeeper_core::step::release::{Release, ReleaseKind};
use lockkeeper_platform::fs::MetadataExt as _;
use std::{
    fs, io,
    path::{Path, PathBuf},
};

/// In the store: the version before the last switch, which a rollback may still need.
pub(super) const PREVIOUS: &str = "previous";

/// Holds what may be the only copy of a site's file. Only people delete anything in it.
pub(super) const SITE_FILES: &str = "site-files";

/// Stands for a store that is missing or not Lockkeeper's. Nothing can exist below it.
const NOWHERE: &str = "/proc/self/fd/none";

/// A release whose store is held open, and whose `store` leads there in this process.
///
/// Beside an installation, the store may lie in a directory of the application's account, which could put its own in its place.
/// Other stores lie in root's directories, and keep the paths that package managers are given.
pub(crate) struct Held {
    release: Release,
    _store: Option<Pinned>,
    _lock: Option<fs::File>,
}

impl std::ops::Deref for Held {
    type Target = Release;

    fn deref(&self) -> &Release {
        &self.release
    }
}

fn open(release: &Release) -> io::Result<Pinned> {
    open_at(&release.store)
}

fn open_at(path: &str) -> io::Result<Pinned> {
    let store = trusted::itself(Path::new(path)).map_err(about(path))?;
    let found = fs::metadata(&store)?;
    if !found.is_dir() || found.uid() != lockkeeper_platform::process::user() || found.mode() & 0o022 != 0 {
        return fail(format!("another user can write {path}; move it away"));
    }
    Ok(store)
}

/// Fails if something else is in the store's place.
pub(super) fn check(release: &Release) -> io::Result<()> {
    match open(release) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        _ => Ok(()),
    }
}

impl Held {
    fn new(release: &Release, store: Option<Pinned>, lock: Option<fs::File>) -> Self {
        let mut release = release.clone();
        if matches!(release.kind, ReleaseKind::InPlace(_)) {
            release.store = store.as_deref().unwrap_or(Path::new(NOWHERE)).display().to_string();
        }
        Self { release, _store: store, _lock: lock }
    }

    /// For reading.
    pub(crate) fn open(release: &Release) -> Self {
        Self::new(release, open(release).ok(), None)
    }

    /// Creates the store if it is missing, and locks it.
    pub(crate) fn lock(release: &Release) -> io::Result<Self> {
        check(release)?;
        record::make_directory(Path::new(&release.store))?;
        let store = open(release)?;
        for version in [&release.version, &release.replaces] {
            if [PREVIOUS, SITE_FILES].contains(&version.as_str()) {
                return fail(format!("{version} cannot be used as a version"));
            }
            record::make_directory(&store.join(version.as_str()))?;
        }
        let lock = fs::File::open(&store)?;
        lock.lock()?;
        Ok(Self::new(release, Some(store), Some(lock)))
    }
}

/// Makes all that is in the store durable.
pub(super) fn sync(release: &Release) -> io::Result<()> {
    let store = trusted::shown(Path::new(&release.store));
    crate::spawn::blocking::run(&["sync", "--file-system", &store.to_string_lossy()])
}

/// Call it once the release is installed.
pub(super) fn record_previous(release: &Release) -> io::Result<()> {
    fs::write(Path::new(&release.store).join(PREVIOUS), release.replaces.as_str())
}

/// Discards all versions but the installed and the previous one, and any earlier staging of the new one.
pub(super) fn prune(release: &Release, kind: &dyn Kind) -> io::Result<()> {
    let previous = fs::read_to_string(Path::new(&release.store).join(PREVIOUS)).unwrap_or_default();
    for entry in fs::read_dir(&release.store)? {
        let entry = entry?;
        let is = |name: &str| entry.file_name() == name;
        let stays = is(SITE_FILES)
            || is(release.replaces.as_str())
            || (is(&previous) && !is(release.version.as_str()));
        if entry.file_type()?.is_dir() && !stays {
            kind.discard(&entry.path())?;
        }
    }
    Ok(())
}

/// Removes a store, except for files that may be the site's: they stay in its `site-files`. No rollback is possible afterwards.
pub fn discard_store(path: &str) -> io::Result<()> {
    let is_for_packages =
        Path::new(path).parent().is_some_and(|above| above.ends_with("lockkeeper-releases"));
    if !path.ends_with(".lockkeeper") && !is_for_packages {
        return fail(format!("{path} is not a directory in which Lockkeeper keeps releases"));
    }
    let store = open_at(path)?;
    let lock = fs::File::open(&store)?;
    lock.lock()?;
    for entry in fs::read_dir(&store)?.collect::<io::Result<Vec<_>>>()? {
        if !entry.file_type()?.is_dir() {
            trusted::remove(&entry.path())?;
        } else if entry.file_name() != SITE_FILES {
            super::in_place::discard_version(entry.path(), &store.join(SITE_FILES))?;
        }
    }
    match fs::remove_dir(trusted::entry(Path::new(path))?) {
        Err(error) if error.kind() == io::ErrorKind::DirectoryNotEmpty => Ok(()),
        removed => removed,
    }
}

/// An unused name in a directory of site files, made of the time and of what will be kept there.
pub(super) fn place_in(site_files: &Path, what: &str) -> PathBuf {
    let now =
        i64::try_from(crate::clock::wall_ms()).ok().and_then(|ms| jiff::Timestamp::from_millisecond(ms).ok());
    let mut name = format!("{}-{what}", now.unwrap_or_default().strftime("%Y%m%dT%H%M%SZ"));
    while site_files.join(&name).exists() {
        name.push('+');
    }
    site_files.join(name)
}
