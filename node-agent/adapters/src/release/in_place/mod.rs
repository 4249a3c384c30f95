//! A directory or file at a fixed path.
//!
//! The install command upgrades a copy, which it sees at that path: a virtualenv has its own path in its scripts. What it changes
//! there is the release's. A switch exchanges just those paths, and a rollback exchanges them back. All others are the site's, and
//! are never touched.

mod baseline;
mod build;
mod command;
mod digest;
mod legacy;
mod npm;
mod python;
mod single_file;
mod version_dir;

pub(super) use baseline::from_package_records;
pub(crate) use digest::is_same_build;

use super::{
    DIGEST, Doubtful, Kind, about, fail, note, remove,
    store::{SITE_FILES, place_in},
    stored,
    tree::{Exchange, Root, Scan},
};
use crate::trusted;
use lockkeeper_core::{
    decode::trimmed,
    observe::FileFacts,
    step::release::{InPlace, Release, version_in},
    tree::{Dated, Merged, Name, TreeChange, content, name},
};
use lockkeeper_platform::handle::path_of;
use std::{
    fs, io,
    path::{Path, PathBuf},
    time::UNIX_EPOCH,
};
use version_dir::{Pending, VersionDir};

/// Its release must be [`super::Held`].
pub(crate) struct Installation<'a> {
    pub release: &'a Release,
    pub spec: &'a InPlace,
}

/// What is known of an installation that has just been switched.
pub(super) struct Switched {
    /// Still holds the files that the switch did not need.
    pub copy: PathBuf,
    /// The installation when that copy was made.
    pub copied: Scan,
    /// What the switch did.
    pub change: TreeChange,
}

/// Removes a version's directory from a store. What may be the site's moves to `site_files`.
pub(super) fn discard_version(directory: PathBuf, site_files: &Path) -> io::Result<()> {
    VersionDir(directory).discard(site_files)
}

/// Settings and uploads lie nearer to the top than libraries do.
fn shallowest_first<'a>(paths: impl IntoIterator<Item = &'a Name>) -> Vec<&'a Name> {
    let mut paths = Vec::from_iter(paths);
    paths.sort_by_key(|path| name::upwards(path).count());
    paths
}

impl Installation<'_> {
    fn store(&self) -> &Path {
        Path::new(&self.release.store)
    }

    fn new_version(&self) -> VersionDir {
        VersionDir(stored(self.release, &self.release.version))
    }

    fn old_version(&self) -> VersionDir {
        VersionDir(stored(self.release, &self.release.replaces))
    }

    fn declared_data(&self) -> Vec<Name> {
        self.spec.data.iter().map(|path| path.as_bytes().to_vec()).collect()
    }

    /// The paths that no switch touches: mount points, and the declared data that exist.
    pub(super) fn data(&self) -> io::Result<Vec<Name>> {
        let (live, mut data) = (Root::at(&self.spec.path)?, Vec::new());
        let mut all = [live.mounts()?, self.declared_data()].concat();
        all.sort();
        for path in all {
            if !name::is_within(&path, &data) && live.has(&path)? {
                data.push(path);
            }
        }
        Ok(data)
    }

    /// What a sandbox has to show where, as (from, to), for a directory to look switched.
    pub(crate) fn as_switched(&self) -> io::Result<Vec<(PathBuf, PathBuf)>> {
        let (live, mut shown) = (
            Root::at(&self.spec.path)?,
            vec![(trusted::shown(&self.new_version().tree(0)), self.spec.path.clone().into())],
        );
        for path in self.data()? {
            if live.is_directory(&path)? {
                let path = Path::new(&self.spec.path).join(path_of(&path));
                shown.push((path.clone(), path));
            }
        }
        Ok(shown)
    }

    /// Lets a rollout use what a trial has staged: the sandbox has kept nothing from the host that the release may need.
    pub(crate) fn accept_trial_build(&self) -> io::Result<()> {
        remove(&self.new_version().confined())
    }

    pub(super) fn is_confined(&self) -> bool {
        self.new_version().confined().exists()
    }

    /// None if 0.3.0 has staged it.
    pub(super) fn switched(&self) -> io::Result<Option<Switched>> {
        let directory = self.new_version();
        let (copied, exchange) = (directory.copied()?, Exchange::finished(&directory.tree(1))?);
        Ok(copied.zip(exchange).map(|(copied, exchange)| Switched {
            copy: trusted::shown(&directory.tree(0)),
            copied,
            change: exchange.merged.change,
        }))
    }

    /// The switch to this version: staged for it, or left by the switch away from it. The newer one counts.
    fn pending(&self) -> io::Result<Option<Pending>> {
        let staged = self.new_version().pending(&self.release.replaces, false);
        let back = self.old_version().pending(&self.release.version, true)?;
        // A rollback needs no record of the upgrade that once brought the old version.
        let staged = if back.is_some() { staged.unwrap_or(None) } else { staged? };
        Ok(staged.into_iter().chain(back).max_by_key(|pending| pending.staged_at))
    }

    fn merged(&self, pending: &Pending) -> io::Result<Merged> {
        // The stamps only save reading files again.
        let known = pending.directory.copied().ok().flatten().unwrap_or_default().stamps;
        Root::at(&self.spec.path)?.merged(&pending.change, &self.data()?, known)
    }

    fn not_staged<T>(&self) -> io::Result<T> {
        let Release { version, replaces, .. } = self.release;
        fail(format!("the store of {} has no files that lead from {replaces} to {version}", self.spec.path))
    }

    /// Fails unless the staged files are as the install command left them.
    fn check_staged(&self) -> io::Result<()> {
        let directory = self.new_version();
        let Some(staged) = directory.staged()? else { return self.not_staged() };
        let (copy, mut found) = (Root::at(directory.tree(0))?, Scan::knowing(staged.stamps));
        for (path, edit) in staged.change.iter().filter(|(_, edit)| edit.incoming().is_some()) {
            found.add_path(&copy, path)?;
            if content(found.tree.get(path)) != content(edit.incoming()) {
                return fail(format!("{} was changed after staging", copy.show(path)));
            }
        }
        Ok(())
    }
}

impl Kind for Installation<'_> {
    fn installed(&self) -> io::Result<String> {
        if self.is_unfinished() {
            return fail(format!("a switch of {} has not finished", self.spec.path));
        }
        Ok(version_in(trimmed(&self.printed_version()?)).to_owned())
    }

    fn check(&self) -> io::Result<()> {
        let path = &self.spec.path;
        if fs::symlink_metadata(path).map_err(about(path))?.is_symlink() {
            return fail(format!("{path} is a link; use release.kind = \"directories\", or name its target"));
        }
        let is_source = |word: &&String| {
            word.starts_with('/')
                && word.contains(self.release.version.as_str())
                && !word.contains([' ', '*', '['])
                && !Path::new(word).starts_with(path)
        };
        for source in self.spec.install.iter().filter(is_source) {
            fs::metadata(source).map_err(about(source))?;
        }
        self.installer(&self.spec.install).map(drop)
    }

    fn stage(&self) -> io::Result<String> {
        self.build()
    }

    fn kept(&self) -> io::Result<()> {
        // The files are on their way, and the next switch sorts them first.
        if self.is_unfinished() {
            return Ok(());
        }
        match self.pending()? {
            Some(pending) => Exchange::check(&pending.change, &pending.directory.tree(pending.switches)),
            None if self.has_legacy_tree() => Ok(()),
            None => self.not_staged(),
        }
    }

    fn is_reusable(&self) -> bool {
        !self.is_confined() && self.is_unchanged()
    }

    fn is_unchanged(&self) -> bool {
        let directory = self.new_version();
        let same_inputs = directory.staged().ok().flatten().is_some_and(|staged| {
            staged.replaces == self.release.replaces.as_str()
                && self.inputs().is_ok_and(|now| now.all == staged.inputs)
        });
        same_inputs && directory.switches() == 0 && self.check_staged().is_ok()
    }

    fn recover(&self) -> io::Result<bool> {
        if !self.is_unfinished() {
            return self.recover_legacy();
        }
        Exchange::recover(self.store())?.iter().for_each(|text| note(text));
        Ok(true)
    }

    fn switch(&self) -> io::Result<()> {
        let pending = match self.pending()? {
            Some(pending) => pending,
            None => self.convert_legacy_tree()?,
        };
        let Pending { directory, switches, .. } = &pending;
        if *switches == 0 {
            self.check_staged()?;
        }
        // What has been in use is not a staged release any more.
        remove(&self.old_version().0.join(DIGEST))?;
        let exchange = Exchange {
            live: self.spec.path.clone().into(),
            incoming: directory.tree(*switches),
            outgoing: directory.tree(switches + 1),
            aside: place_in(
                &self.store().join(SITE_FILES),
                &format!("conflicts-with-{}", self.release.version),
            ),
            merged: self.merged(&pending)?,
        };
        exchange.run(self.store())?.iter().for_each(|text| note(text));
        Ok(())
    }

    fn preview(&self) -> io::Result<FileFacts> {
        if self.is_unfinished() {
            return Ok(FileFacts::unknown("a switch has not finished"));
        }
        let Some(pending) = self.pending()? else {
            return Ok(FileFacts::unknown("there is no record of the release's files"));
        };
        let Merged { change, mut conflicts } = self.merged(&pending)?;
        // A build gives another result each time, so one for the old version does not show that the site has changed its own.
        let began = pending.directory.copying().metadata().and_then(|found| found.modified());
        let is_built = |path: &Name| {
            let old = pending.change.get(path).and_then(|edit| edit.old.as_ref());
            old.zip(began.as_ref().ok()).is_some_and(|(old, began)| UNIX_EPOCH + old.modified >= *began)
                && (name::is_in_library(path) || change.get(path).is_some_and(|edit| edit.old.is_none()))
        };
        conflicts.retain(|path| pending.switches > 0 || !is_built(path));
        let set_aside = Root::at(&self.spec.path)?.show_all(&conflicts);
        Ok(FileFacts { set_aside, ..FileFacts::default() })
    }

    fn is_unfinished(&self) -> bool {
        Exchange::is_unfinished(self.store())
    }

    fn doubtful(&self) -> io::Result<Option<Doubtful>> {
        let directory = self.new_version();
        let (switches, mut staged) = (directory.switches(), directory.staged()?.unwrap_or_default());
        let data = self.declared_data();
        staged.doubtful.retain(|path| !name::is_within(path, &data));
        if switches % 2 == 1
            || staged.replaces != self.release.replaces.as_str()
            || staged.doubtful.is_empty()
        {
            return Ok(None);
        }
        let old = Dated { tree: directory.copied()?.unwrap_or_default().tree, ..Dated::default() };
        let likely = old.likely_the_sites(&staged.doubtful, &staged.baseline.shipped);
        let is_likely = !likely.is_empty();
        let paths = if is_likely { shallowest_first(likely) } else { shallowest_first(&staged.doubtful) };
        let (paths, kept) = (Root::at(&self.spec.path)?.show_all(paths), directory.tree(switches + 1));
        Ok(Some(Doubtful { paths, is_likely, kept: trusted::shown(&kept) }))
    }

    fn discard(&self, directory: &Path) -> io::Result<()> {
        VersionDir(directory.to_owned()).discard(&self.store().join(SITE_FILES))
    }
}
