//! Writing files that a balancer may read at any moment.

use crate::HostCode;
use lockkeeper_agent::host::Failure;
use lockkeeper_platform::fs::{self as platform, MetadataExt as _, OpenOptionsExt as _};
use std::{
    fs::{self, File, TryLockError},
    io::{self, Write as _},
    path::{Path, PathBuf},
    time::Duration,
};

pub(super) fn failed(path: &Path) -> impl Fn(io::Error) -> Failure {
    move |error| HostCode::Files.failure(format!("{}: {error}", path.display()))
}

/// Writes a new file beside `path`, with its owner and permissions.
pub(super) fn draft(path: &Path, text: &str) -> Result<PathBuf, Failure> {
    // No wildcard of an `include` matches a leading dot.
    let draft = path.with_file_name(format!(".lockkeeper.{}", uuid::Uuid::now_v7()));
    let write = || {
        let mut file = File::options().write(true).create_new(true).mode(0o600).open(&draft)?;
        file.write_all(text.as_bytes())?;
        let old = fs::metadata(path).ok();
        platform::set_mode(&draft, old.as_ref().map_or(0o644, |old| old.mode() & 0o777))?;
        if let Some(old) = old {
            platform::lchown(&draft, Some(old.uid()), Some(old.gid()))?;
            platform::copy_rights(path, &draft)?;
        }
        platform::sync_all(&file)
    };
    write().inspect_err(|_| drop(fs::remove_file(&draft))).map_err(failed(path))?;
    Ok(draft)
}

/// Replaces a file atomically. Links to it, its owner and its permissions stay.
pub(super) fn replace(path: &Path, text: &str) -> Result<(), Failure> {
    let path = &fs::canonicalize(path).unwrap_or_else(|_| path.to_owned());
    let draft = draft(path, text)?;
    platform::rename(&draft, path).inspect_err(|_| drop(fs::remove_file(&draft))).map_err(failed(path))?;
    path.parent().map_or(Ok(()), platform::sync_directory).map_err(failed(path))
}

pub(super) fn remove(path: &Path) -> Result<(), Failure> {
    match fs::remove_file(path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(failed(path)(error)),
        _ => Ok(()),
    }
}

/// Creates Lockkeeper's directory, and excludes other changes to this nginx while the result lives.
pub(super) async fn lock(directory: &Path) -> Result<File, Failure> {
    if !directory.exists() {
        fs::create_dir_all(directory)
            .and_then(|()| platform::set_mode(directory, 0o755))
            .map_err(failed(directory))?;
    }
    let path = directory.join(".lock");
    let file = File::options().append(true).create(true).mode(0o600).open(&path).map_err(failed(&path))?;
    loop {
        match file.try_lock() {
            Ok(()) => return Ok(file),
            Err(TryLockError::WouldBlock) => tokio::time::sleep(Duration::from_millis(20)).await,
            Err(TryLockError::Error(error)) => return Err(failed(&path)(error)),
        }
    }
}
