//! Records what a tree holds.

use super::Root;
use crate::{files::tree::ENTRIES_MAX, release::fail};
use lockkeeper_core::tree::{self, Content, Merged, Name, Tree, TreeChange, TreeEntry, name};
use lockkeeper_platform::{ffi::OsStrExt as _, fs::MetadataExt as _, handle::Handle};
use serde::{Deserialize, Serialize};
use std::{
    collections::BTreeMap,
    fs::{self, File, Metadata},
    io,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

/// The kernel computes these from the file itself.
const COMPUTED: [&[u8]; 2] = [b"security.ima", b"security.evm"];

/// Seconds after a change in which another one may get the same time, on the coarsest file systems.
const SAME_TIME: i64 = 2;

/// Changes whenever its file does: no program can set the time of the last change.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(in crate::release) struct Stamp {
    pub inode: u64,
    length: u64,
    pub changed: (i64, i64),
}

impl Stamp {
    pub(in crate::release) fn of(found: &Metadata) -> Self {
        Self { inode: found.ino(), length: found.len(), changed: (found.ctime(), found.ctime_nsec()) }
    }

    /// One that a file keeps when it is renamed. It equals none that [`Self::of`] gives.
    pub(in crate::release) fn lasting(found: &Metadata) -> Self {
        let modified = found.modified().map(since_1970).unwrap_or_default();
        let changed = (modified.as_secs().cast_signed(), -1 - i64::from(modified.subsec_nanos()));
        Self { changed, ..Self::of(found) }
    }

    pub(in crate::release) fn is_lasting(self) -> bool {
        self.changed.1 < 0
    }

    /// Stands for the content of a file that is not worth reading.
    pub(in crate::release) fn as_content(self) -> Content {
        let numbers =
            [self.inode, self.length, self.changed.0.cast_unsigned(), self.changed.1.cast_unsigned()];
        Content::File(blake3::hash(numbers.map(u64::to_le_bytes).as_flattened()).into())
    }
}

/// Files whose content is known for as long as they keep their stamp. It only saves reading them again.
pub(in crate::release) type Stamps = BTreeMap<Stamp, Content>;

/// A tree as it is being read.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(in crate::release) struct Scan {
    pub tree: Tree,
    pub stamps: Stamps,
}

fn since_1970(time: SystemTime) -> Duration {
    time.duration_since(UNIX_EPOCH).unwrap_or_default()
}

pub(super) fn attributes(handle: &Handle) -> io::Result<BTreeMap<Vec<u8>, Vec<u8>>> {
    let mut attributes = handle.attributes()?;
    attributes.retain(|name, _| !COMPUTED.contains(&name.as_slice()));
    Ok(attributes)
}

/// `hash` gives the content of a regular file.
pub(super) fn entry(
    handle: &Handle,
    hash: impl FnOnce(&Metadata) -> io::Result<Content>,
) -> io::Result<TreeEntry> {
    let found = handle.metadata()?;
    let (content, modified) = match found.file_type() {
        kind if kind.is_file() => (hash(&found)?, since_1970(found.modified()?)),
        kind if kind.is_dir() => (Content::Directory, Duration::ZERO),
        kind if kind.is_symlink() => (Content::Link(handle.link_target()?), Duration::ZERO),
        _ => (Content::Special, Duration::ZERO),
    };
    let (owner, group, mode) = (found.uid(), found.gid(), found.mode() & 0o7777);
    Ok(TreeEntry { content, owner, group, mode, attributes: attributes(handle)?, modified })
}

fn hash(file: &File) -> io::Result<Content> {
    Ok(Content::File(blake3::Hasher::new().update_reader(file)?.finalize().into()))
}

impl Scan {
    pub(in crate::release) fn knowing(stamps: Stamps) -> Self {
        Self { tree: Tree::new(), stamps }
    }

    /// Keeps what was read of a file, if it still is as it was `before` and its next change will show in its stamp.
    pub(in crate::release) fn remember(&mut self, before: &Metadata, after: &Metadata, content: &Content) {
        let (stamp, now) =
            (Stamp::of(before), i64::try_from(crate::clock::wall_ms() / 1000).unwrap_or_default());
        if before.is_file() && before.ctime() < now - SAME_TIME && Stamp::of(after) == stamp {
            self.stamps.insert(stamp, content.clone());
        }
    }

    /// The content of a regular file. It is opened and read only if its stamp is not known.
    pub(in crate::release) fn content(
        &mut self,
        found: &Metadata,
        open: impl FnOnce() -> io::Result<File>,
    ) -> io::Result<Content> {
        if let Some(known) =
            self.stamps.get(&Stamp::of(found)).or_else(|| self.stamps.get(&Stamp::lasting(found)))
        {
            return Ok(known.clone());
        }
        let file = open()?;
        let content = hash(&file)?;
        self.remember(found, &file.metadata()?, &content);
        Ok(content)
    }

    pub(in crate::release) fn add(&mut self, path: &[u8], handle: &Handle) -> io::Result<()> {
        let entry = entry(handle, |found| self.content(found, || File::open(handle.path())))?;
        self.tree.insert(path.to_vec(), entry);
        Ok(())
    }

    /// The same without reading a file. It is known by its inode, length and date, also under another name.
    pub(in crate::release) fn add_unread(&mut self, path: &[u8], handle: &Handle) -> io::Result<()> {
        let entry = entry(handle, |found| {
            let stamp = Stamp::lasting(found);
            Ok(self.stamps.entry(stamp).or_insert_with(|| stamp.as_content()).clone())
        })?;
        self.tree.insert(path.to_vec(), entry);
        Ok(())
    }

    /// Records one path, if it exists.
    pub(in crate::release) fn add_path(&mut self, root: &Root, path: &[u8]) -> io::Result<()> {
        root.open(path)?.map_or(Ok(()), |handle| self.add(path, &handle)).map_err(root.about(path))
    }

    /// Records a path and all below it, but for what is `skipped`.
    pub(in crate::release) fn add_tree(
        &mut self,
        root: &Root,
        top: &[u8],
        skipped: &dyn Fn(&[u8]) -> bool,
    ) -> io::Result<()> {
        root.walk(top, &mut |path, handle| Ok(!skipped(path) && self.add(path, handle).map(|()| true)?))
    }
}

/// Is given each entry of a tree, and answers whether to look into it.
type Visit<'a> = dyn FnMut(&[u8], &Handle) -> io::Result<bool> + 'a;

impl Root {
    pub(in crate::release) fn entry(&self, path: &[u8]) -> io::Result<Option<TreeEntry>> {
        self.open(path)?
            .map(|found| entry(&found, |_| hash(&File::open(found.path())?)))
            .transpose()
            .map_err(self.about(path))
    }

    /// Visits a path and all below it, each directory first. What disappears meanwhile is left out.
    pub(in crate::release) fn walk(&self, top: &[u8], visit: &mut Visit<'_>) -> io::Result<()> {
        let (mut waiting, mut seen) = (vec![top.to_vec()], 0);
        while let Some(path) = waiting.pop() {
            let Some(handle) = self.open(&path)? else { continue };
            seen += 1;
            if seen > ENTRIES_MAX {
                return fail(format!(
                    "{} has more than {ENTRIES_MAX} entries; name its data directories as release.data",
                    self.show(top)
                ));
            }
            if visit(&path, &handle).map_err(self.about(&path))? && handle.metadata()?.is_dir() {
                for child in fs::read_dir(handle.path()).map_err(self.about(&path))? {
                    waiting.push(name::join(&path, child?.file_name().as_bytes()));
                }
            }
        }
        Ok(())
    }

    /// What a change would do to this tree. Reads only the paths that it concerns.
    pub(in crate::release) fn merged(
        &self,
        change: &TreeChange,
        data: &[Name],
        known: Stamps,
    ) -> io::Result<Merged> {
        let (mut live, is_data) = (Scan::knowing(known), |path: &[u8]| name::is_within(path, data));
        for (path, edit) in change.iter().filter(|(path, _)| !is_data(path)) {
            if name::is_byte_code(path) && live.tree.contains_key(path) {
                continue;
            }
            if tree::removes_all_below(change, path) {
                live.add_tree(self, path, &is_data)?;
            } else if edit.new.is_some() {
                live.add_path(self, path)?;
            } else {
                // One entry of the site's is enough for the directory to stay.
                let mut stays = false;
                self.walk(path, &mut |below, handle| {
                    if below == path || name::is_byte_code(below) {
                        return live.add(below, handle).map(|()| true);
                    }
                    if !stays && !change.contains_key(below) {
                        stays = true;
                        live.add(below, handle)?;
                    }
                    Ok(false)
                })?;
            }
        }
        Ok(tree::merge(change, &live.tree, data))
    }
}
