//! What a migration adds to the new release's directory. A rollback takes it out, so that the members' releases are equal again.

use super::{BEGAN, MigrationFiles};
use crate::{
    files::{
        mark,
        tree::{inside, release_entries},
    },
    release::{
        directories::site_files::Staged,
        record,
        store::place_in,
        tree::{Writer, name_of},
    },
};
use lockkeeper_core::tree::{Name, name};
use lockkeeper_platform::fs::MetadataExt as _;
use std::{
    collections::BTreeSet,
    fs::Metadata,
    io,
    path::{Path, PathBuf},
};

/// Names the new release's directory.
const RELEASE: &str = "release";
/// The files and directories that all attempts have added there.
pub(super) const ADDED: &str = "added";

impl MigrationFiles {
    /// Call it before an attempt, with the new release's directory.
    pub(crate) fn note_release(&self, release: &Path) -> io::Result<()> {
        record::write(&self.directory.join(RELEASE), &release)
    }

    /// The files of a release that have been written since the last attempt began.
    pub(super) fn written_in(&self, release: &Path) -> Vec<Name> {
        let Ok(began) = self.directory.join(BEGAN).metadata() else { return Vec::new() };
        let is_new =
            |found: Metadata| (found.ctime(), found.ctime_nsec()) >= (began.ctime(), began.ctime_nsec());
        release_entries(release)
            .flatten()
            .filter(|entry| entry.file_type().is_file() && entry.path().symlink_metadata().is_ok_and(is_new))
            .map(|entry| name_of(inside(release, &entry)))
            .collect()
    }

    fn added(&self) -> io::Result<Option<(PathBuf, BTreeSet<Name>)>> {
        let paths = record::read(&self.directory.join(ADDED))?.unwrap_or_default();
        Ok(record::read(&self.directory.join(RELEASE))?.map(|release| (release, paths)))
    }

    pub(super) fn record_added(&self) -> io::Result<()> {
        let Some((release, mut added)) = self.added()? else { return Ok(()) };
        // A switch moves the site's files there.
        let Some(staged) = Staged::of(&release)?.filter(|staged| staged.switched.is_none()) else {
            return Ok(());
        };
        for file in self.written_in(&release) {
            let paths =
                name::upwards(&file).filter(|path| !path.is_empty() && !staged.shipped.contains_key(*path));
            added.extend(paths.map(<[u8]>::to_vec));
        }
        record::write(&self.directory.join(ADDED), &added)
    }

    /// Keeps the files beside the release, which needs no copy. A link stands for what has followed the switch back, and stays.
    pub(super) fn take_out_added(&self) -> io::Result<()> {
        let Some((release, added)) = self.added()?.filter(|(_, added)| !added.is_empty()) else {
            return Ok(());
        };
        let kept = place_in(&mark::hidden(&release, "lockkeeper-replaced"), "written-by-migration");
        let (mut live, mut kept) = (Writer::at(&release)?, Writer::at(&kept)?);
        for path in added.iter().rev() {
            match live.root.metadata(path)? {
                Some(found) if found.is_file() => kept.take(path, &mut live)?,
                Some(found) if found.is_dir() => live.remove_if_empty(path)?,
                _ => {}
            }
        }
        kept.flush().and_then(|()| live.flush())
    }
}
