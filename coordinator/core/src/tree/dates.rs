//! What dates say about the files of a release of which nobody has a record.
//!
//! The program files of a release are written together. Whatever was written well after them is not the vendor's.

use super::{Baseline, Content, Name, Tree, TreeEntry, content, name};
use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

/// No person edits a file so soon after another was written.
const MOMENT: Duration = Duration::from_secs(1);
/// For a release to be copied or unpacked.
const COPYING: Duration = Duration::from_secs(10);
/// For a vendor to build a release.
const BUILDING: Duration = Duration::from_secs(3600);

/// A tree, and when its entries were created on this host, if the file system knows that.
#[derive(Debug, Clone, Default)]
pub struct Dated {
    pub tree: Tree,
    /// Since 1970.
    pub created: BTreeMap<Name, Duration>,
}

/// When the last of a release's program files was written, and when it was created on this host.
#[derive(Debug, Clone, Copy)]
pub struct ProgramDates {
    modified: Duration,
    created: Duration,
}

fn is_program(path: &[u8], entry: &TreeEntry) -> bool {
    !name::is_setting(path) && (name::is_code(path) || entry.mode & 0o100 != 0)
}

fn files(tree: &Tree) -> impl Iterator<Item = (&Name, &TreeEntry)> {
    tree.iter().filter(|(_, entry)| !entry.is_directory())
}

/// The directories in which a tree has files.
fn filled(tree: &Tree) -> BTreeSet<&[u8]> {
    files(tree).filter_map(|(path, _)| Some(name::split(path)?.0)).collect()
}

impl Dated {
    /// By the files that `other` has too, because only those are certain to be a release's.
    pub fn programs(&self, other: &Tree) -> ProgramDates {
        let shared = files(&self.tree).filter(|(path, entry)| {
            other.contains_key(*path)
                && matches!(entry.content, Content::File(_))
                && !name::is_setting(path)
                && !name::is_by_product(path)
        });
        let (programs, others): (Vec<_>, Vec<_>) = shared.partition(|(path, entry)| is_program(path, entry));
        let chosen = if programs.is_empty() { others } else { programs };
        let created = chosen.iter().filter_map(|(path, _)| self.created.get(*path).copied());
        ProgramDates {
            modified: chosen.iter().map(|(_, entry)| entry.modified).max().unwrap_or(Duration::MAX / 2),
            created: created.max().unwrap_or(Duration::MAX / 2),
        }
    }

    /// Whether it has kept a date from elsewhere, as a file from an archive does.
    fn is_unpacked(&self, path: &[u8], entry: &TreeEntry) -> bool {
        self.created.get(path).is_some_and(|created| entry.modified + COPYING < *created)
    }

    fn is_later(&self, path: &[u8], entry: &TreeEntry, programs: ProgramDates) -> bool {
        entry.modified > programs.modified + if self.is_unpacked(path, entry) { BUILDING } else { COPYING }
    }

    /// The settings that somebody has written into the release.
    pub fn customised(&self) -> BTreeSet<Name> {
        let programs = self.programs(&self.tree);
        let later = files(&self.tree)
            .filter(|(path, entry)| name::is_setting(path) && self.is_later(path, entry, programs));
        later.map(|(path, _)| path.clone()).collect()
    }

    /// Whether the site has written this file of a new release since its last edit of the `old` one, and so has merged the two.
    pub fn is_prepared(&self, path: &[u8], old: Option<&TreeEntry>, programs: ProgramDates) -> bool {
        self.tree.get(path).zip(old).is_some_and(|(new, old)| {
            new.modified > programs.modified + MOMENT
                && new.modified >= old.modified
                && !self.is_unpacked(path, new)
        })
    }

    /// When it was put into use, by the date of its link. None if most of its files are younger than that, as after a restore.
    fn in_use_since(&self, linked: Duration, new: &Tree) -> Option<Duration> {
        let shared = files(&self.tree).filter(|(path, _)| new.contains_key(*path));
        let dates = shared.map(|(path, entry)| self.created.get(path).copied().unwrap_or(entry.modified));
        let (before, after): (Vec<_>, Vec<_>) = dates.partition(|date| *date <= linked);
        (before.len() > after.len()).then_some(linked)
    }

    /// Decides the undecided paths of this release, which `new` is to replace, as far as dates allow. Its link was made at `linked`.
    pub fn decide(&self, baseline: &mut Baseline, new: &Tree, linked: Duration) {
        let (programs, since, filled) = (self.programs(new), self.in_use_since(linked, new), filled(new));
        let shared = files(&self.tree).filter(|(path, _)| new.contains_key(*path));
        let owners: BTreeSet<u32> = shared.map(|(_, entry)| entry.owner).collect();
        for path in std::mem::take(&mut baseline.undecided) {
            let Some(entry) = self.tree.get(&path).filter(|entry| !entry.is_directory()) else { continue };
            let (is_setting, is_program) = (name::is_setting(&path), is_program(&path, entry));
            let (created, is_later) =
                (self.created.get(&path).copied(), self.is_later(&path, entry, programs));
            let mut shipped = entry.clone();
            if new.contains_key(&path) {
                let in_use = since.is_some_and(|since| entry.modified > since + MOMENT);
                if (is_setting && is_later) || (!is_program && in_use) {
                    // What the vendor had there is not known.
                    shipped.content = Content::Special;
                }
            } else if since.is_some_and(|since| created.unwrap_or_default().max(entry.modified) > since)
                || (!is_program && (!owners.contains(&entry.owner) || name::is_by_product(&path)))
            {
                continue;
            } else {
                let is_added = created.is_some_and(|created| created > programs.created + COPYING);
                let is_apart = name::split(&path).is_some_and(|(directory, _)| !filled.contains(directory));
                let may_be_data = (is_setting || is_apart)
                    && !is_program
                    && !name::is_in_library(&path)
                    && !self.is_unpacked(&path, entry);
                if is_later || is_added || may_be_data {
                    baseline.undecided.insert(path);
                    continue;
                }
            }
            baseline.shipped.insert(path, shipped);
        }
    }

    /// Of the `doubtful` files, which an install command has replaced or deleted to make `new`, those that look like settings that
    /// the site has edited, or like its data.
    pub fn likely_the_sites<'p>(&self, doubtful: &'p BTreeSet<Name>, new: &Tree) -> Vec<&'p Name> {
        let (programs, filled) = (self.programs(new), filled(new));
        let is_likely = |path: &&Name| {
            let Some(entry) = self.tree.get(*path) else { return false };
            let is_later = entry.modified > programs.modified + MOMENT;
            if content(new.get(*path)).is_some() {
                return is_later && name::is_setting(path);
            }
            let is_apart = name::split(path).is_some_and(|(directory, _)| !filled.contains(directory));
            (is_later || is_apart) && !is_program(path, entry) && !name::is_in_library(path)
        };
        doubtful.iter().filter(is_likely).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LINKED: u64 = 100_100;

    /// Files as `path:modified:created`, in seconds.
    fn dated(files: &str) -> Dated {
        let mut dated = Dated::default();
        for file in files.split(' ') {
            let [path, modified, created] = Vec::from_iter(file.split(':'))[..] else { panic!("{file}") };
            let date = |text: &str| Duration::from_secs(text.parse().unwrap());
            let (content, modified) = (Content::File([0; 32]), date(modified));
            let entry =
                TreeEntry { content, owner: 0, group: 0, mode: 0o644, attributes: [].into(), modified };
            dated.tree.insert(path.into(), entry);
            dated.created.insert(path.into(), date(created));
        }
        dated
    }

    #[test]
    fn dates_tell_the_sites_files_from_the_releases() {
        let (unpacked, copied) = ("5000:100000", "100000:100000");
        // The dates of the program files; a file of the old release; whether the new one has it; the verdict.
        for (programs, file, is_in_new, verdict) in [
            (unpacked, "lib/gone.jar:5000:100000", false, "shipped"),
            (unpacked, "themes/gone/logo.png:4000:100000", false, "shipped"),
            (copied, "modules/gone/main.py:100001:100001", false, "shipped"),
            (copied, "lib/notice.txt:100001:100001", false, "shipped"),
            (unpacked, "conf/site.ini:5060:100000", true, "shipped"),
            (copied, "conf/site.ini:100002:100002", true, "shipped"),
            (unpacked, "conf/site.ini:100002:100000", true, "edited"),
            (copied, "conf/site.ini:100050:100000", true, "edited"),
            (copied, "static/theme.css:100200:100000", true, "edited"),
            (unpacked, "uploads/a.pdf:100200:100200", false, "site"),
            (unpacked, "lib/plugin.jar:10:100200", false, "site"),
            (unpacked, "lib/plugin.jar:10:100050", false, "undecided"),
            (unpacked, "uploads/a.pdf:90000:100000", false, "undecided"),
            (copied, "uploads/a.pdf:100000:100000", false, "undecided"),
            (copied, "secret.key:100000:100000", false, "undecided"),
            // A restore has made all files younger than the link.
            ("5000:200000", "lib/gone.jar:5000:200000", false, "shipped"),
        ] {
            let both = format!("a.jar:{programs} b.jar:{programs} lib/c.jar:{programs}");
            let old = dated(&format!("{both} {file}"));
            let new = if is_in_new { old.tree.clone() } else { dated(&both).tree };
            let mut baseline =
                Baseline { undecided: old.tree.keys().cloned().collect(), ..Baseline::default() };
            old.decide(&mut baseline, &new, Duration::from_secs(LINKED));
            let path = file.split(':').next().unwrap().as_bytes();
            let found = match content(baseline.shipped.get(path)) {
                Some(Content::Special) => "edited",
                Some(_) => "shipped",
                None if baseline.undecided.contains(path) => "undecided",
                None => "site",
            };
            assert_eq!(found, verdict, "{file} among {programs}");
        }
    }

    #[test]
    fn only_a_file_that_was_written_here_after_the_edit_resolves_a_conflict() {
        let old = dated("a.ini:500:100").tree;
        for (file, is_prepared) in [("1000:1000", false), ("1005:1000", true), ("1005:9000", false)] {
            let new = dated(&format!("a.jar:1000:1000 a.ini:{file}"));
            let found = new.is_prepared(b"a.ini", old.get(b"a.ini".as_slice()), new.programs(&new.tree));
            assert_eq!(found, is_prepared, "{file}");
        }
    }
}
