//! Work on a share that takes root for nobody, as NFS does by default. There the application's files are open to its account alone.

use crate::exec::{blocking, launch::Identity};
use nix::{
    errno::Errno,
    unistd::{AccessFlags, Gid, Uid, access, setfsgid, setfsuid},
};
use rustix::thread::{CapabilitySet, CapabilitySets, set_capabilities};
use std::{io, path::Path};

/// Does blocking work on `path`: as the service's account if root is kept out there, and otherwise as the agent.
pub(crate) fn reach<T: Send>(path: &Path, work: impl FnOnce() -> T + Send) -> T {
    let Some(account) = is_closed_to_root(path).then(blocking::service_account).flatten() else {
        return work();
    };
    on_own_thread(|| {
        if let Err(error) = take_on(&account) {
            tracing::warn!(%error, "cannot take on the service's groups, so a share is used as root");
        }
        work()
    })
}

/// Does blocking work with an account's rights to files, or not at all.
pub(crate) fn as_account<T: Send>(
    account: &Identity,
    work: impl FnOnce() -> io::Result<T> + Send,
) -> io::Result<T> {
    on_own_thread(|| {
        take_on(account)?;
        // Root's other capabilities would still open the links in /proc to any process's files.
        let none = CapabilitySet::empty();
        set_capabilities(None, CapabilitySets { effective: none, permitted: none, inheritable: none })?;
        work()
    })
}

fn on_own_thread<T: Send>(work: impl FnOnce() -> T + Send) -> T {
    std::thread::scope(|scope| scope.spawn(work).join())
        .unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}

/// Asks about the path, or about the directory in which it would be made. No local disk refuses root.
fn is_closed_to_root(path: &Path) -> bool {
    let mut answers = path.ancestors().map(|path| access(path, AccessFlags::R_OK | AccessFlags::W_OK));
    lockkeeper_platform::process::is_root()
        && answers.find(|answer| *answer != Err(Errno::ENOENT)) == Some(Err(Errno::EACCES))
}

/// For this thread and those that it starts. They lose root's rights to files, so the account gains nothing by them.
fn take_on(account: &Identity) -> io::Result<()> {
    let groups = Vec::from_iter(account.groups.iter().copied().map(rustix::process::Gid::from_raw));
    rustix::thread::set_thread_groups(&groups)?;
    setfsgid(Gid::from_raw(account.gid));
    setfsuid(Uid::from_raw(account.uid));
    Ok(())
}
