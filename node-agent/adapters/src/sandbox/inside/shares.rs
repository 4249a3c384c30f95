//! File servers that do not take root for root, as NFS does by default. An overlay reads its lower layer as whoever mounted it.

use crate::exec::launch::Identity;
use caps::CapSet;
use lockkeeper_platform::fs::MetadataExt as _;
use nix::{
    mount::{MsFlags, mount},
    unistd::{AccessFlags, Gid, Uid, access, getgroups, setfsgid, setfsuid, setgroups},
};
use std::{io, path::Path};

/// Whether root may be an ordinary user in this directory. Asks the server, and writes nothing.
pub(super) fn may_squash_root(directory: &Path) -> bool {
    let is_private = |found: std::fs::Metadata| found.mode() & 0o002 == 0 && found.uid() != NOBODY;
    access(directory, AccessFlags::W_OK).is_err() || !directory.metadata().is_ok_and(is_private)
}

/// Whom servers usually take root for.
const NOBODY: u32 = 65_534;

/// Mounts an overlay that file servers take for `account`, and that has root's rights on this host's own disks. For a moment the
/// whole process has the account's groups.
pub(super) fn overlay_as(account: &Identity, options: &str, at: &str) -> io::Result<()> {
    let own = getgroups()?;
    setgroups(&account.groups.iter().copied().map(Gid::from_raw).collect::<Vec<_>>())?;
    let (gid, uid) = (setfsgid(Gid::from_raw(account.gid)), setfsuid(Uid::from_raw(account.uid)));
    let mounted = regain_capabilities()
        .and_then(|()| Ok(mount(Some("overlay"), at, Some("overlay"), MsFlags::empty(), Some(options))?));
    setfsuid(uid);
    setfsgid(gid);
    setgroups(&own)?;
    mounted
}

/// The kernel takes those for files away when the user changes.
fn regain_capabilities() -> io::Result<()> {
    let permitted = caps::read(None, CapSet::Permitted).map_err(io::Error::other)?;
    caps::set(None, CapSet::Effective, &permitted).map_err(io::Error::other)
}
