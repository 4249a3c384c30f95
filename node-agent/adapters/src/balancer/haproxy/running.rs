//! The files that this host's HAProxy was started with.

use crate::{files::matching, spawn::census::Running};
use std::{collections::BTreeSet, path::PathBuf};

/// For each HAProxy among root's processes; without any, the usual files.
pub(in crate::balancer) fn files(of_root: &[&Running]) -> Vec<Vec<PathBuf>> {
    let mut named = BTreeSet::from_iter(of_root.iter().map(|process| process.paths_after("-f")));
    named.retain(|paths| !paths.is_empty());
    if named.is_empty() {
        let more = Some(PathBuf::from("/etc/haproxy/conf.d")).filter(|directory| directory.is_dir());
        named.insert([PathBuf::from("/etc/haproxy/haproxy.cfg")].into_iter().chain(more).collect());
    }
    let expand = |path: PathBuf| if path.is_dir() { matching(&path, "*.cfg") } else { vec![path] };
    named.into_iter().map(|paths| paths.into_iter().flat_map(expand).collect()).collect()
}
