//! What npm says of a project: after each install it lists the packages in `node_modules/.package-lock.json`.
//!
//! That file has no hashes of single files. But npm dates each file as it unpacks it, so a later date is an edit.

use super::python::open;
use crate::release::tree::Root;
use lockkeeper_core::tree::{Baseline, InstallEffect, Name, Tree, TreeEntry, name};
use serde::{Deserialize, de::IgnoredAny};
use std::{collections::BTreeMap, io::BufReader, time::Duration};

const LOCK: &[u8] = b"node_modules/.package-lock.json";
const LOCK_MAX: u64 = 64 << 20;

/// For one package to be unpacked and built. A later install renews the lock file, and would otherwise hide an earlier edit.
const INSTALLED_WITHIN: Duration = Duration::from_secs(600);

#[derive(Deserialize)]
struct Lock {
    /// By their directories.
    packages: BTreeMap<String, IgnoredAny>,
}

pub(super) fn has_packages(tree: &Tree) -> bool {
    tree.contains_key(LOCK)
}

/// The entries that npm has written, and that nobody has changed since.
fn unedited<'t>(tree: &'t Tree, lock: &Lock) -> impl Iterator<Item = (&'t Name, &'t TreeEntry)> {
    let ended = tree.get(LOCK).map(|entry| entry.modified).unwrap_or_default();
    let until = |directory: &[u8]| {
        Some(ended.min(tree.get(&name::join(directory, b"package.json"))?.modified + INSTALLED_WITHIN))
    };
    let packages = lock
        .packages
        .keys()
        .map(String::as_bytes)
        .filter(|directory| directory.starts_with(b"node_modules/"));
    let packages: BTreeMap<Name, Duration> =
        packages.filter_map(|directory| Some((directory.to_vec(), until(directory)?))).collect();
    tree.iter().filter(move |(path, entry)| {
        let is_link =
            name::split(path).is_some_and(|(directory, _)| directory.ends_with(b"node_modules/.bin"));
        let until = name::upwards(path).find_map(|above| packages.get(above));
        // npm changes the project's own two files from what the site has in them.
        [LOCK, b"package.json", b"package-lock.json"].contains(&path.as_slice())
            || (is_link && path.starts_with(b"node_modules/") && entry.modified <= ended)
            || until.is_some_and(|until| entry.is_directory() || entry.modified <= *until)
    })
}

/// Adds what the lock file in `live` knows of the files that the command has changed.
pub(super) fn complete(baseline: &mut Baseline, new: InstallEffect<'_>, live: &Root) {
    let lock = open(live, LOCK, LOCK_MAX).and_then(|file| serde_json::from_reader(BufReader::new(file)).ok());
    let Some(lock) = lock.filter(|_| new.written.contains(LOCK)) else { return };
    for (path, entry) in
        unedited(new.before, &lock).filter(|(path, entry)| new.after.get(*path) != Some(entry))
    {
        baseline.undecided.remove(path);
        baseline.shipped.insert(path.clone(), entry.clone());
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use lockkeeper_core::tree::Content;

    #[test]
    fn a_file_is_npms_if_its_package_is_listed_and_it_is_no_later_than_that() {
        let files = [
            ("node_modules/.package-lock.json", 9000, true),
            ("package.json", 9999, true),
            ("settings.js", 1, false),
            ("node_modules/.bin/a", 8000, true),
            ("node_modules/a/package.json", 100, true),
            ("node_modules/a/built.node", 300, true),
            ("node_modules/a/edited-before-the-last-install.js", 5000, false),
            ("node_modules/a/node_modules/@s/b/package.json", 8990, true),
            ("node_modules/a/node_modules/@s/b/edited.js", 9001, false),
            ("node_modules/copied-by-hand/package.json", 100, false),
        ];
        let entry = |seconds| TreeEntry {
            content: Content::Link(Vec::new()),
            owner: 0,
            group: 0,
            mode: 0o644,
            attributes: [].into(),
            modified: Duration::from_secs(seconds),
        };
        let tree: Tree =
            files.iter().map(|(path, seconds, _)| (path.as_bytes().to_vec(), entry(*seconds))).collect();
        let lock = r#"{"packages": {"": {}, "node_modules/a": {}, "node_modules/a/node_modules/@s/b": {}}}"#;
        let lock = serde_json::from_slice(lock.as_bytes()).unwrap();
        let found = Vec::from_iter(unedited(&tree, &lock).map(|(path, _)| path.as_slice()));
        for (path, _, is_npms) in files {
            assert_eq!(found.contains(&path.as_bytes()), is_npms, "{path}");
        }
    }
}
