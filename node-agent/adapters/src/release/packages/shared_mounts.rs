//! Lets one member at a time install packages that have files on a shared mount, such as a `.htaccess` among the uploads.
//! dpkg uses the same temporary names on every host, so two at once remove each other's files.
//!
//! A host cannot tell which mounts others have too, so it locks all that hold such files, except `/`.

use super::note;
use crate::{release::tree::mount_points, trusted};
use lockkeeper_platform::fs::file_id;
use std::{
    collections::BTreeSet,
    fs::{File, TryLockError},
    io,
    path::{Path, PathBuf},
    time::{Duration, Instant},
};

/// At the top of the mount. It must be a file: NFS keeps the lock of a directory on the client.
const LOCK: &str = ".lockkeeper-switch.lock";

/// Half of a switch's usual time limit. Whoever holds the lock must not be able to prevent a rollback.
const WAIT: Duration = Duration::from_secs(15 * 60);
const POLL: Duration = Duration::from_millis(200);

/// Removes its file when it is dropped. The kernel releases the lock of a process that dies.
pub(super) struct MountLock {
    path: PathBuf,
    _file: File,
}

impl Drop for MountLock {
    fn drop(&mut self) {
        let _the_next_switch_reuses_it = trusted::remove(&self.path);
    }
}

/// Locks the mounts that hold these files. One that cannot be locked is named and left out.
pub(super) fn lock(files: &[String]) -> io::Result<Vec<MountLock>> {
    let points: BTreeSet<PathBuf> = mount_points()?.into_iter().collect();
    let directories: BTreeSet<&Path> = files.iter().filter_map(|file| Path::new(file).parent()).collect();
    let mount_of = |directory: &Path| {
        let real = directory.ancestors().find_map(|above| above.canonicalize().ok())?;
        real.ancestors().find(|above| above.parent().is_some() && points.contains(*above)).map(Path::to_owned)
    };
    // Sorted, so that members do not wait for each other in a circle.
    let mut mounts: BTreeSet<PathBuf> = directories.into_iter().filter_map(mount_of).collect();
    let mut seen = BTreeSet::new();
    mounts.retain(|mount| file_id(mount).is_ok_and(|id| seen.insert(id)));
    let deadline = Instant::now() + WAIT;
    let locked = mounts.iter().filter_map(|mount| {
        wait_for(&mount.join(LOCK), deadline)
            .inspect_err(|error| {
                note(&format!("{} was not locked against other members: {error}", mount.display()))
            })
            .ok()
    });
    Ok(locked.collect())
}

#[expect(clippy::disallowed_methods, reason = "a blocking lock has no time limit")]
fn wait_for(path: &Path, deadline: Instant) -> io::Result<MountLock> {
    use io::ErrorKind::{NotFound, StaleNetworkFileHandle, TimedOut};
    loop {
        match try_lock(path) {
            Ok(Some(file)) => return Ok(MountLock { path: path.to_owned(), _file: file }),
            Err(error) if !matches!(error.kind(), NotFound | StaleNetworkFileHandle) => return Err(error),
            _ if Instant::now() > deadline => return Err(TimedOut.into()),
            _ => std::thread::sleep(POLL),
        }
    }
}

/// None if another member holds it, or has just replaced the file.
fn try_lock(path: &Path) -> io::Result<Option<File>> {
    if let Err(error) = trusted::create(path)
        && error.kind() != io::ErrorKind::AlreadyExists
    {
        return Err(io::Error::other(error));
    }
    let found = trusted::itself(path)?;
    if !found.metadata()?.is_file() {
        return Err(io::Error::other(format!("{LOCK} is not a regular file")));
    }
    let file = File::options().write(true).open(&found)?;
    match file.try_lock() {
        Ok(()) => Ok((file_id(&found)? == file_id(path)?).then_some(file)),
        Err(TryLockError::WouldBlock) => Ok(None),
        Err(TryLockError::Error(error)) => Err(error),
    }
}
