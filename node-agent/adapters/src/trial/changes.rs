//! Which of the host's paths a command in the sandbox would have changed, as its layers tell. All of it blocks.

use super::written::all_entries;
use crate::files::squashed::reach;
use lockkeeper_core::tree::name::is_by_product;
use lockkeeper_platform::{ffi::OsStrExt as _, fs::MetadataExt as _, handle::Handle};
use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::{Path, PathBuf},
};

/// Nothing in these outlasts a reboot or belongs to the host.
const TEMPORARY: [&str; 5] = ["/tmp", "/var/tmp", "/run", "/dev", crate::spawn::SANDBOX_MARK];

/// What only saves package managers a download.
const DOWNLOAD_CACHES: [&str; 3] = [".cache/pip", ".cache/uv", ".npm"];

/// The overlay file system's marks on a directory that was replaced or renamed.
const REPLACED: [&[u8]; 2] = [b"trusted.overlay.opaque", b"trusted.overlay.redirect"];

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
pub(super) struct Layers(BTreeMap<PathBuf, Seen>);

impl Layers {
    pub(super) fn read(layers: &Path) -> Self {
        let is_replaced = |kept: &Path| {
            let marks =
                Handle::directory(kept).and_then(|directory| directory.attributes()).unwrap_or_default();
            REPLACED.iter().any(|mark| marks.contains_key(*mark))
        };
        let lasting =
            all_entries(layers).filter(|(path, ..)| !TEMPORARY.iter().any(|top| path.starts_with(top)));
        Self(
            lasting
                .map(|(path, kept, found)| {
                    let seen = match found.is_dir() {
                        false if !found.is_file() && !found.is_symlink() => Seen::Removed,
                        false => Seen::Written(found.ctime(), found.ctime_nsec()),
                        true if reach(&path, || path.is_dir()) && !is_replaced(&kept) => Seen::Passed,
                        true => Seen::Made,
                    };
                    (path, seen)
                })
                .collect(),
        )
    }

    /// The entries below which the layers hold nothing.
    fn leaves(&self) -> impl Iterator<Item = &PathBuf> {
        let next = self.0.keys().skip(1).map(Some).chain([None]);
        self.0
            .keys()
            .zip(next)
            .filter(|(path, next)| next.is_none_or(|next| !next.starts_with(path)))
            .map(|(path, _)| path)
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

    /// The topmost paths that were written since `before`, without logs and what lies in `ignored`.
    pub(super) fn written_since(&self, before: &Self, ignored: &[PathBuf]) -> Vec<String> {
        let is_new =
            |path: &Path| self.0.get(path) != before.0.get(path) && self.0.get(path) != Some(&Seen::Passed);
        let counts = |path: &&PathBuf| {
            is_new(path)
                && !is_by_product(path.as_os_str().as_bytes())
                && !ignored.iter().any(|top| path.starts_with(top))
        };
        // A new directory is listed whole, because the real migration may give its files other names.
        let topmost = |path: &PathBuf| {
            let whole = |above: &&Path| is_new(above) && !ignored.iter().any(|top| top.starts_with(above));
            path.ancestors().take_while(whole).last().map(Path::to_owned)
        };
        let mut written: BTreeSet<PathBuf> =
            self.leaves().chain(before.0.keys()).filter(counts).filter_map(topmost).collect();
        // So is one of which every entry was written: it will have more by then.
        let directories: BTreeSet<PathBuf> =
            written.iter().flat_map(|path| path.ancestors().skip(1)).map(Path::to_owned).collect();
        let removed: BTreeSet<PathBuf> =
            written.iter().filter(|path| self.0.get(*path) == Some(&Seen::Removed)).cloned().collect();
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
        written.iter().filter(is_topmost).map(|path| path.display().to_string()).collect()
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
        let before = Layers(files(&["installed", "removed"]));
        let mut after = Layers(files(&[
            "installed",
            "state/version",
            "index/a",
            "index/b",
            "index/c",
            "new/x",
            "out/a.log",
            "2.0/x",
        ]));
        after.0.extend(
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
        assert_eq!(after.written_since(&before, &[at("2.0")]), expected);
    }
}
