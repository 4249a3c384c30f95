//! Creates, copies and moves single entries of a tree.

use super::{Place, Root, read};
use lockkeeper_core::tree::{Content, Name, TreeEntry, name};
use lockkeeper_platform::{
    fs::{self as platform, DirBuilderExt as _, MetadataExt as _, OpenOptionsExt as _},
    handle::{Handle, path_of},
};
use std::{
    collections::BTreeSet,
    fs::{self, File},
    io,
};

/// The name of a copy until it is whole.
const PARTIAL: &[u8] = b".lockkeeper-partial";

/// With more paths, flushing their whole file system is faster, although that includes what others have written.
const ONE_BY_ONE_MAX: usize = 200;

/// Changes a tree, and remembers what has to be flushed for that to survive a power failure.
pub(in crate::release) struct Writer {
    pub root: Root,
    unflushed: BTreeSet<Name>,
}

/// Gives a file the owner, mode and attributes of an entry. Returns whether it had others.
fn set_permissions_of(file: &Handle, entry: &TreeEntry) -> io::Result<bool> {
    let found = file.metadata()?;
    let other_owner = (found.uid(), found.gid()) != (entry.owner, entry.group);
    if other_owner {
        file.set_owner(entry.owner, entry.group)?;
    }
    let present = read::attributes(file)?;
    // SELinux lets no file be without a label.
    for name in
        present.keys().filter(|name| !entry.attributes.contains_key(*name) && *name != b"security.selinux")
    {
        file.set_attribute(name, None)?;
    }
    for (name, value) in entry.attributes.iter().filter(|(name, value)| present.get(*name) != Some(value)) {
        match file.set_attribute(name, Some(value)) {
            // A copy on another kind of file system. The record has the attribute, for when the file returns.
            Err(error) if error.kind() == io::ErrorKind::Unsupported => {}
            set => set?,
        }
    }
    let differed = other_owner || present != entry.attributes || found.mode() & 0o7777 != entry.mode;
    if differed && !found.is_symlink() {
        platform::set_mode(&file.path(), entry.mode)?;
    }
    Ok(differed)
}

/// Copies a file or link, or makes a directory like the original. Returns the copy, or none for a socket, pipe or device.
fn copy(original: &Handle, to: &Place) -> io::Result<Option<Handle>> {
    // The hash is not needed.
    let entry = read::entry(original, |_| Ok(Content::File([0; 32])))?;
    match &entry.content {
        Content::Special => return Ok(None),
        Content::Directory => fs::DirBuilder::new().mode(0o700).create(to.path())?,
        Content::Link(target) => platform::symlink(path_of(target), to.path())?,
        Content::File(_) => {
            let mut copy = File::options().write(true).create_new(true).mode(0o600).open(to.path())?;
            io::copy(&mut File::open(original.path())?, &mut copy)?;
            copy.set_modified(std::time::UNIX_EPOCH + entry.modified)?;
        }
    }
    let copy = to.open()?;
    set_permissions_of(&copy, &entry)?;
    Ok(Some(copy))
}

fn flush(handle: &Handle) -> io::Result<()> {
    match handle.metadata()?.file_type() {
        kind if kind.is_dir() => platform::sync_directory(&handle.path()),
        kind if kind.is_file() => platform::sync_file(&handle.path()),
        _ => Ok(()),
    }
}

impl Writer {
    /// Makes the directories above the root if they are missing.
    pub(in crate::release) fn at(root: &std::path::Path) -> io::Result<Self> {
        crate::release::record::make_directory(root.parent().unwrap_or(root))?;
        Ok(Self { root: Root::at(root)?, unflushed: BTreeSet::new() })
    }

    /// The place of an entry that is about to come or go. Missing directories above it are made private.
    pub(in crate::release) fn place(&mut self, path: &[u8]) -> io::Result<Place> {
        if let Some((directory, _)) = name::split(path)
            && self.unflushed.insert(directory.to_vec())
            && !self.root.has(directory)?
        {
            self.make_directory(directory)?;
        }
        self.root.place(path)
    }

    pub(in crate::release) fn make_directory(&mut self, path: &[u8]) -> io::Result<()> {
        let place = self.place(path)?;
        fs::DirBuilder::new().mode(0o700).create(place.path()).map_err(self.root.about(path))
    }

    /// Does nothing if another kind of entry is there.
    pub(in crate::release) fn give_permissions(&mut self, path: &[u8], entry: &TreeEntry) -> io::Result<()> {
        let Some(file) = self.root.open(path)? else { return Ok(()) };
        let found = file.metadata()?;
        let same_kind = (found.is_dir(), found.is_file())
            == (entry.is_directory(), matches!(entry.content, Content::File(_)));
        if same_kind && set_permissions_of(&file, entry).map_err(self.root.about(path))? {
            self.unflushed.insert(path.to_vec());
        }
        Ok(())
    }

    /// Copies one entry to a free path.
    pub(in crate::release) fn copy(&mut self, path: &[u8], original: &Handle) -> io::Result<()> {
        copy(original, &self.place(path)?)?;
        self.unflushed.insert(path.to_vec());
        Ok(())
    }

    /// Copies a file or link so that it appears whole and durably, in the place of any that is there.
    pub(in crate::release) fn replace(&mut self, path: &[u8], original: &Handle) -> io::Result<()> {
        let (place, partial) = (self.place(path)?, Place { name: PARTIAL.to_vec(), ..self.place(path)? });
        crate::release::remove(&partial.path())?;
        let Some(copy) = copy(original, &partial).map_err(self.root.about(path))? else { return Ok(()) };
        flush(&copy)?;
        platform::rename(partial.path(), place.path()).map_err(self.root.about(path))?;
        self.flush()
    }

    /// Writes a file or link so that it appears whole, in the place of any that is there. It keeps the attributes of that one.
    pub(in crate::release) fn write(
        &mut self,
        path: &[u8],
        entry: &TreeEntry,
        bytes: &[u8],
    ) -> io::Result<()> {
        let (place, partial) = (self.place(path)?, Place { name: PARTIAL.to_vec(), ..self.place(path)? });
        crate::release::remove(&partial.path())?;
        if let Content::Link(target) = &entry.content {
            platform::symlink(path_of(target), partial.path())?;
        } else {
            let mut file = File::options().write(true).create_new(true).mode(0o600).open(partial.path())?;
            io::Write::write_all(&mut file, bytes)?;
        }
        let (new, old) = (partial.open()?, self.root.open(path)?);
        let like = old.filter(|old| {
            old.metadata().is_ok_and(|found| found.is_file()) && matches!(entry.content, Content::File(_))
        });
        let mut attributes = read::attributes(like.as_ref().unwrap_or(&new))?;
        attributes.remove(b"security.capability".as_slice());
        set_permissions_of(&new, &TreeEntry { attributes, ..entry.clone() })?;
        flush(&new)?;
        platform::rename(partial.path(), place.path()).map_err(self.root.about(path))
    }

    /// Gives an entry another path in the same tree.
    pub(in crate::release) fn rename(&mut self, from: &[u8], to: &[u8]) -> io::Result<()> {
        platform::rename(self.place(from)?.path(), self.place(to)?.path()).map_err(self.root.about(from))
    }

    /// Moves an entry here from the same path of another tree. Only between file systems is it copied.
    pub(in crate::release) fn take(&mut self, path: &[u8], from: &mut Self) -> io::Result<()> {
        let (source, place) = (from.place(path)?, self.place(path)?);
        match platform::rename(source.path(), place.path()) {
            Err(error)
                if error.kind() == io::ErrorKind::CrossesDevices && !from.root.is_directory(path)? =>
            {
                self.replace(path, &source.open()?)?;
                fs::remove_file(source.path())
            }
            moved => moved,
        }
        .map_err(|error| {
            io::Error::other(format!("moving {} to {}: {error}", from.root.show(path), self.root.show(path)))
        })
    }

    /// Removes an entry with all below it, if it exists.
    pub(in crate::release) fn remove(&mut self, path: &[u8]) -> io::Result<()> {
        if self.root.has(path)? {
            let place = self.place(path)?;
            crate::release::remove(&place.path()).map_err(self.root.about(path))?;
        }
        Ok(())
    }

    /// Removes a directory unless something is in it.
    pub(in crate::release) fn remove_if_empty(&mut self, path: &[u8]) -> io::Result<()> {
        let place = self.place(path)?;
        match fs::remove_dir(place.path()) {
            Err(error) if error.kind() == io::ErrorKind::DirectoryNotEmpty => Ok(()),
            removed => removed.map_err(self.root.about(path)),
        }
    }

    /// Has the next flush cover a path that an earlier process may have changed.
    pub(super) fn flush_too(&mut self, path: &[u8]) {
        self.unflushed.insert(path.to_vec());
    }

    /// Makes all changes so far durable.
    pub(in crate::release) fn flush(&mut self) -> io::Result<()> {
        let (paths, mut file_systems) = (std::mem::take(&mut self.unflushed), BTreeSet::new());
        for path in &paths {
            let Some(handle) = self.root.open(path)? else { continue };
            let found = handle.metadata()?;
            if file_systems.contains(&found.dev()) {
                continue;
            }
            if paths.len() > ONE_BY_ONE_MAX && found.is_dir() {
                crate::spawn::blocking::run(&["sync", "--file-system", &self.root.show(path)])?;
                file_systems.insert(found.dev());
            } else {
                flush(&handle).map_err(self.root.about(path))?;
            }
        }
        flush(&self.root.parent)
    }
}
