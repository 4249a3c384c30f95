//! Tells which directory a path leads to, so that hosts can be compared without writing anything.

use lockkeeper_core::observe::DirectoryFacts;
use std::collections::BTreeMap;

/// Of each path of which that can be told. Blocks, for long if a file server is away.
pub fn directories(paths: Vec<String>) -> BTreeMap<String, DirectoryFacts> {
    let facts = |path: &str| super::squashed::reach(path.as_ref(), || directory(path));
    paths.into_iter().filter_map(|path| facts(&path).map(|facts| (path, facts))).collect()
}

#[cfg(unix)]
fn directory(path: &str) -> Option<DirectoryFacts> {
    use lockkeeper_platform::fs::MetadataExt as _;
    use std::{fs, path::Path};
    let is_missing = |path: &&Path| matches!(path.try_exists(), Ok(false));
    let existing = Path::new(path).ancestors().find(|path| !is_missing(path))?.canonicalize().ok()?;
    // Reading it lets an automounter do its work.
    let metadata = fs::metadata(existing.join(".")).ok()?;
    let table = fs::read_to_string("/proc/self/mountinfo").ok()?;
    let above = crate::mountinfo::parse(&table).filter(|mount| existing.starts_with(&mount.mount_point));
    // systemd-nspawn and LXC mount an id of the container's own over the kernel's.
    let hides_kernel = crate::mountinfo::parse(&table).any(|mount| mount.mount_point.ends_with("boot_id"));
    Some(DirectoryFacts {
        path: existing.display().to_string(),
        file_system: above.max_by_key(|mount| mount.mount_point.as_os_str().len())?.fs_type,
        kernel: lockkeeper_agent::platform::boot_id(Path::new("/")).filter(|_| !hides_kernel),
        device: metadata.dev(),
        inode: metadata.ino(),
    })
}

#[cfg(windows)]
fn directory(_: &str) -> Option<DirectoryFacts> {
    None
}
