//! Which of the host's paths a command in the sandbox would have changed, as its layers tell. All of it blocks.

use super::written::{METACOPY, all_entries, has_only_grown, marks};
use crate::{
    files::{shared::LocalDisks, squashed::reach, tree::walker},
    release::{Scope, is_temporary},
};
use lockkeeper_core::{
    plan::trial::WrittenFiles,
    rollout::files::{CARRIED_MAX, carried_size},
};
use lockkeeper_database::shared::durable::{remove_dir_if_there, remove_file_if_there};
use lockkeeper_platform::{fs::MetadataExt as _, handle::path_of};
use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::{Path, PathBuf},
};

/// What only saves package managers a download.
const DOWNLOAD_CACHES: [&str; 3] = [".cache/pip", ".cache/uv", ".npm"];

/// The overlay file system's marks on a directory that was replaced, and on an entry that was renamed.
const OPAQUE: &[u8] = b"trusted.overlay.opaque";
const REDIRECT: &[u8] = b"trusted.overlay.redirect";

#[derive(PartialEq)]
enum Seen {
    /// A directory of the host, in which something was written.
    Passed,
    /// Another directory.
    Made,
    /// The mark of a removal.
    Removed,
    /// A file or link, with the time of its last change.
    Written(i64, i64),
}

/// What the layers hold at one moment, by the path at which commands see it.
#[derive(Default)]
pub(super) struct Layers {
    seen: BTreeMap<PathBuf, Seen>,
    /// Where each written file is, and its length.
    kept: BTreeMap<PathBuf, (PathBuf, u64)>,
    /// The paths at which no content of the host's was lost: a file has only come, gone or got other permissions.
    moved: BTreeSet<PathBuf>,
    /// The old path of each entry that was renamed, by its new one.
    origins: BTreeMap<PathBuf, PathBuf>,
}

/// The path that an entry had. A redirect is a name beside it, or begins at the top of its layer.
fn origin(layers: &Path, seen: &Path, kept: &Path, redirect: &[u8]) -> Option<PathBuf> {
    let Some(from_top) = redirect.strip_prefix(b"/") else {
        return Some(seen.with_file_name(path_of(redirect)));
    };
    let depth = kept.strip_prefix(layers).ok()?.components().count().checked_sub(2)?;
    Some(seen.ancestors().nth(depth)?.join(path_of(from_top)))
}

/// The host's files and links at and below a path.
fn host_files(top: &Path) -> Vec<PathBuf> {
    let files = || {
        walker(top).follow_root_links(false).into_iter().flatten().filter(|entry| !entry.file_type().is_dir())
    };
    reach(top, || files().map(walkdir::DirEntry::into_path).collect())
}

impl Layers {
    pub(super) fn read(layers: &Path) -> Self {
        let mut all = Self::default();
        for (path, kept, found) in all_entries(layers).filter(|(path, ..)| !is_temporary(path)) {
            let (marks, on_host) = (marks(&kept), reach(&path, || path.metadata().ok()));
            let origin = marks.get(REDIRECT).and_then(|redirect| origin(layers, &path, &kept, redirect));
            let seen = match found.is_dir() {
                false if !found.is_file() && !found.is_symlink() => Seen::Removed,
                false => Seen::Written(found.ctime(), found.ctime_nsec()),
                true if on_host.as_ref().is_some_and(fs::Metadata::is_dir)
                    && origin.is_none()
                    && !marks.contains_key(OPAQUE) =>
                {
                    Seen::Passed
                }
                true => Seen::Made,
            };
            if marks.contains_key(METACOPY) && (origin.is_none() || on_host.is_none()) {
                all.moved.insert(path.clone());
            }
            if let Some(origin) = origin.filter(|_| found.is_dir() || marks.contains_key(METACOPY)) {
                all.origins.insert(path.clone(), origin);
            }
            if matches!(seen, Seen::Written(..)) {
                all.kept.insert(path.clone(), (kept, found.len()));
            }
            all.seen.insert(path, seen);
        }
        all.add_origins();
        all
    }

    /// Tells the removals that are renames from those that lose a file.
    fn add_origins(&mut self) {
        let origins: BTreeSet<PathBuf> = self.origins.values().cloned().collect();
        let is_renamed = |path: &Path| path.ancestors().any(|above| origins.contains(above));
        let above: BTreeSet<&Path> = origins.iter().flat_map(|origin| origin.ancestors()).collect();
        let is_gone = |path: &&Path| matches!(self.seen.get(*path), Some(Seen::Removed | Seen::Made));
        let gone = Vec::from_iter(above.into_iter().filter(is_gone).map(Path::to_owned));
        // What was not taken out of a directory before that was removed.
        let left = gone.iter().filter(|top| !origins.contains(*top)).flat_map(|top| host_files(top));
        let mut lost: Vec<PathBuf> = left.filter(|file| !is_renamed(file)).collect();
        // What was changed in a directory after that was renamed.
        for (path, _) in
            self.seen.iter().filter(|(path, seen)| **seen != Seen::Made && !self.moved.contains(*path))
        {
            let renamed = path
                .ancestors()
                .skip(1)
                .find_map(|above| Some(self.origins.get(above)?.join(path.strip_prefix(above).ok()?)));
            lost.extend(renamed.filter(|old| reach(old, || old.symlink_metadata().is_ok())));
        }
        self.moved.extend(gone);
        for path in lost {
            self.seen.entry(path).or_insert(Seen::Removed);
        }
    }

    /// The entries below which the layers hold nothing.
    fn leaves(&self) -> impl Iterator<Item = &PathBuf> {
        let next = self.seen.keys().skip(1).map(Some).chain([None]);
        self.seen
            .keys()
            .zip(next)
            .filter(|(path, next)| next.is_none_or(|next| !next.starts_with(path)))
            .map(|(path, _)| path)
    }

    /// Removes from `layers` all that they held at this reading, so that the host's files show again. What was written to other paths
    /// since then stays.
    pub(super) fn take_back(&self, layers: &Path) -> std::io::Result<()> {
        let is_changed = |path: &Path| self.seen.get(path).is_some_and(|seen| *seen != Seen::Passed);
        for (_, kept, found) in Vec::from_iter(all_entries(layers).filter(|(path, ..)| is_changed(path))) {
            if found.is_dir() { remove_dir_if_there(&kept) } else { remove_file_if_there(&kept) }?;
        }
        Ok(())
    }

    /// What an install command has written that the release may need.
    pub(super) fn installed(&self) -> Vec<String> {
        let is_cache = |path: &Path| {
            path.ancestors().any(|above| {
                above.ends_with("__pycache__") || DOWNLOAD_CACHES.iter().any(|cache| above.ends_with(cache))
            })
        };
        // Only /var/tmp was left out below it.
        let written = self.leaves().filter(|path| !is_cache(path) && *path != Path::new("/var"));
        written.map(|path| path.display().to_string()).collect()
    }

    /// What a migration has changed since `before`, and those of its paths that are on local disks.
    pub(super) fn written_since(&self, before: &Self, scope: &Scope) -> (WrittenFiles, Vec<String>) {
        let is_new = |path: &Path| {
            self.seen.get(path) != before.seen.get(path) && self.seen.get(path) != Some(&Seen::Passed)
        };
        let is_log = |path: &Path| {
            scope.may_be_log(path)
                && match self.kept.get(path) {
                    Some((kept, _)) => {
                        !self.origins.contains_key(path)
                            && (self.moved.contains(path) || has_only_grown(path, kept))
                    }
                    None => self.seen.get(path) == Some(&Seen::Made) && !self.origins.contains_key(path),
                }
        };
        let all = self.leaves().chain(&self.moved).chain(before.seen.keys());
        let changed: BTreeSet<&PathBuf> =
            all.filter(|path| is_new(path) && !scope.is_ignored(path) && !is_log(path)).collect();
        // A new directory is listed whole, because the real migration may give its files other names.
        let topmost = |path: &&PathBuf, with_moved: bool| {
            let whole = |above: &&Path| {
                is_new(above)
                    && (with_moved || !self.moved.contains(*above))
                    && !scope.ignored.iter().any(|top| top.starts_with(above))
            };
            path.ancestors().take_while(whole).last().map(Path::to_owned)
        };
        let [copied, all] = [false, true].map(|with_moved| {
            self.summarised(changed.iter().filter_map(|path| topmost(path, with_moved)).collect())
        });
        let (disks, shown) = (LocalDisks::read(), |path: &PathBuf| path.display().to_string());
        let local = all
            .iter()
            .filter(|path| disks.of(path).is_some() && !scope.is_host_specific(path))
            .map(shown)
            .collect();
        let mut written = WrittenFiles::of(
            copied.iter().map(shown).collect(),
            all.difference(&copied).map(shown).collect(),
        );

        let lengths = |path: &PathBuf| match (self.kept.get(path), self.origins.get(path)) {
            (Some((_, length)), _) => vec![*length],
            (None, Some(origin)) => host_files(origin)
                .iter()
                .map(|file| file.symlink_metadata().map_or(0, |found| found.len()))
                .collect(),
            (None, None) => vec![0],
        };
        let renamed = self.origins.keys().filter(|path| is_new(path) && !scope.is_ignored(path));
        let needed = BTreeSet::from_iter(changed.into_iter().chain(renamed))
            .into_iter()
            .filter(|path| !scope.is_host_specific(path));
        let groups = disks.group(needed.cloned()).into_iter();
        let too_large =
            groups.filter(|(_, paths)| carried_size(paths.iter().flat_map(lengths)) > CARRIED_MAX);
        written.too_large = too_large.map(|(top, _)| shown(&top)).collect();
        (written, local)
    }

    /// The topmost of these paths, with directories and patterns for those that the real migration will find more of.
    fn summarised(&self, mut written: BTreeSet<PathBuf>) -> BTreeSet<PathBuf> {
        // A directory of which every entry was written.
        let directories: BTreeSet<PathBuf> =
            written.iter().flat_map(|path| path.ancestors().skip(1)).map(Path::to_owned).collect();
        let removed: BTreeSet<PathBuf> =
            written.iter().filter(|path| self.seen.get(*path) == Some(&Seen::Removed)).cloned().collect();
        let above_removed: BTreeSet<&Path> = removed.iter().flat_map(|path| path.ancestors()).collect();
        let mut small = BTreeSet::new();
        for directory in directories.into_iter().rev().filter(|directory| directory.components().count() > 2)
        {
            let mut entries =
                fs::read_dir(&directory).into_iter().flatten().flatten().map(|entry| entry.path());
            match entries.try_fold(0, |count, path| {
                (written.contains(&path) || small.contains(&path)).then_some(count + 1)
            }) {
                Some(1 | 2) if !above_removed.contains(directory.as_path()) => small.insert(directory),
                Some(1..) => written.insert(directory),
                _ => false,
            };
        }
        // The same holds for files of one type that were mostly moved or converted.
        let types: BTreeSet<_> = removed
            .iter()
            .filter(|path| path.is_file())
            .filter_map(|path| Some((path.parent()?, path.extension()?)))
            .collect();
        for (directory, ending) in types {
            let entries = fs::read_dir(directory).into_iter().flatten().flatten().map(|entry| entry.path());
            let alike: Vec<PathBuf> =
                entries.filter(|path| path.extension() == Some(ending) && path.is_file()).collect();
            // Users have gone on uploading since the migration ran.
            if 2 * alike.iter().filter(|path| written.contains(*path)).count() > alike.len() {
                for path in &alike {
                    written.remove(path);
                }
                written.insert(directory.join("*").with_extension(ending));
            }
        }
        let is_topmost = |path: &&PathBuf| !path.ancestors().skip(1).any(|above| written.contains(above));
        written.iter().filter(is_topmost).cloned().collect()
    }
}

#[cfg(all(test, unix))]
mod tests {
    use super::*;

    #[test]
    fn a_directory_is_listed_whole_only_if_it_is_new_or_wholly_rewritten() {
        let host = tempfile::tempdir().unwrap();
        let at = |path: &str| host.path().join(path);
        for file in ["state/version", "state/other", "state/a.pdf", "index/a", "index/b", "index/c"] {
            fs::create_dir_all(at(file).parent().unwrap()).unwrap();
            fs::write(at(file), "").unwrap();
        }
        let files = |paths: &[&str]| paths.iter().map(|path| (at(path), Seen::Written(1, 0))).collect();
        let before = Layers { seen: files(&["installed", "removed"]), ..Layers::default() };
        let seen: BTreeMap<_, _> = files(&[
            "installed",
            "state/version",
            "index/a",
            "index/b",
            "index/c",
            "new/x",
            "out/a.log",
            "2.0/x",
        ]);
        let kept = [(at("out/a.log"), (at("layer/a.log"), 0))].into();
        let mut after = Layers { seen, kept, ..Layers::default() };
        after.seen.extend(
            [
                ("state", Seen::Passed),
                ("state/a.pdf", Seen::Removed),
                ("new", Seen::Made),
                ("out", Seen::Made),
            ]
            .map(|(path, seen)| (at(path), seen)),
        );
        let expected = ["index", "new", "removed", "state/*.pdf", "state/version"]
            .map(|path| at(path).display().to_string());
        assert_eq!(after.written_since(&before, &Scope::of(None, None, vec![at("2.0")])).0.paths, expected);
    }

    #[test]
    fn renames_need_no_copy_and_only_a_file_that_has_grown_is_a_log() {
        let host = tempfile::tempdir_in("/var/lib").unwrap();
        let before = "mkdir -p site layers/0/upper layers/0/work; ln -s $PWD/site layers/0/lower; cd site; mkdir -p up/2026 old files
            for f in up/2026/a up/stale old/b old/c files/crash.log files/kept app.log kept; do echo $f >$f; done; truncate -s 9M up/large
            touch -d yesterday files/crash.log app.log; cd ..";
        let mount = "mount -t overlay -o redirect_dir=on,metacopy=on,lowerdir=site,upperdir=layers/0/upper,workdir=layers/0/work x site";
        let migration = "cd site; mkdir lib; mv up/2026/a up/large lib; rm -r up; mv old new; echo 2 >new/b
            echo converted and longer >files/crash.log; echo more | tee -a app.log new.log >/dev/null";
        let script = format!("cd {}; {before}; {mount}; {migration}", host.path().display());
        crate::spawn::blocking::run(&["unshare", "--mount", "sh", "-ec", &script]).unwrap();

        let layers = Layers::read(&host.path().join("layers"));
        let (written, _) = layers.written_since(&Layers::default(), &Scope::default());
        let site = host.path().join("site");
        let short = |paths: &[String]| paths.join(" ").replace(&format!("{}/", site.display()), "");
        assert_eq!(short(&written.paths), "files/crash.log new old/b up/stale");
        assert_eq!(short(&written.moved), "lib old up");
        assert_eq!(written.too_large, [site.display().to_string()]);
    }
}
