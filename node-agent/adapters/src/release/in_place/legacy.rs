//! Whole trees that 0.3.0 has left in the store: a staged copy, or the installation before its last switch.
//!
//! It recorded nothing about them, so the time of a file's last change has to tell whether the site has touched it since.

use super::{
    Installation,
    version_dir::{Pending, Staged},
};
use crate::release::{
    DIGEST, record,
    store::PREVIOUS,
    tree::{Root, Scan, Stamp},
};
use lockkeeper_core::tree::{self, Content, TreeEntry, name};
use std::{fs, io, path::Path};

impl Installation<'_> {
    pub(super) fn has_legacy_tree(&self) -> bool {
        let directory = self.new_version();
        let is_whole = !directory.copying().exists() || directory.0.join(DIGEST).exists();
        !directory.is_recorded() && directory.tree(0).exists() && is_whole
    }

    /// 0.3.0 switched by two renames, and may have stopped between them.
    pub(super) fn recover_legacy(&self) -> io::Result<bool> {
        let path = Path::new(&self.spec.path);
        if path.symlink_metadata().is_ok() {
            return Ok(false);
        }
        let moved = [self.old_version(), self.new_version()].into_iter().find(|directory| {
            !directory.copying().exists() && !directory.is_recorded() && directory.tree(0).exists()
        });
        moved.map_or(Ok(false), |directory| record::rename(&directory.tree(0), path).map(|()| true))
    }

    /// Records the change to such a tree, as staging would have.
    pub(super) fn convert_legacy_tree(&self) -> io::Result<Pending> {
        let (directory, data) = (self.new_version(), self.data()?);
        let time = |mark: &Path| fs::metadata(mark).ok().map(|found| Stamp::of(&found).changed);
        let installing = time(&directory.0.join("installing"));
        let parted = time(&directory.copying()).or_else(|| time(&self.store().join(PREVIOUS)));
        let changed_since = |root: &Root, path: &[u8], moment| {
            io::Result::Ok(root.metadata(path)?.is_some_and(|found| Some(Stamp::of(&found).changed) > moment))
        };
        let (live, saved) = (Root::at(&self.spec.path)?, Root::at(directory.tree(0))?);
        let [mut now, mut wanted] = [Scan::default(), Scan::default()];
        now.add_tree(&live, b"", &|path| name::is_within(path, &data))?;
        wanted.add_tree(&saved, b"", &|path| name::is_within(path, &data))?;

        let mut change = tree::TreeChange::new();
        for (path, mut edit) in tree::diff(&now.tree, &wanted.tree) {
            let is_directory = edit.old.as_ref().is_some_and(TreeEntry::is_directory);
            let by_site = changed_since(&live, &path, parted)?;
            let by_release = changed_since(&saved, &path, installing)?;
            if by_site && edit.old.is_some() && !edit.changes_content() {
                edit.new.clone_from(&edit.old);
            } else if !by_release
                && !is_directory
                && (by_site || edit.old.is_none())
                && !edit.new.as_ref().is_some_and(TreeEntry::is_directory)
            {
                continue;
            } else if by_site && !is_directory {
                // What both began with is not known, which makes it a conflict.
                edit.old.iter_mut().for_each(|old| old.content = Content::Special);
            }
            change.insert(path, edit);
        }
        let (at, replaces) = (crate::clock::wall_ms(), self.release.replaces.to_string());
        let staged = Staged { at, replaces, change, stamps: wanted.stamps, ..Staged::default() };
        directory.record_staged(&staged)?;
        Ok(Pending { directory, switches: 0, change: staged.change, staged_at: at })
    }
}
