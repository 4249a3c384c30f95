//! Recorded trees of files, the change between two of them, and how such a change is merged into a third.
//!
//! Hosts store these types in a binary form, so a new field needs a new format there.

mod baseline;
mod carry;
mod dates;
mod merge;
pub mod name;
mod release;

pub use baseline::{Baseline, InstallEffect, Unshipped, is_generated};
pub use carry::{Carried, carry};
pub use dates::Dated;
pub use merge::{Merged, merge, removes_all_below};
pub use release::release_change;

use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, time::Duration};

/// A path below a tree's root, with `/` between its parts. The root's is empty. A directory sorts before what it holds.
pub type Name = Vec<u8>;

/// What was found at each path.
pub type Tree = BTreeMap<Name, TreeEntry>;

/// The paths that change, and the directories above them.
pub type TreeChange = BTreeMap<Name, Edit>;

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Content {
    Directory,
    /// A file, by its BLAKE3 hash.
    File([u8; 32]),
    /// A symbolic link, by its target.
    Link(Vec<u8>),
    /// A socket, pipe or device.
    Special,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TreeEntry {
    pub content: Content,
    /// Its user's number.
    pub owner: u32,
    /// Its group's number.
    pub group: u32,
    pub mode: u32,
    /// Extended attributes, which include ACLs and capabilities.
    pub attributes: BTreeMap<Vec<u8>, Vec<u8>>,
    /// A file's modification time. Caches depend on it. It says whose a file is only where nothing else does: [`Dated`].
    pub modified: Duration,
}

impl TreeEntry {
    pub fn is_directory(&self) -> bool {
        self.content == Content::Directory
    }
}

/// One path before and after a change; none where it does not exist.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Edit {
    pub old: Option<TreeEntry>,
    pub new: Option<TreeEntry>,
}

pub fn content(entry: Option<&TreeEntry>) -> Option<&Content> {
    entry.map(|entry| &entry.content)
}

impl Edit {
    pub fn changes_content(&self) -> bool {
        content(self.old.as_ref()) != content(self.new.as_ref())
    }

    /// Whether the entry itself comes or goes. Otherwise at most its owner and permissions change.
    pub fn replaces(&self) -> bool {
        let [old, new] = [&self.old, &self.new].map(|entry| entry.as_ref().map(|entry| entry.modified));
        self.changes_content() || old != new
    }

    /// The file or link that it puts in.
    pub fn incoming(&self) -> Option<&TreeEntry> {
        self.new.as_ref().filter(|new| self.replaces() && !new.is_directory())
    }

    /// Whether the site's `live` entry is neither of its two different sides.
    pub fn conflicts_with(&self, live: Option<&TreeEntry>) -> bool {
        self.changes_content()
            && [&self.old, &self.new].iter().all(|side| content(side.as_ref()) != content(live))
    }
}

pub fn diff(old: &Tree, new: &Tree) -> TreeChange {
    let mut change = TreeChange::new();
    for path in old.keys().chain(new.keys()).filter(|path| old.get(*path) != new.get(*path)) {
        for path in name::upwards(path) {
            if change.contains_key(path) {
                break;
            }
            change.insert(path.to_vec(), Edit { old: old.get(path).cloned(), new: new.get(path).cloned() });
        }
    }
    change
}

pub fn inverse(change: TreeChange) -> TreeChange {
    change.into_iter().map(|(path, Edit { old, new })| (path, Edit { old: new, new: old })).collect()
}

/// Puts an entry at a path, or removes what is there.
pub fn set(tree: &mut Tree, path: &[u8], entry: Option<TreeEntry>) {
    match entry {
        Some(entry) => tree.insert(path.to_vec(), entry),
        None => tree.remove(path),
    };
}
