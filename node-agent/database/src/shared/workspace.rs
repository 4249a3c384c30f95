//! Files that an engine's programs need for a while: passwords, lists, small dumps. A step, a trial and any number of checks work
//! at the same time, so each has a directory of its own.

use crate::{Answer, DatabaseCode, shared::durable};
use lockkeeper_platform::fs::OpenOptionsExt as _;
use std::{
    fs::{File, OpenOptions, TryLockError},
    io::{self, Write as _},
    path::{Path, PathBuf},
};

/// An empty directory that nobody else uses, below an agent's data; removed with all in it when this is dropped.
///
/// Directories are numbered, and each has a lock beside it. That ends with its process, so what a crash left is told from what is in
/// use, and goes when the next one is made.
#[derive(Debug)]
pub(crate) struct Workspace {
    path: PathBuf,
    _lock: File,
}

impl Workspace {
    pub(crate) fn below(data: &Path) -> Answer<Self> {
        let all = data.join("run/work");
        Self::make(&all).map_err(|error| {
            DatabaseCode::BackupPlace.refuse(format!("cannot store files in {}: {error}", all.display()))
        })
    }

    /// One with a file that holds a password, and where that is.
    pub(crate) fn with_password(data: &Path, content: &str) -> Answer<(Self, PathBuf)> {
        let made = Self::below(data)
            .and_then(|ours| ours.write("password", content.as_bytes()).map(|file| (ours, file)));
        made.map_err(|refusal| DatabaseCode::Secret.refuse(format!("no password file: {}", refusal.text)))
    }

    fn make(all: &Path) -> io::Result<Self> {
        durable::make_private_dir(all)?;
        let (mut ours, mut number) = (None, 0_u32);
        loop {
            let path = all.join(number.to_string());
            let lock = path.with_extension("lock");
            if let Some(ours) = ours.take_if(|_| !lock.exists()) {
                return Ok(ours);
            }
            let lock = OpenOptions::new().write(true).create(true).truncate(false).mode(0o600).open(lock)?;
            match lock.try_lock() {
                // Dropping it is what empties it.
                Ok(()) if ours.is_some() => drop(Self { path, _lock: lock }),
                Ok(()) => {
                    durable::remove_dir_if_there(&path)?;
                    durable::make_private_dir(&path)?;
                    ours = Some(Self { path, _lock: lock });
                }
                Err(TryLockError::WouldBlock) => {}
                Err(TryLockError::Error(error)) => return Err(error),
            }
            number += 1;
        }
    }

    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    /// Makes a file in it that only the agent's user reads; answers where it is.
    pub(crate) fn write(&self, name: &str, content: &[u8]) -> Answer<PathBuf> {
        let path = self.path.join(name);
        let file = OpenOptions::new().write(true).create(true).truncate(true).mode(0o600).open(&path);
        file.and_then(|mut file| file.write_all(content)).map_err(|error| {
            DatabaseCode::BackupPlace.refuse(format!("cannot write {}: {error}", path.display()))
        })?;
        Ok(path)
    }
}

impl Drop for Workspace {
    fn drop(&mut self) {
        if let Err(error) = durable::remove_dir_if_there(&self.path) {
            tracing::warn!(directory = %self.path.display(), %error, "files that may hold a password could not be removed");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_end_of_one_leaves_the_files_of_another() {
        let data = tempfile::tempdir().unwrap();
        let [first, second] = [(); 2].map(|()| Workspace::below(data.path()).unwrap());
        let (gone, kept) = (first.write("pgpass", b"1").unwrap(), second.write("pgpass", b"2").unwrap());
        drop(first);
        assert!(!gone.exists());
        drop(Workspace::below(data.path()).unwrap());
        assert_eq!(std::fs::read(kept).unwrap(), b"2");
    }

    #[test]
    fn what_a_crash_left_goes_with_the_next_use() {
        let data = tempfile::tempdir().unwrap();
        let left = ["0", "1"].map(|number| {
            let path = data.path().join("run/work").join(number);
            durable::make_private_dir(&path).unwrap();
            std::fs::write(path.with_extension("lock"), "").unwrap();
            std::fs::write(path.join("pgpass"), "secret").unwrap();
            path.join("pgpass")
        });
        let _next = Workspace::below(data.path()).unwrap();
        assert!(left.iter().all(|file| !file.exists()), "{left:?}");
    }
}
