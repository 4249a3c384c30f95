//! Lockkeeper's own directory for releases, with a subdirectory for each version that it keeps.

use super::{Kind, fail, record, stored};
use lockkeeper_core::step::release::Release;
use lockkeeper_platform::fs::MetadataExt as _;
use std::{
    fs, io,
    path::{Path, PathBuf},
};

/// In the store: the version before the last switch, which a rollback may still need.
pub(super) const PREVIOUS: &str = "previous";

/// Holds what may be the only copy of a site's file. Only people delete anything in it.
pub(super) const SITE_FILES: &str = "site-files";

/// Creates the store if it is missing, and locks it.
pub(crate) fn lock(release: &Release) -> io::Result<fs::File> {
    // It may lie in a directory of the application's user, and what is in it gets deleted.
    if fs::symlink_metadata(&release.store)
        .is_ok_and(|found| !found.is_dir() || found.uid() != lockkeeper_platform::process::user())
    {
        return fail(format!("{} is a link, or belongs to another user; move it away", release.store));
    }
    for version in [&release.version, &release.replaces] {
        if [PREVIOUS, SITE_FILES].contains(&version.as_str()) {
            return fail(format!("{version} cannot be used as a version"));
        }
        record::make_directory(&stored(release, version))?;
    }
    let lock = fs::File::open(&release.store)?;
    lock.lock()?;
    Ok(lock)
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
