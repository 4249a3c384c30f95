//! Removing a release directory that Lockkeeper staged, without what the site has put into it.

use super::site_files::{Files, entries, files, inside};
use crate::{
    files::mark,
    release::{
        record,
        store::place_in,
        tree::{Stamp, mount_points},
    },
};
use std::{
    collections::BTreeSet,
    fs, io,
    path::{Path, PathBuf},
};
use walkdir::WalkDir;

/// How deep links to data are looked for, from the directory of all releases.
const LINK_DEPTH: usize = 8;

/// Where the site's files of a removed release are kept.
pub(crate) fn kept_in(directory: &Path) -> PathBuf {
    mark::hidden(directory, "lockkeeper-site-files")
}

/// A mount in the release, or another release's link to data in it.
pub(crate) fn still_needed(directory: &Path) -> io::Result<Option<String>> {
    let real = directory.canonicalize()?;
    if let Some(mount) = mount_points()?.into_iter().find(|mount| mount.starts_with(&real)) {
        return Ok(Some(format!("{} is a mount point", mount.display())));
    }
    let beside = WalkDir::new(real.parent().unwrap_or(&real)).max_depth(LINK_DEPTH).same_file_system(true);
    let mut links = beside
        .into_iter()
        .filter_entry(|entry| entry.path() != real)
        .flatten()
        .filter(|entry| entry.path_is_symlink());
    let link = links.find(|link| link.path().canonicalize().is_ok_and(|target| target.starts_with(&real)));
    Ok(link.map(|link| format!("{} points into it", link.path().display())))
}

/// Lists the files that a release had when it was staged.
pub(crate) fn record_file(directory: &Path) -> PathBuf {
    mark::hidden(directory, "lockkeeper-files")
}

/// Records the files of a copy that is about to become `directory`.
pub(super) fn record_staged(directory: &Path, copy: &Path) -> io::Result<()> {
    record::write(&record_file(directory), &files(copy, &[])?)
}

/// The files that are not as they were copied. Of a release that 0.3.0 staged, no file is known to be.
fn not_staged(directory: &Path) -> io::Result<BTreeSet<PathBuf>> {
    let staged: Files = record::read(&record_file(directory))?.unwrap_or_default();
    let mut others = BTreeSet::new();
    for entry in entries(directory, &[]) {
        let entry = entry?;
        if entry.file_type().is_file()
            && staged.get(&inside(directory, &entry)) != Some(&Stamp::of(&entry.metadata()?))
        {
            others.insert(crate::files::tree::inside(directory, &entry).to_owned());
        }
    }
    Ok(others)
}

/// If the release holds files of the site, moves it away and deletes all others. Returns whether it did.
pub(crate) fn keep_site_files(directory: &Path) -> io::Result<bool> {
    let files = not_staged(directory)?;
    if files.is_empty() {
        return Ok(false);
    }
    let kept = place_in(&kept_in(directory), "clean-up");
    record::make_directory(&kept_in(directory))?;
    record::rename(directory, &kept)?;
    let needed: BTreeSet<&Path> = files.iter().flat_map(|file| file.ancestors()).collect();
    for entry in WalkDir::new(&kept).contents_first(true) {
        let entry = entry?;
        match entry.file_type() {
            _ if needed.contains(crate::files::tree::inside(&kept, &entry)) => {}
            kind if kind.is_dir() => fs::remove_dir(entry.path())?,
            kind if kind.is_symlink() => lockkeeper_platform::fs::remove_link(entry.path())?,
            _ => fs::remove_file(entry.path())?,
        }
    }
    Ok(true)
}
