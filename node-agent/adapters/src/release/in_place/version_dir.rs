//! What the store keeps of the upgrade to one version.
//!
//! `tree` is the upgraded copy. The first switch takes the new files from it and leaves the old ones in `1/tree`. A rollback takes
//! those and fills `2/tree`, and so on.

use crate::release::{
    DIGEST, note, record, remove,
    store::{PREVIOUS, place_in},
    tree::{Exchange, Scan, Stamps, Writer},
};
use lockkeeper_core::{
    tree::{Baseline, Content, Name, Tree, TreeChange, inverse, name},
    version::Version,
};
use serde::{Deserialize, Serialize};
use std::{
    collections::BTreeSet,
    fs, io,
    path::{Path, PathBuf},
};

const STAGED: &str = "staged";
const FIRST_SEEN: &str = "first-seen";
const COPIED: &str = "copied";

#[derive(Clone)]
pub(super) struct VersionDir(pub PathBuf);

/// What staging has found.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct Staged {
    /// In milliseconds since 1970.
    pub at: u64,
    /// The version from which the change leads.
    pub replaces: String,
    pub change: TreeChange,
    /// Of the upgraded copy.
    pub stamps: Stamps,
    /// What is known once this version is installed.
    pub baseline: Baseline,
    /// Files that the change takes out of use, and that may be the site's.
    pub doubtful: BTreeSet<Name>,
    /// The contents that are known to be of the old or the new release.
    pub disposable: BTreeSet<Content>,
    /// See [`super::digest::Inputs::all`].
    pub inputs: String,
}

/// The switch that a directory is ready for.
pub(super) struct Pending {
    pub directory: VersionDir,
    /// How many it has been through.
    pub switches: u32,
    pub change: TreeChange,
    pub staged_at: u64,
}

impl VersionDir {
    /// The files that are out of use after so many switches.
    pub(super) fn tree(&self, switches: u32) -> PathBuf {
        if switches == 0 { self.0.join("tree") } else { self.0.join(format!("{switches}/tree")) }
    }

    pub(super) fn switches(&self) -> u32 {
        (1..).take_while(|nth| Exchange::has_finished(&self.tree(*nth))).last().unwrap_or(0)
    }

    /// Exists if `tree` was made as a copy. Otherwise it is an installation that 0.3.0 has moved there.
    pub(super) fn copying(&self) -> PathBuf {
        self.0.join("copying")
    }

    /// Exists if a sandbox may have kept some of the install command's work from the host.
    pub(super) fn confined(&self) -> PathBuf {
        self.0.join("confined")
    }

    /// The time by the clock of the store's file system.
    pub(super) fn now(&self) -> io::Result<std::time::SystemTime> {
        crate::trusted::write(&self.0.join("clock"), b"")?.metadata()?.modified()
    }

    pub(super) fn is_recorded(&self) -> bool {
        self.0.join(STAGED).exists()
    }

    pub(super) fn staged(&self) -> io::Result<Option<Staged>> {
        record::read(&self.0.join(STAGED))
    }

    pub(super) fn record_staged(&self, staged: &Staged) -> io::Result<()> {
        record::write(&self.0.join(STAGED), staged)
    }

    /// The installation when it was copied.
    pub(super) fn copied(&self) -> io::Result<Option<Scan>> {
        record::read(&self.0.join(COPIED))
    }

    pub(super) fn record_copied(&self, copied: &Scan) -> io::Result<()> {
        record::write(&self.0.join(COPIED), copied)
    }

    /// The installation at the first staging that began from this version, which may be `now`.
    /// What has changed since is the site's work.
    pub(super) fn first_seen(&self, now: &Tree) -> io::Result<Tree> {
        let file = self.0.join(FIRST_SEEN);
        record::read(&file)?.map_or_else(|| record::write(&file, now).map(|()| now.clone()), Ok)
    }

    /// The next switch, if it leads here from `other`, or `back` there.
    pub(super) fn pending(self, other: &Version, back: bool) -> io::Result<Option<Pending>> {
        let switches = self.switches();
        if (switches % 2 == 1) != back {
            return Ok(None);
        }
        let is_previous =
            || fs::read_to_string(self.0.with_file_name(PREVIOUS)).is_ok_and(|found| found == other.as_str());
        let staged = match self.staged() {
            // The journal of the last switch has all that its rollback needs.
            Err(_) | Ok(None) if back && is_previous() => {
                Some(Staged { replaces: other.to_string(), ..Staged::default() })
            }
            staged => staged?,
        };
        let Some(staged) = staged.filter(|staged| staged.replaces == other.as_str()) else {
            return Ok(None);
        };
        let last = Exchange::finished(&self.tree(switches))?;
        let change = last.map_or(staged.change, |last| inverse(last.merged.change));
        Ok(Some(Pending { directory: self, switches, change, staged_at: staged.at }))
    }

    /// Removes the directory. Files that have been in the installation move to `site_files`, unless a release brought them.
    pub(super) fn discard(&self, site_files: &Path) -> io::Result<()> {
        remove(&self.0.join(DIGEST))?;
        let disposable = self.staged().ok().flatten().unwrap_or_default().disposable;
        if self.copying().exists() {
            remove(&self.tree(0))?;
        }
        for tree in (0..=self.switches()).map(|nth| self.tree(nth)).filter(|tree| tree.exists()) {
            let (mut files, mut found) = (Writer::at(&tree)?, Scan::default());
            if !disposable.is_empty() {
                found.add_tree(&files.root, b"", &|_| false)?;
            }
            for (path, entry) in found.tree.iter().rev() {
                if entry.is_directory() {
                    files.remove_if_empty(path)?;
                } else if disposable.contains(&entry.content) || name::is_byte_code(path) {
                    files.remove(path)?;
                }
            }
            if files.root.has(b"")? {
                let kept = place_in(
                    site_files,
                    &format!("left-by-{}", self.0.file_name().unwrap_or_default().display()),
                );
                record::make_directory(site_files)?;
                record::rename(&tree, &kept)?;
                note(&format!(
                    "{} keeps replaced files that may be the site's; delete it when nobody needs them",
                    crate::trusted::shown(&kept).display()
                ));
            }
        }
        remove(&self.0)
    }
}
