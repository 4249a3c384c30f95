//! What Python's packages say of themselves: each lists its files and their hashes in `NAME-VERSION.dist-info/RECORD`.

use crate::release::tree::Root;
use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use lockkeeper_core::tree::{Baseline, Content, InstallEffect, Name, Tree, TreeEntry, name};
use sha2::{Digest as _, Sha256};
use std::{
    collections::{BTreeMap, BTreeSet},
    fs, io,
};

const RECORD: &[u8] = b".dist-info/RECORD";

/// Bytes of a record; the largest packages have a few million.
const RECORD_MAX: u64 = 64 << 20;

pub(super) fn has_packages(tree: &Tree) -> bool {
    tree.keys().any(|path| path.ends_with(RECORD))
}

/// The directory in which a record's package is installed, and the package's name.
fn package(record: &[u8]) -> Option<(&[u8], Vec<u8>)> {
    let (directory, versioned) = name::split(record.strip_suffix(RECORD)?)?;
    let name = versioned.split(|byte| *byte == b'-').next()?;
    Some((directory, name.iter().filter(|c| c.is_ascii_alphanumeric()).map(u8::to_ascii_lowercase).collect()))
}

pub(super) fn open(root: &Root, path: &[u8], limit: u64) -> Option<fs::File> {
    let file = root.open(path).ok()??;
    file.metadata().ok().filter(|found| found.is_file() && found.len() <= limit)?;
    fs::File::open(file.path()).ok()
}

/// As a record writes it.
fn hash(root: &Root, path: &[u8]) -> Option<String> {
    let mut hasher = digest_io::IoWrapper(Sha256::new());
    io::copy(&mut open(root, path, u64::MAX)?, &mut hasher).ok()?;
    Some(format!("sha256={}", URL_SAFE_NO_PAD.encode(hasher.0.finalize())))
}

/// The path and the hash in a line `PATH,HASH,SIZE`. None for a path outside the installation.
fn listed(directory: &[u8], line: &str) -> Option<(Name, String)> {
    let mut fields = line.rsplitn(3, ',').skip(1);
    let (hash, path) = (fields.next()?, fields.next()?);
    let quoted = path.strip_prefix('"').and_then(|path| path.strip_suffix('"'));
    let mut whole = directory.to_vec();
    for part in quoted.map_or_else(|| path.to_owned(), |path| path.replace("\"\"", "\"")).split('/') {
        whole = match part {
            "" => return None,
            "." => whole,
            ".." => name::split(&whole)?.0.to_vec(),
            part => name::join(&whole, part.as_bytes()),
        };
    }
    Some((whole, hash.to_owned()))
}

/// Whether a package in the directory `packages` has installed this file as a command.
fn is_script(path: &[u8], packages: &[u8]) -> bool {
    let directory = name::split(path).and_then(|(directory, _)| name::split(directory));
    !path.starts_with(packages) && directory.is_some_and(|(_, last)| last == b"bin")
}

/// A record has no permissions. They are taken to be the new file's, so that others count as the site's.
fn shipped_as(content: Content, before: Option<&TreeEntry>, after: Option<&TreeEntry>) -> Option<TreeEntry> {
    let (old, new) = (before.or(after)?, after.or(before)?);
    let becomes_or_ends_a_program = (old.mode ^ new.mode) & 0o100 != 0;
    let mode = if becomes_or_ends_a_program { old.mode } else { new.mode };
    Some(TreeEntry { content, mode, modified: old.modified, ..new.clone() })
}

/// Adds what the records in `live` know of the files that the command has changed in `copy`.
pub(super) fn complete(baseline: &mut Baseline, new: InstallEffect<'_>, live: &Root, copy: &Root) {
    // A package that goes without a successor may have been installed by the site.
    let successors: BTreeSet<_> = new.after.keys().filter_map(|path| package(path)).collect();
    let (mut hashes, mut all, mut directories) = (BTreeMap::new(), BTreeSet::new(), BTreeSet::new());
    let mut scripts = BTreeMap::new();
    for (record, package) in new.before.keys().filter_map(|path| Some((path, package(path)?))) {
        let Some(file) = open(live, record, RECORD_MAX) else { return };
        let text = io::read_to_string(file).unwrap_or_default();
        for (path, hash) in text.lines().filter_map(|line| listed(package.0, line)) {
            all.extend(name::upwards(&path).map(<[u8]>::to_vec));
            if is_script(&path, package.0) && hash.starts_with("sha256=") {
                scripts.insert(path.clone(), hash.clone());
            }
            if successors.contains(&package) && (hash.starts_with("sha256=") || path == *record) {
                hashes.insert(path, hash);
            }
        }
        directories.insert(package.0.to_vec());
    }
    // A script names its interpreter by its full path. Whoever moves a virtualenv rewrites that in each, but not in the records.
    scripts.retain(|path, recorded| hash(live, path).is_some_and(|found| found != *recorded));
    if scripts.len() > 1 {
        hashes.retain(|path, _| !scripts.contains_key(path));
    }
    for (path, recorded) in hashes {
        let (before, after) = (new.before.get(&path), new.after.get(&path));
        if before == after || baseline.shipped.contains_key(&path) {
            continue;
        }
        let is_recorded = |root| recorded.is_empty() || hash(root, &path).as_ref() == Some(&recorded);
        let same = before.filter(|_| is_recorded(live)).or_else(|| after.filter(|_| is_recorded(copy)));
        // Otherwise both have changed it.
        let content = same.map_or(Content::Special, |entry| entry.content.clone());
        baseline.undecided.remove(&path);
        baseline.shipped.extend(shipped_as(content, before, after).map(|entry| (path, entry)));
    }
    // Older installers list nothing.
    let is_egg = |path: &Name| path.ends_with(b".egg-info") || path.ends_with(b".egg");
    for egg in new.before.keys().filter(|path| is_egg(path)) {
        directories.remove(name::split(egg).unwrap_or_default().0);
    }
    let is_library =
        |directory: &[u8]| directory.ends_with(b"site-packages") && directories.contains(directory);
    baseline.undecided.retain(|path| all.contains(path) || !name::upwards(path).skip(1).any(is_library));
}
