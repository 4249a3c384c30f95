//! Copies of single files with all their attributes.

use crate::{
    files::write::lead_to,
    release::{
        fail, record, remove,
        tree::{Root, Writer},
    },
};
use lockkeeper_core::tree::{Content, TreeEntry};
use std::{
    collections::BTreeMap,
    io,
    path::{Path, PathBuf},
    time::Duration,
};

/// The fingerprint of each path; none if no file is there.
pub(super) type Snapshot = BTreeMap<String, Option<String>>;

pub(super) fn observe<'a>(paths: impl IntoIterator<Item = &'a String>) -> io::Result<Snapshot> {
    paths.into_iter().map(|path| Ok((path.clone(), fingerprint(Path::new(path))?))).collect()
}

/// Covers content, owner, mode and extended attributes, which include ACLs. What lies behind a link that root must not follow is no
/// file of the package.
pub(super) fn fingerprint(path: &Path) -> io::Result<Option<String>> {
    use io::ErrorKind::{NotADirectory, NotFound, PermissionDenied};
    let entry = match Root::at(path) {
        Err(error) if matches!(error.kind(), NotFound | NotADirectory | PermissionDenied) => None,
        root => root?.entry(b"")?,
    };
    let Some(entry) = entry.filter(|entry| matches!(entry.content, Content::File(_) | Content::Link(_)))
    else {
        return Ok(None);
    };
    let bytes = postcard::to_vec(&TreeEntry { modified: Duration::ZERO, ..entry });
    Ok(Some(blake3::hash(&bytes.map_err(io::Error::other)?).to_hex().to_string()))
}

/// Missing directories are made private: configuration holds passwords, which its own directory may have protected.
fn copy(from: &Path, to: &Path) -> io::Result<()> {
    let Some(original) = Root::at(from)?.open(b"")? else {
        return fail(format!("{} is gone", from.display()));
    };
    Writer::at(to)?.replace(b"", &original)
}

/// Copies a file to the same path below `directory`, with a number if another is there already.
pub(super) fn set_aside(path: &str, directory: &Path) -> io::Result<PathBuf> {
    let (first, wanted) = (directory.join(path.trim_start_matches('/')), fingerprint(Path::new(path))?);
    let (mut place, mut number) = (first.clone(), 0);
    while place.symlink_metadata().is_ok() && fingerprint(&place)? != wanted {
        number += 1;
        place = format!("{}.{number}", first.display()).into();
    }
    copy(Path::new(path), &place)?;
    Ok(place)
}

/// The directory that holds the files of snapshots.
pub(super) struct Copies(pub PathBuf);

impl Copies {
    fn place(&self, path: &str, fingerprint: &str) -> PathBuf {
        self.0.join(blake3::hash(format!("{fingerprint}{path}").as_bytes()).to_hex().as_str())
    }

    pub(super) fn save(&self, snapshot: &Snapshot) -> io::Result<()> {
        record::make_directory(&self.0)?;
        for (path, fingerprint) in snapshot {
            if let Some(place) = fingerprint.as_ref().map(|found| self.place(path, found))
                && place.symlink_metadata().is_err()
            {
                copy(Path::new(path), &place)?;
            }
        }
        Ok(())
    }

    /// Makes the selected paths what they are in the snapshot.
    pub(super) fn restore(&self, snapshot: &Snapshot, selects: impl Fn(&String) -> bool) -> io::Result<()> {
        for (name, wanted) in snapshot.iter().filter(|(name, _)| selects(name)) {
            let path = Path::new(name);
            match wanted {
                _ if fingerprint(path)? == *wanted => {}
                Some(wanted) => {
                    path.parent().map_or(Ok(()), lead_to).or_else(|failure| fail(failure.message()))?;
                    copy(&self.place(name, wanted), path)?;
                }
                None => remove(path)?,
            }
        }
        Ok(())
    }
}
