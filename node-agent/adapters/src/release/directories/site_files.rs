//! Finds the site's files in the release directory in use, so that they can follow a switch. Changes nothing.

use super::{
    listing::{self, Depth, since_1970},
    stage,
};
use crate::{
    files::carried,
    release::{
        in_place::from_package_records,
        record,
        tree::{Scan, Stamps, mount_points, name_of},
    },
    trusted,
};
use lockkeeper_core::{
    step::action::{StageRelease, SwitchRelease},
    tree::{self, Baseline, Carried, Content, Dated, InstallEffect, Name, Tree, name},
};
use lockkeeper_platform::fs::file_id;
use serde::{Deserialize, Serialize};
use std::{
    collections::BTreeSet,
    io,
    path::{Path, PathBuf},
    time::Duration,
};

/// Among the notes of a release that Lockkeeper has not staged.
pub(super) const IN_USE_SINCE: &str = "in-use-since";

/// What staging has found out. It lies beside the new release.
#[derive(Default, Serialize, Deserialize)]
pub(in crate::release) struct Staged {
    /// The new release, before it got any file of the site.
    pub shipped: Tree,
    /// Its settings that the site had written into it by then.
    pub customised: BTreeSet<Name>,
    /// The release that was in use, and what that had brought.
    pub replaces: PathBuf,
    pub baseline: Baseline,
    /// The conflicts that were known.
    pub conflicts: BTreeSet<Name>,
    /// The new release at the switch, with what the migration has written into it.
    pub switched: Option<Tree>,
    /// Of both releases.
    pub stamps: Stamps,
}

impl Staged {
    fn file(release: &Path) -> PathBuf {
        carried::notes(release).join("staged")
    }

    /// None also if another directory has taken the release's place.
    pub(in crate::release) fn of(release: &Path) -> io::Result<Option<Self>> {
        carried::paths(release).map_or(Ok(None), |_| record::read(&Self::file(release)))
    }

    pub(super) fn save(&self, release: &Path) -> io::Result<()> {
        record::write(&Self::file(release), self)
    }
}

/// The release in use, and the one that is to get its files. Their paths have no links.
pub(super) struct Releases<'a> {
    pub switch: &'a SwitchRelease,
    pub old: PathBuf,
    pub new: PathBuf,
}

/// Tells the base of a merge that what the vendor had at these paths is unknown.
fn without(mut shipped: Tree, customised: &BTreeSet<Name>) -> Tree {
    for (_, entry) in shipped.iter_mut().filter(|(path, _)| customised.contains(*path)) {
        entry.content = Content::Special;
    }
    shipped
}

impl<'a> Releases<'a> {
    /// None unless they are two directories.
    pub(super) fn of(switch: &'a SwitchRelease, new: &Path) -> io::Result<Option<Self>> {
        if !Path::new(&switch.link).is_dir() || !new.is_dir() {
            return Ok(None);
        }
        let (old, new) = (trusted::resolve(Path::new(&switch.link))?, trusted::resolve(new)?);
        Ok((old != new).then_some(Self { switch, old, new }))
    }

    /// The noted paths at which both releases reach the same file.
    pub(super) fn linked(&self) -> BTreeSet<String> {
        let noted = [&self.old, &self.new].into_iter().flat_map(|release| carried::paths(release)).flatten();
        let id = |release: &Path, path: &String| file_id(&release.join(path)).ok();
        noted.filter(|path| id(&self.old, path).is_some_and(|old| Some(old) == id(&self.new, path))).collect()
    }

    /// The declared data, and `more` paths that follow in any case.
    fn data(&self, more: impl IntoIterator<Item = String>) -> BTreeSet<Name> {
        self.switch.data.iter().cloned().chain(more).map(String::into_bytes).collect()
    }

    /// The topmost mounts in the release in use, outside `data`. They are the site's, whatever they hold.
    fn mounts(&self, data: &BTreeSet<Name>) -> io::Result<BTreeSet<Name>> {
        let all = mount_points()?;
        let inside = all.iter().filter_map(|mount| mount.strip_prefix(&self.old).ok()).map(name_of);
        let inside: BTreeSet<Name> = inside.filter(|mount| !mount.is_empty()).collect();
        let is_topmost = |mount: &&Name| {
            !data.contains(*mount)
                && !name::upwards(mount).skip(1).any(|above| data.contains(above) || inside.contains(above))
        };
        Ok(inside.iter().filter(is_topmost).cloned().collect())
    }

    /// The release in use. What neither `baseline` nor `new` has is the site's, so such a directory is not read.
    fn live(
        &self,
        baseline: Option<&Baseline>,
        new: &Tree,
        data: &BTreeSet<Name>,
        known: &mut Scan,
    ) -> io::Result<Dated> {
        let of_old = baseline.into_iter().flat_map(|known| known.shipped.keys().chain(&known.undecided));
        let entered: BTreeSet<&[u8]> = of_old.chain(data).flat_map(|path| name::upwards(path)).collect();
        let depth = |path: &[u8]| match baseline {
            _ if data.contains(path) => Depth::Name,
            _ if new.contains_key(path) => Depth::Content,
            Some(known) if known.shipped.contains_key(path) => Depth::Content,
            Some(_) if !entered.contains(path) => Depth::Name,
            _ => Depth::Dates,
        };
        listing::live(&self.old, &depth, known)
    }

    /// Where the release in use was copied from, if that is still there.
    fn old_source(&self, step: &StageRelease) -> Option<PathBuf> {
        let (before, after) =
            Path::new(&step.directory).file_name()?.to_str()?.split_once(step.version.as_str())?;
        let version = self.old.file_name()?.to_str()?.strip_prefix(before)?.strip_suffix(after)?;
        let source = step.source.replace(step.version.as_str(), version);
        let is_other =
            source != step.source && Path::new(&source).canonicalize().is_ok_and(|real| real != self.old);
        Some(PathBuf::from(source)).filter(|source| is_other && source.is_dir())
    }

    /// What the release in use has brought, by Lockkeeper's record of it or by its source.
    fn recorded(&self, step: Option<&StageRelease>, known: &mut Scan) -> io::Result<Option<Tree>> {
        if let Some(staged) = Staged::of(&self.old)? {
            known.stamps.extend(staged.stamps);
            return Ok(Some(without(staged.shipped, &staged.customised)));
        }
        let source = step.and_then(|step| self.old_source(step));
        let source = source.map(|source| listing::shipped(&source, Depth::Content, known)).transpose()?;
        Ok(source.map(|source| {
            let customised = source.customised();
            without(source.tree, &customised)
        }))
    }

    /// The same by the records of package managers, and by dates.
    fn inferred(&self, live: &Dated, new: &Tree) -> io::Result<Baseline> {
        let mut baseline = Baseline { undecided: live.tree.keys().cloned().collect(), ..Baseline::default() };
        let written = new.keys().cloned().collect();
        let trees = InstallEffect { before: &live.tree, after: new, written: &written };
        from_package_records(&mut baseline, trees, &self.old, &self.new)?;
        live.decide(&mut baseline, new, self.in_use_since()?);
        Ok(baseline)
    }

    /// When the release in use was first put into use. A rollback makes its link anew.
    pub(super) fn in_use_since(&self) -> io::Result<Duration> {
        let file = carried::notes(&self.old).join(IN_USE_SINCE);
        let noted = carried::paths(&self.old).map_or(Ok(None), |_| record::read(&file))?;
        let linked = since_1970(Path::new(&self.switch.link).symlink_metadata()?.modified());
        Ok(noted.or(linked).unwrap_or_default())
    }

    /// Compares the two from scratch.
    pub(super) fn compare(&self, step: Option<&StageRelease>) -> io::Result<(Staged, Carried)> {
        let mut known = Scan::knowing(Staged::of(&self.new)?.unwrap_or_default().stamps);
        let new = listing::shipped(&self.new, Depth::Content, &mut known)?;
        // Members that share their release directories find what the first of them has moved.
        let moved = self
            .linked()
            .into_iter()
            .filter(|path| self.old.join(path).is_symlink() && !self.new.join(path).is_symlink());
        let data = self.data(moved);
        let mounts = self.mounts(&data)?;
        let data = &data | &mounts;

        let is_assembled = step.is_some_and(|step| step.assembly.is_some());
        let recorded = if is_assembled { None } else { self.recorded(step, &mut known)? };
        let recorded = recorded.map(|shipped| Baseline { shipped, ..Baseline::default() });
        let live = self.live(recorded.as_ref(), &new.tree, &data, &mut known)?;
        let baseline = match recorded {
            Some(recorded) => recorded,
            // The new release was made of all that the old one has, except for logs.
            None if is_assembled => {
                let taken =
                    live.tree.keys().filter(|path| !name::is_log(path) || new.tree.contains_key(*path));
                let (both, old): (Vec<_>, Vec<_>) =
                    taken.cloned().partition(|path| new.tree.contains_key(path));
                let shipped =
                    both.into_iter().filter_map(|path| Some((path.clone(), live.tree.get(&path)?.clone())));
                Baseline { shipped: shipped.collect(), undecided: old.into_iter().collect() }
            }
            None => self.inferred(&live, &new.tree)?,
        };
        let mut carried = tree::carry(&baseline, &live.tree, &new.tree, &data);
        carried.paths.extend(mounts);
        carried.uncertain.retain(|_| !is_assembled);

        // A copy does not keep the dates of its source.
        let source = step.map(|step| Path::new(&step.source)).filter(|source| source.is_dir());
        let source = source.map(|source| listing::shipped(source, Depth::Dates, &mut known)).transpose()?;
        let (dated, conflicts) = (source.as_ref().unwrap_or(&new), carried.conflicts.clone());
        let (programs, customised) = (dated.programs(&dated.tree), dated.customised());
        carried.conflicts.retain(|path| !dated.is_prepared(path, live.tree.get(path), programs));
        let (replaces, stamps) = (self.old.clone(), known.stamps);
        Ok((
            Staged { shipped: new.tree, customised, replaces, baseline, conflicts, switched: None, stamps },
            carried,
        ))
    }

    /// What has to follow now, besides [`Self::linked`]. With a record of staging this reads only the files that have changed since.
    pub(super) fn pending(&self) -> io::Result<Carried> {
        let data = self.data(self.linked());
        let mounts = self.mounts(&data)?;
        let data = &data | &mounts;
        let forward = Staged::of(&self.new)?.filter(|staged| staged.replaces == self.old);
        let back = Staged::of(&self.old)?.filter(|staged| staged.replaces == self.new);
        let (baseline, new, stamps, known_conflicts) = match (forward, back) {
            (Some(Staged { switched: None, mut baseline, shipped, stamps, conflicts, .. }), _) => {
                // What goes with the old release need not be read again.
                let going = baseline
                    .shipped
                    .extract_if(.., |path, entry| !entry.is_directory() && !shipped.contains_key(path));
                baseline.undecided.extend(going.map(|(path, _)| path));
                (baseline, shipped, stamps, conflicts)
            }
            (_, Some(Staged { switched: Some(shipped), baseline, stamps, .. })) => {
                (Baseline { shipped, ..Baseline::default() }, baseline.shipped, stamps, BTreeSet::new())
            }
            _ => return Ok(self.compare(None)?.1),
        };
        let live = self.live(Some(&baseline), &new, &data, &mut Scan::knowing(stamps))?;
        let mut carried = tree::carry(&baseline, &live.tree, &new, &data);
        carried.paths.extend(mounts);
        carried.conflicts.retain(|path| !known_conflicts.contains(path));
        carried.uncertain.retain(|path| !baseline.undecided.contains(path));
        Ok(carried)
    }

    /// The new release as it is now, without the site's files. `staged` is its record.
    pub(super) fn new_now(&self, staged: &Staged) -> io::Result<Tree> {
        let data = self.data(self.linked());
        let depth = |path: &[u8]| if data.contains(path) { Depth::Name } else { Depth::Content };
        let mut now = listing::live(&self.new, &depth, &mut Scan::knowing(staged.stamps.clone()))?.tree;
        now.retain(|path, _| !data.contains(path));
        Ok(now)
    }
}

/// What a switch to the release of this step would do with the site's files.
pub(crate) fn preview(step: &StageRelease, switch: &SwitchRelease) -> io::Result<Carried> {
    let releases = Releases::of(switch, stage::content(step))?;
    releases.map_or(Ok(Carried::default()), |releases| Ok(releases.compare(Some(step))?.1))
}

/// What has been added or changed in the release in use, and would not follow a switch `back`.
pub(crate) fn left_by_rollback(back: &SwitchRelease) -> io::Result<Vec<String>> {
    let Some(releases) = Releases::of(back, Path::new(&back.directory))? else { return Ok(Vec::new()) };
    let Carried { paths, deleted, conflicts, uncertain } = releases.pending()?;
    let not_linked = paths.into_iter().chain(deleted).filter(|_| cfg!(windows));
    let left = conflicts.into_iter().chain(uncertain).chain(not_linked);
    let left = left.map(|path| String::from_utf8_lossy(&path).into_owned());
    let parted = super::data::parted(back, &releases.new).into_iter().map(str::to_owned);
    Ok(left.chain(parted).map(|path| releases.old.join(path).display().to_string()).collect())
}
