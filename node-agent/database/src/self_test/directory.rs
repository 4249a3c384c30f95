//! A run's private directory. The lock on a file beside it ends with the process, which tells a killed run's from one in use.

use super::{ScratchNames, left_behind};
use crate::{DatabaseCode, shared::durable};
use lockkeeper_agent::host::Failure;
use lockkeeper_platform::{
    fs::{DirBuilderExt as _, MetadataExt as _, OpenOptionsExt as _, keep_private},
    process,
};
use std::{
    fs::{self, DirBuilder, File, OpenOptions},
    io,
    path::{Path, PathBuf},
};

const LOCK: &str = "lock";

/// Removed when it is dropped; [`Directory::remove`] says whether that worked.
#[derive(Debug)]
pub struct Directory {
    path: PathBuf,
    _lock: File,
}

impl Directory {
    /// Creates the run's directory in `parent`, and removes those that this user's killed runs have left there.
    pub fn claim(parent: &Path, names: &ScratchNames) -> Result<Self, Failure> {
        sweep(parent);
        Self::create(parent.join(names.database())).map_err(|error| {
            let text = format!("cannot create a scratch directory in {}: {error}", parent.display());
            DatabaseCode::BackupPlace.refuse(text).into()
        })
    }

    fn create(path: PathBuf) -> io::Result<Self> {
        let file = path.with_extension(LOCK);
        let lock = loop {
            let lock = OpenOptions::new().write(true).create_new(true).mode(0o600).open(&file)?;
            lock.lock()?;
            // Another run may have swept it before it was locked.
            if file.exists() {
                break lock;
            }
        };
        let ours = Self { path, _lock: lock };
        DirBuilder::new().mode(0o700).create(&ours.path)?;
        keep_private(&ours.path)?;
        Ok(ours)
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Removes it with all in it, and those of runs that were killed meanwhile.
    pub fn remove(self) -> Result<(), Failure> {
        self.path.parent().into_iter().for_each(sweep);
        remove(&self.path).map_err(|error| left_behind(format!("{} remains: {error}", self.path.display())))
    }
}

impl Drop for Directory {
    fn drop(&mut self) {
        let _next_run_sweeps_it = remove(&self.path);
    }
}

fn is_ours(path: &Path) -> bool {
    fs::symlink_metadata(path).is_ok_and(|found| !found.is_symlink() && found.uid() == process::user())
}

fn remove(directory: &Path) -> io::Result<()> {
    if is_ours(directory) {
        durable::remove_dir_if_there(directory)?;
    }
    durable::remove_file_if_there(&directory.with_extension(LOCK))
}

fn sweep(parent: &Path) {
    for file in fs::read_dir(parent).into_iter().flatten().flatten().map(|entry| entry.path()) {
        let name = file.file_stem().and_then(|stem| stem.to_str()).unwrap_or_default();
        if ScratchNames::is_scratch(name)
            && file.extension().is_some_and(|extension| extension == LOCK)
            && is_ours(&file)
            && let Ok(lock) = OpenOptions::new().write(true).open(&file)
            && lock.try_lock().is_ok()
        {
            let _next_run_tries_again = remove(&file.with_extension(""));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_directory_of_a_killed_run_is_swept() {
        let parent = tempfile::tempdir().unwrap();
        let running = Directory::claim(parent.path(), &ScratchNames::random()).unwrap();
        let [killed, other] = [ScratchNames::random().database(), "uploads".to_owned()].map(|name| {
            let path = parent.path().join(name);
            fs::create_dir(&path).unwrap();
            fs::write(path.with_extension(LOCK), "").unwrap();
            path
        });
        Directory::claim(parent.path(), &ScratchNames::random()).unwrap().remove().unwrap();
        assert!(running.path().exists() && other.exists() && !killed.exists());
        drop(running);
        assert_eq!(fs::read_dir(parent.path()).unwrap().count(), 2);
    }
}
