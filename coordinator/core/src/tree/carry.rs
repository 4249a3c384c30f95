//! Which of the site's files follow from one release directory to another.

use super::{
    Baseline, Name, Tree, TreeEntry,
    baseline::{is_generated, without_numbers},
    content, diff, merge, name, set,
};
use std::collections::{BTreeMap, BTreeSet};

/// Directories that are usually built from a release's program files. What they hold must not serve another release.
const BUILT: [&str; 12] = [
    ".next",
    ".nuxt",
    ".venv",
    "_build",
    "build",
    "dist",
    "node_modules",
    "static",
    "staticfiles",
    "target",
    "vendor",
    "venv",
];

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Carried {
    /// Files and whole directories that take the place of whatever the new release has there.
    pub paths: BTreeSet<Name>,
    /// Files of the new release that the site has deleted from the old one.
    pub deleted: BTreeSet<Name>,
    /// Paths that both have changed. They get the release's content.
    pub conflicts: BTreeSet<Name>,
    /// Files that stay behind although they may be the site's.
    pub uncertain: BTreeSet<Name>,
}

/// A tree with nothing but contents, and with every directory above them.
fn contents<'t>(entries: impl IntoIterator<Item = (&'t Name, &'t TreeEntry)>) -> Tree {
    let plain = |content| TreeEntry {
        content,
        owner: 0,
        group: 0,
        mode: 0,
        attributes: BTreeMap::new(),
        modified: std::time::Duration::ZERO,
    };
    let mut tree = Tree::new();
    for (path, entry) in entries {
        for above in name::upwards(path).skip(1) {
            if tree.contains_key(above) {
                break;
            }
            tree.insert(above.to_vec(), plain(super::Content::Directory));
        }
        tree.insert(path.clone(), plain(entry.content.clone()));
    }
    tree
}

/// How many of these files lie below each directory.
fn counted<'p>(files: impl Iterator<Item = &'p Name>) -> BTreeMap<&'p [u8], usize> {
    let mut counts = BTreeMap::new();
    for above in files.flat_map(|path| name::upwards(path).skip(1)) {
        *counts.entry(above).or_default() += 1;
    }
    counts
}

/// Merges the vendor's change from `old` to `new` into the `live` release, and says how the result differs from `new`.
///
/// `data` follows anyway. None of the trees needs anything at or below those paths.
pub fn carry(old: &Baseline, live: &Tree, new: &Tree, data: &BTreeSet<Name>) -> Carried {
    let is_free = |(path, _): &(&Name, &TreeEntry)| !name::upwards(path).any(|above| data.contains(above));
    let undecided = old.undecided.iter().filter_map(|path| live.get_key_value(path));
    let base = contents(old.shipped.iter().chain(undecided).filter(is_free));
    let [live, new] = [live, new].map(|tree| contents(tree.iter().filter(is_free)));
    let merged = merge(&diff(&base, &new), &live, &[]);
    let mut wanted = live.clone();
    for (path, edit) in &merged.change {
        set(&mut wanted, path, edit.new.clone());
    }

    let is_disposable = |path: &[u8]| is_generated(&live, path) || path.ends_with(b".pid");
    let is_file = |(_, entry): &(&Name, &TreeEntry)| !entry.is_directory();
    let of_vendor = counted(new.iter().filter(is_file).map(|(path, _)| path));
    let programs = counted(new.keys().filter(|path| name::is_code(path)));
    let of_site =
        counted(wanted.iter().filter(is_file).map(|(path, _)| path).filter(|path| !new.contains_key(*path)));
    let above_data = counted(data.iter());
    let versioned: BTreeSet<Name> = new.keys().map(|path| without_numbers(path)).collect();

    let mut carried = Carried::default();
    for (path, entry) in wanted.iter().filter(|(path, _)| !path.is_empty() && !is_disposable(path)) {
        if name::upwards(path).any(|above| carried.paths.contains(above) || carried.uncertain.contains(above))
        {
            continue;
        }
        let (shipped, key) = (new.get(path), path.as_slice());
        let follows = if entry.is_directory() {
            // One rename moves it, however much it holds. So it also goes whole if the vendor ships a placeholder in it.
            let is_mostly_the_sites = !programs.contains_key(key) && of_site.get(key) > of_vendor.get(key);
            !merged.change.contains_key(path)
                && !above_data.contains_key(key)
                && (shipped.is_none() || is_mostly_the_sites)
        } else {
            content(shipped) != Some(&entry.content)
        };
        if !follows {
            continue;
        }
        // Two versions of a library or plugin must not mix.
        let is_superseded = shipped.is_none()
            && (entry.is_directory() || name::is_code(path))
            && name::split(path).is_some_and(|(_, last)| last.iter().any(u8::is_ascii_digit))
            && versioned.contains(&without_numbers(path));
        let may_be_built = shipped.is_none()
            && entry.is_directory()
            && name::split(path).is_some_and(|(_, last)| BUILT.map(str::as_bytes).contains(&last));
        let stays = is_superseded || may_be_built;
        if stays { &mut carried.uncertain } else { &mut carried.paths }.insert(path.clone());
    }
    let is_left = |path: &&Name| !name::upwards(path).any(|above| carried.paths.contains(above));
    let deleted = new.iter().filter(is_file).map(|(path, _)| path).filter(|path| !wanted.contains_key(*path));
    carried.deleted = deleted.filter(is_left).cloned().collect();
    let counts = |path: &Name| !is_disposable(path);
    carried.conflicts =
        merged.conflicts.into_iter().filter(|path| counts(path) && !name::is_log(path)).collect();
    let undecided = old.undecided.iter().filter(|path| live.contains_key(*path) && !new.contains_key(*path));
    carried.uncertain.extend(undecided.filter(|path| counts(path)).cloned());
    carried
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tree::baseline::tests::tree;

    #[test]
    fn the_sites_changes_follow_and_the_old_releases_files_do_not() {
        // As shipped, as it is now, the new release; then what follows, is deleted, conflicts and is uncertain.
        for (shipped, live, new, expected) in [
            ("v=1 lib/old.jar=o", "v=1 lib/old.jar=o up/2026/a=s key=k", "v=2 lib/new.jar=n", "key up|||"),
            ("lib/old.jar=o", "lib/old.jar=o lib/log/own.jar=s a.log=l", "lib/new.jar=n", "a.log lib/log|||"),
            (
                "a.ini=1 b.ini=1 c.ini=1",
                "a.ini=s b.ini=s c.ini=2",
                "a.ini=1 b.ini=2 c.ini=2",
                "a.ini||b.ini|",
            ),
            ("v=1 setup.php=s", "v=1", "v=2 setup.php=s", "|setup.php||"),
            ("up/.keep=k", "up/.keep=k up/a=s up/b=t", "up/.keep=k", "up|||"),
            ("up/.keep=k", "up/.keep=k up/a=s up/b=t", "up/.keep=new", "up/a up/b|||"),
            ("gone/a.py=o", "gone/a.py=o gone/__pycache__/a.pyc=c cache/x=g app.pid=1", "v=2", "|||"),
            ("gone/a.py=o", "gone/a.py=o gone/own=s", "v=2", "gone/own|||"),
            ("v=1", "v=1 lib/pg-4.1.jar=s", "v=2 lib/pg-4.7.jar=n", "|||lib/pg-4.1.jar"),
            ("v=1", "v=1 dist/a.js=b own/dist/a.js=s", "v=2", "own|||dist"),
            ("v=1", "v=1 undecided=u var/data/a=s var/b=t", "v=2", "var/b|||undecided"),
        ] {
            let old = Baseline { shipped: tree(shipped), undecided: [b"undecided".to_vec()].into() };
            let found = carry(&old, &tree(live), &tree(new), &[b"var/data".to_vec()].into());
            let found = [found.paths, found.deleted, found.conflicts, found.uncertain]
                .map(|paths| String::from_utf8(Vec::from_iter(paths).join(&b' ')).unwrap());
            assert_eq!(found.join("|"), expected, "{live}");
        }
    }
}
