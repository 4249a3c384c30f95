//! Files in the server's data directory. The server's account owns that, so no link in it is followed.

use super::file_name;
use crate::{Answer, Refusal, engines::mariadb::capable::place, shared::blocking};
use rustix::fs::{AtFlags, CWD, Mode, OFlags, openat, unlinkat};
use std::{
    fs::File,
    io::{self, Read as _},
    os::{
        fd::OwnedFd,
        unix::fs::{MetadataExt as _, fchown},
    },
    path::{Path, PathBuf},
    sync::Arc,
};

/// Bytes after which a copy can be cancelled.
const AT_ONCE: u64 = 32 << 20;

/// A pipe in a file's place must not block.
const NO_LINK: OFlags = OFlags::NOFOLLOW.union(OFlags::CLOEXEC).union(OFlags::NONBLOCK);

pub(super) struct Directory {
    handle: OwnedFd,
    path: PathBuf,
}

impl Directory {
    pub(super) fn open(data: &Path, database: &str) -> Answer<Self> {
        let path = data.join(file_name(database).unwrap_or_else(|| database.to_owned()));
        match openat(CWD, &path, NO_LINK | OFlags::DIRECTORY, Mode::empty()) {
            Ok(handle) => Ok(Self { handle, path }),
            Err(error) => Err(place("open", &path, &error.into())),
        }
    }

    /// Copies a file, with its owner. The server writes all of it to the disk when it imports it.
    pub(super) async fn copy(&self, name: &str, target: &Self) -> Answer<()> {
        let read = || {
            let file = File::from(openat(&self.handle, name, NO_LINK, Mode::empty())?);
            file.metadata().map(|about| (file, about))
        };
        let (source, about) = read().map_err(|error| self.failed("read", name, &error))?;
        let create = || {
            let new = NO_LINK | OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL;
            let file = File::from(openat(&target.handle, name, new, Mode::RUSR | Mode::WUSR)?);
            fchown(&file, Some(about.uid()), Some(about.gid()))?;
            file.set_permissions(about.permissions()).map(|()| file)
        };
        let files = Arc::new((source, create().map_err(|error| target.failed("create", name, &error))?));
        loop {
            let files = files.clone();
            let copied = blocking(move || Ok(io::copy(&mut (&files.0).take(AT_ONCE), &mut &files.1))).await?;
            if copied.map_err(|error| target.failed("write", name, &error))? < AT_ONCE {
                return Ok(());
            }
        }
    }

    /// Removes a file, if it is there.
    pub(super) fn remove(&self, name: &str) -> Answer<()> {
        match unlinkat(&self.handle, name, AtFlags::empty()) {
            Ok(()) | Err(rustix::io::Errno::NOENT) => Ok(()),
            Err(error) => Err(self.failed("remove", name, &error.into())),
        }
    }

    fn failed(&self, act: &str, name: &str, error: &io::Error) -> Refusal {
        place(act, &self.path.join(name), error)
    }
}
