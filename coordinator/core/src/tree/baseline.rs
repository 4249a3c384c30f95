//! Whose files an install command has deleted or replaced: the old release's, or the site's.

use super::{Name, Tree, TreeEntry, content, merge::UNPACKED, name};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// What is known of the installed release. A path that is in neither part is the site's.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Baseline {
    /// What install commands have written.
    pub shipped: Tree,
    /// Paths that may be a release's or the site's.
    pub undecided: BTreeSet<Name>,
}

/// What the install command has done to a copy of the installation.
#[derive(Debug, Clone, Copy)]
pub struct InstallEffect<'a> {
    pub before: &'a Tree,
    pub after: &'a Tree,
    /// The paths that it wrote, even with the content that they had.
    pub written: &'a BTreeSet<Name>,
}

/// What the command has deleted or replaced, and no release is known to have brought.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Unshipped {
    /// Deleted entries of the site, and its directories above them. They stay in use.
    pub kept: Tree,
    /// Files that go out of use although they may be the site's.
    pub doubtful: BTreeSet<Name>,
    /// Deleted files that the application makes again.
    pub generated: BTreeSet<Name>,
}

impl InstallEffect<'_> {
    fn rewritten(&self) -> impl Iterator<Item = &Name> {
        let was_file = |path: &&Name| self.before.get(*path).is_some_and(|entry| !entry.is_directory());
        self.written.iter().filter(was_file).filter(|path| !name::is_by_product(path))
    }
}

/// Whether the application makes this path of a tree again by itself, so that two versions of it must not mix.
pub fn is_generated(tree: &Tree, path: &[u8]) -> bool {
    let has = |directory: &[u8], below: &[u8]| tree.contains_key(&name::join(directory, below));
    let is_cache = |directory: &[u8]| {
        name::split(directory).is_some_and(|(above, last)| {
            (name::CACHES.contains(&last) && tree.get(directory).is_some_and(TreeEntry::is_directory))
                || (last == b"work" && has(above, b"webapps"))
                || has(directory, UNPACKED)
                || has(directory, b"CACHEDIR.TAG")
        })
    };
    name::is_byte_code(path) || path.ends_with(b".pyc") || name::upwards(path).any(is_cache)
}

/// The highest path, from this one upwards, that is not `known`.
fn topmost(path: &[u8], known: impl Fn(&[u8]) -> bool) -> &[u8] {
    name::upwards(path).take_while(|above| !known(above)).last().unwrap_or(path)
}

/// A path without the numbers and hashes in its last part: `lib/app-1.9.jar` and `lib/app-3f9a.jar` are the same.
pub(super) fn without_numbers(path: &[u8]) -> Name {
    let (directory, last) = name::split(path).unwrap_or_default();
    let mut words = last.split(|byte| b"-_.+@".contains(byte));
    let first: Name = words.next().into_iter().flatten().copied().filter(|c| !c.is_ascii_digit()).collect();
    let rest = words.filter(|word| !word.iter().any(u8::is_ascii_digit));
    name::join(directory, &[first.as_slice()].into_iter().chain(rest).collect::<Vec<_>>().join(&b'.'))
}

impl Baseline {
    /// From what the command wrote when it was run for the old version, which may be nothing. `first` is the installation when
    /// Lockkeeper first saw it; what came later is the site's.
    ///
    /// That run may have done only a part, such as unpacking without downloading libraries. It shows where the `new` run writes
    /// files that the installation had and the old run lacks.
    pub fn from_old_run(shipped: Tree, succeeded: bool, first: &Tree, new: InstallEffect<'_>) -> Self {
        let is_unexplained = |path: &&Name| first.contains_key(*path) && !shipped.contains_key(*path);
        let gaps: BTreeSet<&[u8]> = new
            .rewritten()
            .filter(is_unexplained)
            .map(|path| topmost(path, |above| shipped.contains_key(above)))
            .collect();
        let is_trusted = !shipped.is_empty() && (succeeded || gaps.is_empty());
        let undecided = first
            .keys()
            .filter(is_unexplained)
            .filter(|path| !is_trusted || name::upwards(path).any(|above| gaps.contains(above)));
        Self { undecided: undecided.cloned().collect(), shipped }
    }

    /// The baseline once the new release is in use.
    pub fn after(mut self, new: InstallEffect<'_>) -> Self {
        self.shipped.retain(|path, _| new.after.contains_key(path));
        let written = new.written.iter().flat_map(|path| name::upwards(path));
        self.shipped.extend(written.filter_map(|path| Some((path.to_vec(), new.after.get(path)?.clone()))));
        self.undecided.retain(|path| new.after.contains_key(path) && !self.shipped.contains_key(path));
        self
    }

    /// Sorts what the command has deleted or replaced. `is_targeted` tells the paths that it deletes by name, and so on purpose.
    pub fn unshipped(&self, new: InstallEffect<'_>, is_targeted: &dyn Fn(&[u8]) -> bool) -> Unshipped {
        let is_released = |path: &[u8]| self.shipped.contains_key(path) || new.after.contains_key(path);
        let written = || new.written.iter().filter_map(|path| new.after.get_key_value(path));
        let alike: BTreeSet<Name> =
            new.written.iter().flat_map(|path| name::upwards(path)).map(without_numbers).collect();
        let moved: BTreeSet<_> = written()
            .filter(|(path, entry)| !entry.is_directory() && !self.shipped.contains_key(*path))
            .map(|(_, entry)| (&entry.content, entry.modified))
            .collect();
        let filled: BTreeSet<&[u8]> = written()
            .filter(|(_, entry)| !entry.is_directory())
            .filter_map(|(path, _)| Some(name::split(path)?.0))
            .collect();
        let old_owners: BTreeSet<u32> =
            new.rewritten().filter_map(|path| Some(new.before.get(path)?.owner)).collect();
        let new_owners: BTreeSet<u32> = written().map(|(_, entry)| entry.owner).collect();
        // Such as an upload: no file of a release belongs to its account, or lies beside it.
        let is_foreign = |path: &[u8], entry: &TreeEntry| {
            !old_owners.is_empty()
                && !old_owners.contains(&entry.owner)
                && !new_owners.contains(&entry.owner)
                && name::split(path).is_some_and(|(directory, _)| !filled.contains(directory))
        };
        let is_other_version = |path: &[u8]| {
            let top = topmost(path, is_released);
            name::split(top).is_some_and(|(_, last)| last.iter().any(u8::is_ascii_digit))
                && alike.contains(&without_numbers(top))
        };
        let parents: BTreeSet<&[u8]> =
            new.before.keys().filter_map(|path| Some(name::split(path)?.0)).collect();

        let mut sorted = Unshipped::default();
        for (path, entry) in new.before {
            let now = new.after.get(path);
            // A directory follows what is in it. An installation that is a single file is the release.
            if self.shipped.contains_key(path)
                || content(now) == Some(&entry.content)
                || parents.contains(path.as_slice())
                || path.is_empty()
                || (now.is_none() && moved.contains(&(&entry.content, entry.modified)))
            {
                continue;
            }
            let is_named = !entry.is_directory() && !name::is_byte_code(path) && !name::is_log(path);
            if now.is_none() && is_generated(new.before, path) {
                sorted.generated.extend(is_named.then(|| path.clone()));
            } else if now.is_none()
                && (!self.undecided.contains(path) || is_foreign(path, entry) || name::is_log(path))
                && !is_other_version(path)
                && !is_targeted(path)
            {
                let own = name::upwards(path).take_while(|above| !is_released(above));
                sorted
                    .kept
                    .extend(own.filter_map(|path| Some((path.to_vec(), new.before.get(path)?.clone()))));
            } else if is_named {
                sorted.doubtful.insert(path.clone());
            }
        }
        sorted
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use crate::tree::Content;

    /// Files as `path=content`. Those with content in capitals belong to another account.
    pub(in crate::tree) fn tree(files: &str) -> Tree {
        let entry = |content, owner| TreeEntry {
            content,
            owner,
            group: 0,
            mode: 0o644,
            attributes: [].into(),
            modified: std::time::Duration::ZERO,
        };
        let mut tree = Tree::new();
        for (path, text) in files.split(' ').filter_map(|file| file.split_once('=')) {
            let above = name::upwards(path.as_bytes()).skip(1);
            tree.extend(above.map(|path| (path.to_vec(), entry(Content::Directory, 0))));
            let owner = u32::from(text.starts_with(char::is_uppercase));
            tree.insert(path.into(), entry(Content::Link(text.into()), owner));
        }
        tree
    }

    #[test]
    fn only_what_is_known_to_be_the_sites_stays() {
        // The old run, whether it succeeded, the installation, the new run; then the files that stay, and the doubtful ones.
        for (old, succeeded, before, after, kept, doubtful) in [
            ("v=1 lib/old=o", true, "v=1 lib/old=o lib/own=s up/a=t", "v=2 lib/new=n", "lib/own up/a", ""),
            ("v=1", false, "v=1 up/a=t", "v=2", "up/a", ""),
            ("", false, "v=1 lib/old=o up/a=t", "v=2", "", "lib/old up/a v"),
            ("", false, "v=1 lib/old=O up/a=T", "v=2 lib/new=n", "up/a", "lib/old v"),
            ("", false, "v=1 up/a.log=t lib/log/x.jar=o", "v=2", "up/a.log", "lib/log/x.jar v"),
            // The old run could not download the libraries.
            ("v=1", true, "v=1 deps/a=o deps/gone=p own=s", "v=2 deps/a=n", "own", "deps/a deps/gone"),
            ("v=1", false, "v=1 deps/a=o deps/gone=p own=s", "v=2 deps/a=o", "", "deps/gone own"),
            // Another version of what the new release brings.
            (
                "v=1 l/a=a",
                true,
                "v=1 l/pg-4.1.jar=s l/my-4.1.jar=t",
                "v=2 l/pg-4.7.jar=n",
                "l/my-4.1.jar",
                "l/pg-4.1.jar",
            ),
            ("v=1", true, "v=1 var/cache/a=g app/META-INF/war-tracker=h app/b=i", "v=2", "", ""),
            ("v=1", true, "v=1 conf=s obsolete=t", "v=2 etc/conf=s", "", "obsolete"),
        ] {
            let (before, after) = (tree(before), tree(after));
            let written = after.keys().cloned().collect();
            let new = InstallEffect { before: &before, after: &after, written: &written };
            let sorted = Baseline::from_old_run(tree(old), succeeded, &before, new)
                .unshipped(new, &|path| path == b"obsolete");
            let files = sorted.kept.into_iter().filter(|(_, entry)| !entry.is_directory());
            let found = [files.map(|(path, _)| path).collect(), Vec::from_iter(sorted.doubtful)];
            let found = found.map(|paths: Vec<Name>| String::from_utf8(paths.join(&b' ')).unwrap());
            assert_eq!(found, [kept, doubtful], "{old}, {succeeded}");
        }
    }
}
