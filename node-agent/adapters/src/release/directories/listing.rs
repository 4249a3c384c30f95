//! Reads a release directory for [`lockkeeper_core::tree::carry`]. Only files that another release has too are hashed.

use crate::{
    files::tree::{ENTRIES_MAX, as_shipped, inside, is_written, release_entries, walker},
    release::{
        fail,
        tree::{Scan, Stamp},
    },
    trusted,
};
use lockkeeper_core::tree::{Content, Dated, Name, TreeEntry, name};
use lockkeeper_platform::{ffi::OsStrExt as _, fs::MetadataExt as _};
use std::{
    fs, io,
    path::Path,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

/// How much of an entry is wanted.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Depth {
    /// A file's content, or a directory's entries.
    Content,
    /// A file's dates, or a directory's entries.
    Dates,
    /// Only that it is there.
    Name,
}

pub(super) fn since_1970(time: io::Result<SystemTime>) -> Option<Duration> {
    time.ok()?.duration_since(UNIX_EPOCH).ok()
}

fn name_in(path: &Path) -> Name {
    Vec::from_iter(path.iter().map(|part| part.as_bytes())).join(&b'/')
}

/// Adds one entry, unless it has gone meanwhile. `known` saves reading files again.
fn add(all: &mut Dated, path: Name, file: &Path, depth: Depth, known: &mut Scan) -> io::Result<()> {
    let mut read = || {
        let found = file.symlink_metadata()?;
        let content = match found.file_type() {
            kind if kind.is_dir() => Content::Directory,
            kind if kind.is_symlink() => Content::Link(fs::read_link(file)?.as_os_str().as_bytes().to_vec()),
            kind if !kind.is_file() => return Ok(None),
            _ if depth == Depth::Content => known.content(&found, || trusted::open(file))?,
            _ => Stamp::of(&found).as_content(),
        };
        io::Result::Ok(Some((content, found)))
    };
    let (content, found) = match read() {
        Ok(Some(read)) => read,
        Err(error) if error.kind() != io::ErrorKind::NotFound => {
            return fail(format!("{}: {error}", file.display()));
        }
        _ => return Ok(()),
    };
    let (owner, group, mode) = (found.uid(), found.gid(), found.mode() & 0o7777);
    let modified = since_1970(found.modified()).unwrap_or_default();
    all.created.extend(since_1970(found.created()).map(|created| (path.clone(), created)));
    all.tree.insert(path, TreeEntry { content, owner, group, mode, attributes: [].into(), modified });
    Ok(())
}

/// A release that is not in use, as it was shipped.
pub(super) fn shipped(release: &Path, depth: Depth, known: &mut Scan) -> io::Result<Dated> {
    let mut all = Dated::default();
    let entries = as_shipped(release, release_entries(release));
    for (path, entry) in entries.map_err(|failure| io::Error::other(failure.message()))? {
        add(&mut all, name_in(&path), entry.path(), depth, known)?;
    }
    Ok(all)
}

/// A release as it is now, without what its server makes again by itself.
pub(super) fn live(release: &Path, depth: &dyn Fn(&[u8]) -> Depth, known: &mut Scan) -> io::Result<Dated> {
    let (mut all, mut walk) = (Dated::default(), walker(release).min_depth(1).into_iter());
    while let Some(entry) = walk.next() {
        let entry = match entry.map_err(io::Error::from) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
            entry => entry?,
        };
        let path = name_in(inside(release, &entry));
        let (depth, is_generated) = (depth(&path), name::is_byte_code(&path) || is_written(&entry));
        if entry.file_type().is_dir() && (is_generated || depth == Depth::Name) {
            walk.skip_current_dir();
        }
        if !is_generated {
            add(&mut all, path, entry.path(), depth, known)?;
        }
        if all.tree.len() > ENTRIES_MAX {
            return fail(format!(
                "{} has more than {ENTRIES_MAX} entries; name its data directories as release.data",
                release.display()
            ));
        }
    }
    Ok(all)
}
