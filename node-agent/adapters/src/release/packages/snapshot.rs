//! Copies of single files with all their attributes.

use super::publish;
use crate::{
    exec::blocking::run,
    release::{about, remove},
};
use lockkeeper_platform::fs::{DirBuilderExt as _, MetadataExt as _, PermissionsExt as _, sync_directory};
use std::{
    collections::BTreeMap,
    fs, io,
    path::{Path, PathBuf},
};

/// The fingerprint of each path; none if no file is there.
pub(super) type Snapshot = BTreeMap<String, Option<String>>;

pub(super) fn observe<'a>(paths: impl IntoIterator<Item = &'a String>) -> io::Result<Snapshot> {
    paths
        .into_iter()
        .map(|path| Ok((path.clone(), fingerprint(Path::new(path)).map_err(about(path))?)))
        .collect()
}

/// Covers content, owner, mode and extended attributes, which include ACLs.
fn fingerprint(path: &Path) -> io::Result<Option<String>> {
    let found = match path.symlink_metadata() {
        Err(error) if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory) => {
            return Ok(None);
        }
        found => found?,
    };
    let mut hasher = blake3::Hasher::new();
    hasher.update(&serde_json::to_vec(&(
        found.uid(),
        found.gid(),
        found.permissions().mode(),
        attributes(path)?,
    ))?);
    if found.is_symlink() {
        hasher.update(fs::read_link(path)?.as_os_str().as_encoded_bytes());
    } else if found.is_file() {
        hasher.update_reader(fs::File::open(path)?)?;
    } else {
        return Ok(None);
    }
    Ok(Some(hasher.finalize().to_hex().to_string()))
}

#[cfg(unix)]
fn attributes(path: &Path) -> io::Result<BTreeMap<String, Vec<u8>>> {
    /// The kernel's limit for the list of names, and for a value.
    const LIMIT: usize = 64 * 1024;
    let (mut names, mut value) = (vec![0_u8; LIMIT], vec![0_u8; LIMIT]);
    let length = match rustix::fs::llistxattr(path, &mut names[..]) {
        Err(rustix::io::Errno::NOTSUP) => 0,
        length => length?,
    };
    let read = |name: &[u8]| {
        let length = rustix::fs::lgetxattr(path, name, &mut value[..])?;
        Ok((String::from_utf8_lossy(name).into_owned(), value[..length].to_vec()))
    };
    names[..length].split(|byte| *byte == 0).filter(|name| !name.is_empty()).map(read).collect()
}

#[cfg(windows)]
fn attributes(_path: &Path) -> io::Result<BTreeMap<String, Vec<u8>>> {
    Ok(BTreeMap::new())
}

fn copy(from: &Path, to: &Path) -> io::Result<()> {
    let draft = format!("{}.lockkeeper-new", to.display());
    run(&[
        "cp",
        "--archive",
        "--remove-destination",
        "--no-target-directory",
        &from.to_string_lossy(),
        &draft,
    ])?;
    publish(Path::new(&draft), to)
}

/// Configuration holds passwords, which its own directory may have protected.
fn create_private(directory: &Path) -> io::Result<()> {
    let Some(parent) = directory.parent().filter(|_| !directory.is_dir()) else { return Ok(()) };
    create_private(parent)?;
    fs::DirBuilder::new().mode(0o700).create(directory)?;
    sync_directory(parent)
}

/// Copies a file to the same path below `directory`, with a number if another is there already.
pub(super) fn set_aside(path: &str, directory: &Path) -> io::Result<PathBuf> {
    let (first, wanted) = (directory.join(path.trim_start_matches('/')), fingerprint(Path::new(path))?);
    first.parent().map_or(Ok(()), create_private)?;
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
        create_private(&self.0)?;
        for (path, fingerprint) in snapshot {
            if let Some(place) = fingerprint.as_ref().map(|found| self.place(path, found))
                && !place.exists()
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
            remove(Path::new(&format!("{name}.lockkeeper-new")))?;
            match wanted {
                _ if fingerprint(path)? == *wanted => {}
                Some(wanted) => {
                    path.parent().map_or(Ok(()), fs::create_dir_all)?;
                    copy(&self.place(name, wanted), path)?;
                }
                None => fs::remove_file(path)?,
            }
        }
        Ok(())
    }
}
