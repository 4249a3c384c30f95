//! Files that a migration writes: saved before it, while the database is as in its backup, and put back by a rollback.

mod added;
mod before;
mod offer;
mod receive;
mod renames;
mod scope;
#[cfg(unix)]
pub(super) mod watch;

pub(crate) use offer::Offer;
pub(crate) use scope::{Scope, is_temporary};

use super::{
    in_place::Installation,
    record, remove,
    store::{Held, SITE_FILES, place_in},
    tree::{Exchange, Root, Scan, Writer, name_of},
};
use crate::{files::wildcard, trusted};
use before::{BEFORE, Before, JOURNAL};
use lockkeeper_core::{
    ids::{RolloutId, StepId},
    observe::FileFacts,
    plan::trial::WrittenFiles,
    step::release::{Release, ReleaseKind},
    tree::{self, Content, Name, Tree, TreeChange, TreeEntry, content, name},
};
use lockkeeper_platform::{fs::MetadataExt as _, handle::path_of};
use serde::{Deserialize, Serialize};
use std::{
    collections::BTreeSet,
    fs, io,
    path::{Path, PathBuf},
};

/// In the agent's data directory, with a directory for each rollout.
const DIRECTORY: &str = "migration-files";
/// Written just before an attempt begins, and never removed.
const BEGAN: &str = "began";
/// Exists if all that the last attempt changed is known. It outlasts a rollback.
const COVERED: &str = "covered";
/// The change that takes the migration's back. It is recorded before anybody else writes.
const UNDO: &str = "undo";
/// Names an attempt whose migration command has not begun.
const NOT_BEGUN: &str = "not-begun";
const SAVED: &str = "saved";
const TAKEN_OUT: &str = "rolled-back/tree";

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct MigrationFiles {
    directory: PathBuf,
    site_files: PathBuf,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Saves {
    pub(crate) files: MigrationFiles,
    pub(crate) written: WrittenFiles,
    /// None if the list is enough, or the command cannot be traced.
    #[serde(default)]
    pub(crate) watch: Option<FileWatch>,
}

impl Saves {
    /// Call it in the process that is about to become the migration's command.
    pub(super) fn carry_out(&self, installed: Option<&Release>) -> io::Result<()> {
        self.files.save(&self.written, installed)?;
        #[cfg(unix)]
        if let Some(watch) = &self.watch {
            watch::start(&self.files, watch)?;
        }
        Ok(())
    }
}

/// How a migration is watched for the files that it changes.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct FileWatch {
    pub(crate) scope: Scope,
    /// Where the watcher waits for the command.
    pub(crate) socket: String,
    /// What the command tells it there. Only the agent has it, because a task's argument is public.
    #[serde(skip)]
    pub(crate) token: String,
}

/// This member may have a link on the way where the trial's has none.
fn resolved(path: &Path) -> Name {
    let real = path.parent().and_then(|parent| Some(trusted::resolve(parent).ok()?.join(path.file_name()?)));
    name_of(real.as_deref().unwrap_or(path))
}

/// The paths of a trial's list, with the files that its patterns stand for.
fn expanded(paths: &[String]) -> io::Result<BTreeSet<Name>> {
    let mut all = BTreeSet::new();
    for path in paths.iter().map(Path::new) {
        all.insert(resolved(path));
        if path.file_stem().is_some_and(|stem| stem == "*") {
            all.extend(wildcard::files(path)?.iter().map(|file| resolved(file)));
        }
    }
    Ok(all)
}

/// A link cannot be told from another by its inode, and costs nothing to copy.
fn save_links(root: &Root, found: &Tree, saved: &mut Writer) -> io::Result<()> {
    for (path, _) in found.iter().filter(|(_, entry)| matches!(entry.content, Content::Link(_))) {
        if let (false, Some(link)) = (saved.root.has(path)?, root.open(path)?) {
            saved.replace(path, &link)?;
        }
    }
    Ok(())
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
        Self::of_steps(data_dir, rollout).filter(Self::is_saved).collect()
    }

    /// Whether a migration has run here of which not all changes to files are known.
    pub(crate) fn has_unknown(data_dir: &Path, rollout: RolloutId) -> bool {
        let is_unknown = |files: Self| {
            [BEGAN, NOT_BEGUN, COVERED].map(|mark| files.directory.join(mark).exists())
                == [true, false, false]
        };
        Self::of_steps(data_dir, rollout).any(is_unknown)
    }

    fn of_steps(data_dir: &Path, rollout: RolloutId) -> impl Iterator<Item = Self> {
        let entries = fs::read_dir(of_rollout(data_dir, rollout)).into_iter().flatten().flatten();
        let steps: BTreeSet<u32> =
            entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok()).collect();
        steps.into_iter().rev().map(move |step| Self::new(data_dir, rollout, StepId(step)))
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
        Before::read(&self.directory)
    }

    /// Work of an attempt that was given up may still be running.
    fn lock(&self) -> io::Result<fs::File> {
        record::make_directory(&self.directory)?;
        let lock = fs::File::open(&self.directory)?;
        lock.lock().map(|()| lock)
    }

    /// Call it before each attempt, also if nothing is saved.
    pub(crate) fn begin(&self) -> io::Result<()> {
        remove(&self.directory.join(COVERED))?;
        record::write(&self.directory.join(BEGAN), &())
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
        self.clear()?;
        let listed = expanded(&written.paths)?;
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
        for top in expanded(&written.moved)? {
            if !before.covers(&top) {
                before.add(before.index(&root, &top, true)?);
            }
        }
        save_links(&root, &before.found.tree, &mut saved)?;
        saved.flush()?;
        record::write(&self.directory.join(BEFORE), &before)
    }

    /// Removes what is left of files that have been put back.
    fn clear(&self) -> io::Result<()> {
        [SAVED, UNDO, JOURNAL, added::ADDED, "rolled-back"]
            .iter()
            .try_for_each(|left| remove(&self.directory.join(left)))
    }

    fn undo(&self, before: &Before) -> io::Result<TreeChange> {
        if let Some(undo) = record::read(&self.directory.join(UNDO))? {
            return Ok(undo);
        }
        let (root, began) = (Root::at("/")?, self.directory.join(BEFORE).metadata()?.modified()?);
        let mut undo = tree::diff(&before.scan(&root, before.found.stamps.clone())?.tree, &before.found.tree);
        let saved: BTreeSet<&Content> = before.found.tree.values().map(|entry| &entry.content).collect();
        let known: BTreeSet<u64> = before.found.stamps.keys().map(|stamp| stamp.inode).collect();
        for (path, edit) in undo.iter_mut().filter(|(_, edit)| edit.new.is_none()) {
            // An older file was moved here from a place that was not watched. It is the site's, so its removal is a conflict.
            let is_older = root.metadata(path)?.is_some_and(|found| {
                !known.contains(&found.ino()) && found.created().is_ok_and(|created| created < began)
            });
            if let Some(moved) = edit.old.as_mut().filter(|old| is_older && !saved.contains(&old.content)) {
                moved.content = Content::Special;
            }
        }
        Ok(undo)
    }

    /// Records what the migration has changed, unless that has been done.
    pub(crate) fn finish(&self) -> io::Result<()> {
        let _lock = self.lock()?;
        self.record_undo()
    }

    fn record_undo(&self) -> io::Result<()> {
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
        self.record_added()?;
        if before.complete {
            record::write(&self.directory.join(COVERED), &())?;
        }
        record::write(&self.directory.join(UNDO), &undo)
    }

    /// Returns what people should know.
    pub(crate) fn put_back(&self) -> io::Result<Option<String>> {
        self.finish()?;
        let (_lock, outgoing) = (self.lock()?, self.directory.join(TAKEN_OUT));
        let mut note = Exchange::recover(&self.directory)?;
        if self.is_saved() {
            let (before, incoming) = (self.before()?, self.directory.join(SAVED));
            let (mut undo, mut live) = (self.undo(&before)?, Writer::at("/".as_ref())?);
            let renames = renames::of(&undo, &before, &Root::at(&incoming)?)?;
            if !Exchange::has_finished(&outgoing) {
                if renames.iter().any(|rename| rename.from.is_none()) {
                    remove(&self.directory.join(COVERED))?;
                }
                renames::park(&renames, &mut undo, &mut live)?;
                let merged = Root::at("/")?.merged(&undo, &[], before.found.stamps)?;
                let aside = place_in(&self.site_files, "changed-after-migration");
                note = Exchange { live: "/".into(), incoming, outgoing: outgoing.clone(), aside, merged }
                    .run(&self.directory)?;
            }
            renames::finish(&renames, &mut Writer::at("/".as_ref())?, &mut Writer::at(&outgoing)?)?;
            // The old release does not need this.
            if let Err(error) = self.take_out_added() {
                tracing::warn!(%error, "files of the migration stay in the new release");
            }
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
        let undo = self.undo(&before)?;
        let renames = renames::of(&undo, &before, &Root::at(self.directory.join(SAVED))?)?;
        let lost = BTreeSet::from_iter(
            renames.iter().filter(|rename| rename.from.is_none()).map(|rename| &rename.to),
        );
        let renamed = BTreeSet::from_iter(renames.iter().filter_map(|rename| rename.from.as_ref()));
        let mut now = Scan::knowing(before.found.stamps.clone());
        for (name, edit) in &undo {
            if edit.old == edit.new
                || [&edit.old, &edit.new].into_iter().flatten().all(TreeEntry::is_directory)
            {
                continue;
            }
            // Through links, because data directories are at the new release until it is switched back.
            let path = Path::new("/").join(path_of(name));
            let is_moved_on =
                path.is_symlink() && !matches!(content(edit.old.as_ref()), Some(Content::Link(_)));
            let place =
                if is_moved_on { trusted::resolve(&path).unwrap_or(path.clone()) } else { path.clone() };
            now.tree.clear();
            Root::at(&place).map_or(Ok(()), |file| now.add_path(&file, b""))?;
            let now = now.tree.get(b"".as_slice());
            // The application goes on writing to its logs and caches. Their later content is kept, like that of any conflict.
            let matters = !renamed.contains(name) && !name::is_log(name) && !name::is_in_cache(name);
            if lost.contains(name) || (matters && edit.conflicts_with(now)) {
                facts.set_aside.push(path.display().to_string());
            } else if edit.conflicts_with(now) || content(now) == content(edit.old.as_ref()) {
                facts.put_back.push(path.display().to_string());
            }
        }
        Ok(before.complete)
    }
}
