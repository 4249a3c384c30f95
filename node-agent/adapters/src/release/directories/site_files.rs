//! Finds files of the site that lie in one release directory, and so do not follow a switch.

use crate::files::tree::walker;
use crate::{
    files::tree::{ENTRIES_MAX, is_written},
    release::{fail, record, tree::Stamp},
    trusted,
};
use lockkeeper_core::{observe::FileFacts, step::action::SwitchRelease, tree::name};
use std::{
    collections::{BTreeMap, BTreeSet},
    fs, io,
    path::{MAIN_SEPARATOR, Path, PathBuf},
};
use walkdir::DirEntry;

/// The files and links of a release, by their paths in it.
pub(super) type Files = BTreeMap<String, Stamp>;

pub(super) fn inside(directory: &Path, entry: &DirEntry) -> String {
    crate::files::tree::inside(directory, entry).to_string_lossy().replace(MAIN_SEPARATOR, "/")
}

/// Without data, and without what servers make again by themselves.
pub(super) fn entries<'a>(
    directory: &'a Path,
    data: &'a [String],
) -> walkdir::FilterEntry<impl FnMut(&DirEntry) -> bool + 'a> {
    walker(directory).min_depth(1).into_iter().filter_entry(move |entry| {
        let path = inside(directory, entry);
        !(data.contains(&path)
            || name::is_by_product(path.as_bytes())
            || (entry.file_type().is_dir() && is_written(entry)))
    })
}

pub(super) fn files(directory: &Path, data: &[String]) -> io::Result<Files> {
    let mut files = Files::new();
    for entry in entries(directory, data) {
        let entry = entry?;
        if let Some(found) =
            entry.path().symlink_metadata().ok().filter(|found| found.is_file() || found.is_symlink())
        {
            files.insert(inside(directory, &entry), Stamp::of(&found));
        }
        if files.len() > ENTRIES_MAX {
            return fail(format!("{} has more than {ENTRIES_MAX} files", directory.display()));
        }
    }
    Ok(files)
}

/// A name without its version, so that `lib-1.9.jar` and `lib-1.10.2.jar` are the same.
pub(super) fn unversioned(name: &str) -> Option<String> {
    let is_dotted = name.as_bytes().windows(3).any(|three| matches!(three, [b'0'..=b'9', b'.', b'0'..=b'9']));
    is_dotted.then(|| name.replace(|c: char| c.is_ascii_digit() || c == '.', ""))
}

/// The topmost paths that the release in use holds and `new` does not, the shallowest first.
pub(crate) fn only_in_old(switch: &SwitchRelease, new: &Path) -> io::Result<Vec<String>> {
    let (Ok(old), true) = (trusted::resolve(Path::new(&switch.link)), new.is_dir()) else {
        return Ok(Vec::new());
    };
    let (mut walk, mut only, mut versioned) = (entries(&old, &switch.data), BTreeSet::new(), BTreeMap::new());
    while let Some(entry) = walk.next() {
        let entry = entry?;
        let (path, counterpart) = (inside(&old, &entry), new.join(crate::files::tree::inside(&old, &entry)));
        if counterpart.symlink_metadata().is_ok()
            || switch.data.iter().any(|data| Path::new(data).starts_with(&path))
        {
            continue;
        }
        let is_empty = entry.file_type().is_dir() && {
            walk.skip_current_dir();
            entries(entry.path(), &[]).flatten().all(|below| below.file_type().is_dir())
        };
        let beside: &BTreeSet<String> =
            versioned.entry(counterpart.with_file_name("")).or_insert_with_key(|directory| {
                let names = fs::read_dir(directory).into_iter().flatten().flatten();
                names.filter_map(|other| unversioned(&other.file_name().to_string_lossy())).collect()
            });
        if !is_empty
            && !unversioned(&entry.file_name().to_string_lossy()).is_some_and(|name| beside.contains(&name))
        {
            only.insert((entry.depth(), path));
        }
    }
    Ok(only.into_iter().map(|(_, path)| path).collect())
}

fn record_file(data_dir: &Path) -> PathBuf {
    data_dir.join("release-in-use")
}

/// Records the files of a release that is about to be used.
pub(crate) fn record(data_dir: &Path, switch: &SwitchRelease) -> io::Result<()> {
    crate::release::remove(&record_file(data_dir))?;
    let directory = trusted::resolve(Path::new(&switch.directory))?;
    record::write(&record_file(data_dir), &(&directory, files(&directory, &switch.data)?))
}

/// What has been added, changed or deleted in the release in use, which a switch `back` would leave.
pub(crate) fn changed_in_use(data_dir: &Path, back: &SwitchRelease) -> io::Result<FileFacts> {
    let in_use = trusted::resolve(Path::new(&back.link))?;
    if fs::canonicalize(&back.directory).is_ok_and(|old| old == in_use) {
        return Ok(FileFacts::default());
    }
    let recorded = record::read::<(PathBuf, Files)>(&record_file(data_dir))?
        .filter(|(directory, _)| *directory == in_use);
    let Some((_, then)) = recorded else {
        return Ok(FileFacts::unknown(format!("{} was not recorded at the switch", in_use.display())));
    };
    let now = files(&in_use, &back.data)?;
    let changed = now.keys().chain(then.keys()).filter(|path| now.get(*path) != then.get(*path));
    let changed = changed.map(String::as_str).chain(super::data::parted(back, Path::new(&back.directory)));
    Ok(FileFacts {
        set_aside: changed.map(|path| in_use.join(path).display().to_string()).collect(),
        ..FileFacts::default()
    })
}
