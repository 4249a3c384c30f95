//! Files that survive a power loss: written beside, synced, renamed, and the directory synced.

use lockkeeper_platform::fs::{self as files, DirBuilderExt as _, OpenOptionsExt as _};
use std::{
    fs::{self, DirBuilder, OpenOptions},
    io::{self, Write},
    path::Path,
};

/// Makes a directory and its parents, readable by the owner alone.
pub fn make_private_dir(path: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(path)
}

/// Puts `bytes` at `path`, whole or not at all, mode 0600.
pub fn write_private(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let mut name = path.file_name().unwrap_or_default().to_owned();
    name.push(".tmp");
    let beside = path.with_file_name(name);
    // A file left by a crash may have other rights; it is made anew.
    remove_file_if_there(&beside)?;
    let mut file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(&beside)?;
    file.write_all(bytes)?;
    files::sync_all(&file)?;
    files::rename(&beside, path)?;
    sync_parent(path)
}

/// Renames within one file system and makes it last.
pub fn rename(from: &Path, to: &Path) -> io::Result<()> {
    files::rename(from, to)?;
    sync_parent(to)
}

/// Makes the names in the directory of `path` last.
pub fn sync_parent(path: &Path) -> io::Result<()> {
    match path.parent() {
        Some(parent) if !parent.as_os_str().is_empty() => files::sync_directory(parent),
        Some(_) | None => Ok(()),
    }
}

/// Makes a file's content last.
pub fn sync_file(path: &Path) -> io::Result<()> {
    files::sync_file(path)
}

/// Makes a file last, or a directory with all in it.
pub fn sync_tree(path: &Path) -> io::Result<()> {
    if !path.is_dir() {
        return sync_file(path);
    }
    fs::read_dir(path)?.try_for_each(|entry| sync_tree(&entry?.path()))?;
    files::sync_directory(path)
}

pub fn remove_file_if_there(path: &Path) -> io::Result<()> {
    match fs::remove_file(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        other => other,
    }
}

/// Removes whatever is at this place; a link is not followed.
pub fn remove_if_there(path: &Path) -> io::Result<()> {
    match fs::symlink_metadata(path) {
        Ok(meta) if meta.is_dir() => remove_dir_if_there(path),
        Ok(meta) if meta.is_symlink() => lockkeeper_platform::fs::remove_link(path),
        Ok(_) | Err(_) => remove_file_if_there(path),
    }
}

/// Removes a directory with all in it; that it is not there is as good.
pub fn remove_dir_if_there(path: &Path) -> io::Result<()> {
    match fs::remove_dir_all(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        other => other,
    }
}
