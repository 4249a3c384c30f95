//! Has the site's files follow the release directory in use. Those that [`site_files`](super::site_files) finds are treated like
//! declared [`data`]: staging links them, and the switch moves them.

use super::{
    data,
    site_files::{IN_USE_SINCE, Releases, Staged},
};
use crate::{
    files::carried,
    release::{
        record, remove,
        tree::{Root, Writer},
    },
};
use lockkeeper_agent::host::Failure;
use lockkeeper_core::{
    step::action::{StageRelease, SwitchRelease},
    tree::{Carried, Name, name::listed},
};
use lockkeeper_platform::handle::path_of;
use std::{collections::BTreeSet, fs::File, io, path::Path};

/// Those that can be linked. Nothing can on Windows.
pub(crate) fn linkable(paths: &BTreeSet<Name>) -> impl Iterator<Item = String> {
    paths.iter().filter(|_| cfg!(unix)).filter_map(|path| String::from_utf8(path.clone()).ok())
}

/// The paths that stay behind although they are, or may be, the site's.
pub(crate) fn left_behind(found: &Carried) -> BTreeSet<Name> {
    let is_unlinkable = |path: &&Name| cfg!(windows) || str::from_utf8(path).is_err();
    found.paths.iter().filter(is_unlinkable).chain(&found.uncertain).cloned().collect()
}

pub(crate) fn shown(paths: &BTreeSet<Name>) -> String {
    listed(&Vec::from_iter(paths.iter().map(|path| String::from_utf8_lossy(path).into_owned())))
}

/// Copies what is at a path and below it, unless the other tree has that already.
fn copy(from: &Root, to: &mut Writer, top: &[u8]) -> io::Result<()> {
    from.walk(top, &mut |path, original| {
        if !to.root.has(path)? {
            if original.metadata()?.is_dir() { to.copy(path, original) } else { to.replace(path, original) }?;
        }
        Ok(true)
    })?;
    to.flush()
}

impl Releases<'_> {
    /// Members may share their release directories. Not every file server has locks.
    fn lock(&self) -> Option<File> {
        File::open(self.old.as_path().min(&self.new)).ok().filter(|directory| directory.lock().is_ok())
    }

    /// Adds to the paths that are noted for a release.
    fn note(release: &Path, more: &BTreeSet<String>) -> io::Result<()> {
        let mut paths = match carried::paths(release) {
            Some(paths) if paths.is_superset(more) => return Ok(()),
            Some(paths) => paths,
            None => remove(&carried::notes(release)).map(|()| BTreeSet::new())?,
        };
        paths.extend(more.iter().cloned());
        record::make_directory(&carried::notes(release))?;
        carried::write(release, &paths)
    }

    /// Keeps the date that tells the site's files from those of the release in use, unless there is a record of that.
    fn note_date(&self) -> io::Result<()> {
        if Staged::of(&self.old)?.is_some() {
            return Ok(());
        }
        let since = self.in_use_since()?;
        Self::note(&self.old, &BTreeSet::new())?;
        record::write(&carried::notes(&self.old).join(IN_USE_SINCE), &since)
    }

    /// Makes the new release what it was shipped as, at each noted path for which `is_obsolete` holds.
    fn unlink(&self, is_obsolete: impl Fn(&str) -> bool) -> io::Result<()> {
        let mut paths = carried::paths(&self.new).unwrap_or_default();
        let obsolete = Vec::from_iter(paths.extract_if(.., |path| is_obsolete(path)));
        if obsolete.is_empty() {
            return Ok(());
        }
        let (mut new, mut originals) = (Writer::at(&self.new)?, Writer::at(&carried::originals(&self.new))?);
        for path in obsolete.iter().map(String::as_bytes) {
            if new.root.metadata(path)?.is_some_and(|found| found.is_symlink()) {
                new.remove(path)?;
            }
            copy(&originals.root, &mut new, path)?;
            originals.remove(path)?;
        }
        carried::write(&self.new, &paths)
    }

    /// Clears the places in the new release for what was `found`. Returns the switch with all paths that follow as its data.
    fn make_way(&self, found: &Carried) -> io::Result<SwitchRelease> {
        let mut follow = self.linked();
        follow.extend(linkable(&found.paths));
        let cleared: BTreeSet<String> = linkable(&found.paths).chain(linkable(&found.deleted)).collect();
        if !cleared.is_empty() {
            for release in [&self.old, &self.new] {
                Self::note(release, &cleared)?;
            }
            let mut new = Writer::at(&self.new)?;
            for path in cleared.iter().map(String::as_bytes) {
                if new.root.metadata(path)?.is_some_and(|found| !found.is_symlink()) {
                    // The vendor has not changed it, so it is the original of both.
                    for release in [&self.old, &self.new] {
                        copy(&new.root, &mut Writer::at(&carried::originals(release))?, path)?;
                    }
                }
                new.remove(path)?;
            }
            new.flush()?;
        }
        let data = self.switch.data.iter().cloned().chain(follow).collect();
        Ok(SwitchRelease { data, ..self.switch.clone() })
    }
}

/// Lets a staged release reach the site's files, if `accept` takes what was found. Returns what people should know.
pub(crate) fn stage(
    step: &StageRelease,
    switch: &SwitchRelease,
    accept: impl FnOnce(&Carried) -> Result<Vec<String>, Failure>,
) -> io::Result<Result<Vec<String>, Failure>> {
    let directory = Path::new(&switch.directory);
    let Some(releases) = Releases::of(switch, directory)? else {
        return data::share(switch, directory).map(Ok);
    };
    let _lock = releases.lock();
    releases.unlink(|path| !releases.old.join(path).is_symlink() || releases.new.join(path).is_symlink())?;
    let (staged, found) = releases.compare(Some(step))?;
    let mut notes = match accept(&found) {
        Ok(notes) => notes,
        refused => return Ok(refused),
    };
    if let Err(error) =
        Releases::note(&releases.new, &BTreeSet::new()).and_then(|()| staged.save(&releases.new))
    {
        tracing::warn!(%error, "the release could not be recorded, so the switch will read it again");
    }
    if let Err(error) = releases.note_date() {
        tracing::warn!(%error, "after a rollback, the site's files may be uncertain");
    }
    notes.extend(data::share(&releases.make_way(&found)?, directory)?);
    for (what, paths) in [
        ("files of the site follow the release", &found.paths),
        ("deleted files stay deleted", &found.deleted),
    ] {
        notes.extend((!paths.is_empty() && cfg!(unix)).then(|| format!("{what}: {}", shown(paths))));
    }
    Ok(Ok(notes))
}

/// Moves the site's files to a release, before the link is switched to it. Returns what people should know.
pub(crate) fn bring(switch: &SwitchRelease, directory: &Path) -> io::Result<Vec<String>> {
    let Some(releases) = Releases::of(switch, directory)? else { return data::bring(switch, directory) };
    let _lock = releases.lock();
    // The site has deleted it since staging, or a switch was cut off while it moved it.
    releases.unlink(|path| releases.new.join(path).is_symlink() && !releases.new.join(path).exists())?;
    let mut found = releases.pending()?;
    // The migration has replaced the link, or has made a file of its own there.
    let staged = Staged::of(&releases.new)?.filter(|staged| staged.replaces == releases.old);
    if let Some(staged) = &staged {
        let noted = carried::paths(&releases.new).unwrap_or_default();
        let is_the_migrations = |path: &Name| {
            let was_free =
                !staged.shipped.contains_key(path) || noted.contains(&*String::from_utf8_lossy(path));
            was_free
                && releases.new.join(path_of(path)).symlink_metadata().is_ok_and(|found| !found.is_symlink())
        };
        found.conflicts.extend(found.paths.extract_if(.., is_the_migrations));
    }
    let all = releases.make_way(&found)?;
    let mut notes = data::bring(&all, directory)?;
    if let Some(mut staged) = staged {
        staged.switched = Some(releases.new_now(&staged)?);
        staged.save(&releases.new)?;
    }
    let left = &left_behind(&found) | &found.conflicts;
    notes.extend((!left.is_empty()).then(|| {
        format!(
            "these changes of the site do not follow, and stay in {}: {}",
            releases.old.display(),
            shown(&left)
        )
    }));
    Ok(notes)
}
