//! Files that a migration writes: saved before it, while the database is as in its backup, and put back by a rollback.

use super::{
    in_place::Installation,
    record, remove,
    store::{Held, SITE_FILES, place_in},
    tree::{Exchange, Root, Scan, Stamps, Writer, name_of},
};
use crate::{files::wildcard, trusted};
use lockkeeper_core::{
    ids::{RolloutId, StepId},
    observe::FileFacts,
    plan::trial::WrittenFiles,
    step::release::{Release, ReleaseKind},
    tree::{self, Change, Content, Entry, Name, content, name},
};
use lockkeeper_platform::handle::path_of;
use serde::{Deserialize, Serialize};
use std::{
    collections::BTreeSet,
    fs, io,
    path::{Path, PathBuf},
};

/// In the agent's data directory, with a directory for each rollout.
const DIRECTORY: &str = "migration-files";
const BEFORE: &str = "before";
/// The change that takes the migration's back. It is recorded before anybody else writes.
const UNDO: &str = "undo";
/// Names an attempt whose migration command has not begun.
const NOT_BEGUN: &str = "not-begun";
const SAVED: &str = "saved";
const TAKEN_OUT: &str = "rolled-back/tree";

/// The files of one migration on this host.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct MigrationFiles {
    directory: PathBuf,
    site_files: PathBuf,
}

/// What is watched, and how it was. Paths begin at `/`.
#[derive(Default, Serialize, Deserialize)]
struct Before {
    /// From the trial.
    listed: BTreeSet<Name>,
    complete: bool,
    /// Watched as a whole if the list is not complete, with the staged copy that has most of its files already.
    installation: Option<(Name, PathBuf)>,
    /// Its data, and the files that a switch back replaces anyway.
    skipped: BTreeSet<Name>,
    found: Scan,
}

impl Before {
    fn scan(&self, root: &Root, known: Stamps) -> io::Result<Scan> {
        let mut found = Scan::knowing(known);
        for top in self.listed.iter().chain(self.installation.iter().map(|(top, _)| top)) {
            name::upwards(top).skip(1).try_for_each(|above| found.add_path(root, above))?;
            let is_skipped = |path: &[u8]| {
                self.skipped.contains(path) || name::is_by_product(path.get(top.len()..).unwrap_or_default())
            };
            found.add_tree(root, top, &is_skipped)?;
        }
        found.tree.retain(|_, entry| entry.content != Content::Special);
        Ok(found)
    }

    /// A path's name in the installation.
    fn inside<'p>(&self, path: &'p [u8]) -> Option<&'p [u8]> {
        path.strip_prefix(self.installation.as_ref()?.0.as_slice())?.strip_prefix(b"/")
    }
}

/// This member may have a link on the way where the trial's has none.
fn resolved(path: &Path) -> Name {
    let real = path.parent().and_then(|parent| Some(trusted::resolve(parent).ok()?.join(path.file_name()?)));
    name_of(real.as_deref().unwrap_or(path))
}

fn of_rollout(data_dir: &Path, rollout: RolloutId) -> PathBuf {
    data_dir.join(DIRECTORY).join(rollout.0.to_string())
}

impl MigrationFiles {
    pub(crate) fn new(data_dir: &Path, rollout: RolloutId, step: StepId) -> Self {
        Self {
            directory: of_rollout(data_dir, rollout).join(step.0.to_string()),
            site_files: data_dir.join(SITE_FILES),
        }
    }

    /// Those that have been saved in a rollout and not put back, the last first.
    pub(crate) fn all(data_dir: &Path, rollout: RolloutId) -> Vec<Self> {
        let entries = fs::read_dir(of_rollout(data_dir, rollout)).into_iter().flatten().flatten();
        let steps: BTreeSet<u32> =
            entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok()).collect();
        steps
            .into_iter()
            .rev()
            .map(|step| Self::new(data_dir, rollout, StepId(step)))
            .filter(Self::is_saved)
            .collect()
    }

    /// Removes those of all earlier rollouts, unless a rollback that was broken off has left files of the site there.
    pub(crate) fn remove_before(data_dir: &Path, needed_from: RolloutId) -> io::Result<()> {
        let entries = fs::read_dir(data_dir.join(DIRECTORY)).into_iter().flatten().flatten();
        let rollouts = entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok().map(RolloutId));
        for rollout in rollouts.filter(|rollout| *rollout < needed_from) {
            if !Self::all(data_dir, rollout).iter().any(|files| files.directory.join(TAKEN_OUT).exists()) {
                remove(&of_rollout(data_dir, rollout))?;
            }
        }
        Ok(())
    }

    fn is_saved(&self) -> bool {
        self.directory.join(BEFORE).exists()
    }

    fn before(&self) -> io::Result<Before> {
        Ok(record::read(&self.directory.join(BEFORE))?.unwrap_or_default())
    }

    /// Work of an attempt that was given up may still be running.
    fn lock(&self) -> io::Result<fs::File> {
        record::make_directory(&self.directory)?;
        let lock = fs::File::open(&self.directory)?;
        lock.lock().map(|()| lock)
    }

    /// Call it before starting the task in which an attempt switches, [saves](Self::save) and migrates.
    pub(crate) fn announce(&self, attempt: &str) -> io::Result<()> {
        record::write(&self.directory.join(NOT_BEGUN), &attempt)
    }

    /// Whether that attempt is known not to have reached its migration command.
    pub(crate) fn has_not_begun(&self, attempt: &str) -> bool {
        record::read::<String>(&self.directory.join(NOT_BEGUN))
            .is_ok_and(|found| found.as_deref() == Some(attempt))
    }

    /// Call it just before the migration, with `installed` switched to. One that is resumed keeps what its first attempt saved.
    pub(crate) fn save(&self, written: &WrittenFiles, installed: Option<&Release>) -> io::Result<()> {
        let _lock = self.lock()?;
        self.save_once(written, installed.map(Held::open).as_deref())?;
        remove(&self.directory.join(NOT_BEGUN))?;
        lockkeeper_platform::fs::sync_directory(&self.directory)
    }

    fn save_once(&self, written: &WrittenFiles, installed: Option<&Release>) -> io::Result<()> {
        remove(&self.directory.join(UNDO))?;
        if self.is_saved() {
            return Ok(());
        }
        [SAVED, "rolled-back"].iter().try_for_each(|left| remove(&self.directory.join(left)))?;
        let mut listed = BTreeSet::new();
        for path in written.paths.iter().map(Path::new) {
            listed.insert(resolved(path));
            if path.file_stem().is_some_and(|stem| stem == "*") {
                listed.extend(wildcard::files(path)?.iter().map(|file| resolved(file)));
            }
        }
        let (mut before, mut copied) =
            (Before { listed, complete: written.complete, ..Before::default() }, Scan::default());
        if let Some(release @ Release { kind: ReleaseKind::InPlace(spec), .. }) =
            installed.filter(|_| !written.complete)
            && let installation = (Installation { release, spec })
            && let Some(switched) = installation.switched()?
        {
            let top = resolved(Path::new(&spec.path));
            let replaced = switched
                .change
                .into_iter()
                .filter(|(_, edit)| edit.incoming().is_some())
                .map(|(path, _)| path);
            before.skipped =
                replaced.chain(installation.data()?).map(|path| name::join(&top, &path)).collect();
            before.skipped.retain(|path| !before.listed.contains(path));
            (before.installation, copied) = (Some((top, switched.copy)), switched.copied);
        }
        let (root, mut saved) = (Root::at("/")?, Writer::at(&self.directory.join(SAVED))?);
        before.found = before.scan(&root, copied.stamps)?;
        for (path, entry) in before.found.tree.iter().filter(|(_, entry)| !entry.is_directory()) {
            let in_copy = before.inside(path).is_some_and(|inside| copied.tree.get(inside) == Some(entry));
            if !in_copy && let Some(file) = root.open(path)? {
                saved.copy(path, &file)?;
            }
        }
        saved.flush()?;
        record::write(&self.directory.join(BEFORE), &before)
    }

    fn undo(&self, before: &Before) -> io::Result<Change> {
        if let Some(undo) = record::read(&self.directory.join(UNDO))? {
            return Ok(undo);
        }
        let (root, began) = (Root::at("/")?, self.directory.join(BEFORE).metadata()?.modified()?);
        let mut undo = tree::diff(&before.scan(&root, before.found.stamps.clone())?.tree, &before.found.tree);
        let saved: BTreeSet<&Content> = before.found.tree.values().map(|entry| &entry.content).collect();
        for (path, edit) in undo.iter_mut().filter(|(_, edit)| edit.new.is_none()) {
            // An older file was moved here from a place that was not watched. It is the site's, so its removal is a conflict.
            let is_older = root
                .metadata(path)?
                .is_some_and(|found| found.created().is_ok_and(|created| created < began));
            if let Some(moved) = edit.old.as_mut().filter(|old| is_older && !saved.contains(&old.content)) {
                moved.content = Content::Special;
            }
        }
        Ok(undo)
    }

    /// Records what the migration has changed, unless that has been done.
    pub(crate) fn finish(&self) -> io::Result<()> {
        let _lock = self.lock()?;
        if !self.is_saved() || self.directory.join(UNDO).exists() {
            return Ok(());
        }
        let before = self.before()?;
        let (undo, mut saved) = (self.undo(&before)?, Writer::at(&self.directory.join(SAVED))?);
        for (path, edit) in undo.iter().filter(|(_, edit)| edit.incoming().is_some()) {
            if let (Some(inside), Some((_, copy)), false) =
                (before.inside(path), &before.installation, saved.root.has(path)?)
                && let Some(file) = Root::at(copy)?.open(inside)?
            {
                saved.replace(path, &file)?;
                // The store may lie in a directory of the application's account.
                if content(saved.root.entry(path)?.as_ref()) != content(edit.incoming()) {
                    saved.remove(path)?;
                }
            }
        }
        record::write(&self.directory.join(UNDO), &undo)
    }

    /// Returns what people should know.
    pub(crate) fn put_back(&self) -> io::Result<Option<String>> {
        self.finish()?;
        let (_lock, outgoing) = (self.lock()?, self.directory.join(TAKEN_OUT));
        let mut note = Exchange::recover(&self.directory)?;
        if self.is_saved() && !Exchange::has_finished(&outgoing) {
            let merged = Root::at("/")?.merged(&self.undo(&self.before()?)?, &[], Stamps::new())?;
            let (incoming, aside) =
                (self.directory.join(SAVED), place_in(&self.site_files, "changed-after-migration"));
            note = Exchange { live: "/".into(), incoming, outgoing: outgoing.clone(), aside, merged }
                .run(&self.directory)?;
        }
        // They may have been made of files that no trial has seen.
        if outgoing.exists() {
            record::make_directory(&self.site_files)?;
            record::rename(&outgoing, &place_in(&self.site_files, "written-by-migration"))?;
        }
        remove(&self.directory.join(BEFORE))?;
        Ok(note)
    }

    /// Adds what [`Self::put_back`] would do. Returns whether that covers all that the migration is known to write.
    pub(crate) fn preview(&self, facts: &mut FileFacts) -> io::Result<bool> {
        let before = self.before()?;
        for (path, edit) in self.undo(&before)? {
            if edit.old == edit.new || [&edit.old, &edit.new].into_iter().flatten().all(Entry::is_directory) {
                continue;
            }
            // Through links, because data directories are at the new release until it is switched back.
            let path = Path::new("/").join(path_of(&path));
            let now = Root::at(&path).map_or(Ok(None), |file| file.entry(b""))?;
            if edit.conflicts_with(now.as_ref()) {
                facts.set_aside.push(path.display().to_string());
            } else if content(now.as_ref()) == content(edit.old.as_ref()) {
                facts.put_back.push(path.display().to_string());
            }
        }
        Ok(before.complete)
    }
}
