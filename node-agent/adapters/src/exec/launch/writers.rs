//! Who besides root can change what a path leads to. The kernel is asked, so groups and ACLs count.

use super::{
    Identity,
    account::{gid_of, identity, setpriv},
};
use crate::{spawn::blocking, trusted};
use std::{
    fs::Metadata,
    os::unix::fs::MetadataExt as _,
    path::{Path, PathBuf},
};

const NOBODY: u32 = 65534;

/// Their members can become root anyway.
const ADMINISTRATORS: [&str; 2] = ["sudo", "wheel"];

/// Root's group, and Debian's `staff`, which administers `/usr/local`.
const ROOT_GROUPS: [u32; 2] = [0, 50];

/// Tags of an ACL's entries, from `linux/posix_acl.h`.
const ACL_USER: u16 = 0x02;
const ACL_GROUP: u16 = 0x08;

/// An account, and the file or directory that it can change.
pub(super) struct Writer {
    pub account: Identity,
    pub path: PathBuf,
}

pub(super) fn is_administrator(account: &Identity) -> bool {
    ADMINISTRATORS.iter().filter_map(|name| gid_of(name).ok()).any(|gid| account.groups.contains(&gid))
}

/// `right` is an option of `test`. Only a clear no counts as no.
pub(super) fn has_access(account: &Identity, right: &str, path: &Path) -> bool {
    let prefix = setpriv(account);
    let argv: Vec<&str> = prefix.iter().map(String::as_str).chain(["test", right]).collect();
    let ended = blocking::clean(&argv).and_then(|mut test| test.arg(path).output());
    !ended.is_ok_and(|ended| ended.status.code() == Some(1) && ended.stderr.is_empty())
}

/// An owner can give itself any right. The mode's group bits limit what an ACL grants.
fn can_change(account: &Identity, path: &Path, found: &Metadata) -> bool {
    found.uid() == account.uid || (trusted::is_shared(found) && has_access(account, "-w", path))
}

/// Where this account can change the path, or put something there.
pub(super) fn change_by(account: &Identity, path: &Path) -> Option<Writer> {
    let (path, _) =
        trusted::exposed_parts(path).into_iter().find(|(part, found)| can_change(account, part, found))?;
    Some(Writer { account: account.clone(), path })
}

/// The tag and the number of each entry.
fn acl(path: &Path) -> Vec<(u16, u32)> {
    let mut value = vec![0; 64 << 10];
    let length = rustix::fs::getxattr(path, "system.posix_acl_access", &mut value[..]).unwrap_or(0);
    let (entries, _) = value.get(4..length).unwrap_or_default().as_chunks::<8>();
    entries
        .iter()
        .map(|&[low, high, _, _, id @ ..]| (u16::from_le_bytes([low, high]), u32::from_le_bytes(id)))
        .collect()
}

/// Everybody to whom a file's owner, mode or ACL may give rights. `nobody` stands for the members of a group, and for all others.
fn candidates(path: &Path, found: &Metadata) -> Vec<Identity> {
    let user = |uid: u32| identity(&uid.to_string(), "", &[]).ok().filter(|_| uid != 0);
    let member =
        |gid| (!ROOT_GROUPS.contains(&gid)).then(|| Identity { uid: NOBODY, gid, groups: vec![gid] });
    let listed = acl(path).into_iter().map(|(tag, id)| match tag {
        ACL_USER => user(id),
        ACL_GROUP => member(id),
        _ => None,
    });
    [user(found.uid())]
        .into_iter()
        .chain(listed)
        .chain([member(found.gid()), member(NOBODY)])
        .flatten()
        .collect()
}

/// All that can change the path, from its top down.
pub(super) fn of(path: &Path) -> Vec<Writer> {
    let mut all = Vec::new();
    for (path, found) in trusted::exposed_parts(path) {
        let able = candidates(&path, &found).into_iter().filter(|account| can_change(account, &path, &found));
        all.extend(able.map(|account| Writer { account, path: path.clone() }));
    }
    all
}
