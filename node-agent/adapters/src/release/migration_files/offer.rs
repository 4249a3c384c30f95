//! What a migration has written on its own host, packed for the other members. The log learns only that there is something.

use super::{MigrationFiles, SAVED, Scope, renames};
use crate::{
    files::shared::{LocalDisks, directories},
    release::{
        directories::site_files::Staged,
        record,
        tree::{Root, name_of},
    },
};
use lockkeeper_core::{
    ids::{MemberName, StepId},
    observe::DirectoryFacts,
    rollout::files::{CARRIED_MAX, carried_size},
    tree::{Content, Edit, Name, TreeEntry, content, name},
};
use lockkeeper_platform::handle::path_of;
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeMap, BTreeSet},
    fs::File,
    io::{self, Read as _},
    path::{Path, PathBuf},
};

/// An output of the migration's step.
#[derive(Serialize, Deserialize)]
pub(crate) struct Offer {
    pub on: MemberName,
    pub step: StepId,
    /// Tells it from that of another attempt.
    pub attempt: u32,
    /// For each disk, the directory that holds its changes, and whether they are few enough to be fetched.
    pub parts: Result<Vec<(DirectoryFacts, bool)>, String>,
}

/// One path as the migration has found and left it. The directories above each are there too.
#[derive(Serialize, Deserialize)]
pub(super) struct Packed {
    pub old: Option<Content>,
    pub new: Option<TreeEntry>,
    /// The names of its owner and group, whose numbers may differ between hosts.
    pub names: [Option<String>; 2],
    pub bytes: Vec<u8>,
    /// It is in the new release, where staging may have put a link to a file of the site.
    pub may_be_linked: bool,
}

pub(super) type Pack = BTreeMap<Name, Packed>;

#[cfg(unix)]
fn names(entry: &TreeEntry) -> [Option<String>; 2] {
    use nix::unistd::{Group, User};
    [
        User::from_uid(entry.owner.into()).ok().flatten().map(|user| user.name),
        Group::from_gid(entry.group.into()).ok().flatten().map(|group| group.name),
    ]
}

#[cfg(windows)]
fn names(_: &TreeEntry) -> [Option<String>; 2] {
    [None, None]
}

fn absolute(path: &[u8]) -> PathBuf {
    Path::new("/").join(path_of(path))
}

/// How a changed path was: by its content, or by a file that has that.
enum Was {
    Known(Option<Content>),
    /// The same in the new release.
    Shipped(Option<Content>),
    Like(Name),
    Saved,
}

impl MigrationFiles {
    pub(super) fn pack_file(&self, attempt: u32, part: usize) -> PathBuf {
        self.directory.join(format!("pack-{attempt}-{part}"))
    }

    /// What was recorded as changed.
    fn changed(&self, saved: &Root) -> io::Result<BTreeMap<Name, Was>> {
        if !self.is_saved() {
            return Ok(BTreeMap::new());
        }
        let before = self.before()?;
        let (undo, unread) = (self.undo(&before)?, before.unread());
        let mut moved = BTreeMap::from_iter(
            renames::of(&undo, &before, saved)?.into_iter().map(|rename| (rename.to, rename.from)),
        );
        let changed = undo.iter().filter(|(_, edit)| edit.old != edit.new);
        let mut was = |path: &Name, Edit { new, .. }: &Edit| match (moved.remove(path), content(new.as_ref()))
        {
            (Some(Some(place)), _) => Was::Like(place),
            (None, Some(old)) if unread.contains(old) && saved.has(path).unwrap_or(false) => Was::Saved,
            (None, Some(old)) if unread.contains(old) => Was::Like(path.clone()),
            (_, old) => Was::Known(old.cloned()),
        };
        Ok(changed.map(|(path, edit)| (path.clone(), was(path, edit))).collect())
    }

    /// What it has written into the new release's directory, except for code.
    fn changed_in(&self, release: &Path) -> io::Result<BTreeMap<Name, Was>> {
        let shipped = Staged::of(release)?.unwrap_or_default().shipped;
        let (code, others): (Vec<Name>, Vec<Name>) = self
            .written_in(release)
            .into_iter()
            .filter(|path| !name::is_byte_code(path))
            .partition(|path| name::is_code(path) || name::is_in_library(path));
        let is_added = |path: &&[u8]| !(path.is_empty() || shipped.contains_key(*path));
        // A member that got a part of a build, such as its manifest, would take it for the whole.
        let built =
            BTreeSet::from_iter(code.iter().flat_map(|path| name::upwards(path).skip(1)).filter(is_added));
        let is_built =
            |path: &Name| !name::is_setting(path) && name::upwards(path).any(|above| built.contains(above));
        let mut all = BTreeMap::new();
        for file in others.iter().filter(|file| !is_built(file)) {
            for path in name::upwards(file).filter(|path| *path == file.as_slice() || is_added(path)) {
                let was = Was::Shipped(content(shipped.get(path)).cloned());
                all.insert(name::join(&name_of(release), path), was);
            }
        }
        Ok(all)
    }

    /// Call it once the migration has [finished](Self::finish). Returns the [parts](Offer::parts).
    pub(crate) fn pack(
        &self,
        attempt: u32,
        scope: &Scope,
        release: Option<&Path>,
    ) -> io::Result<Vec<(DirectoryFacts, bool)>> {
        let (root, saved) = (Root::at("/")?, Root::at(self.directory.join(SAVED))?);
        let mut changed = release.map(|release| self.changed_in(release)).transpose()?.unwrap_or_default();
        changed.extend(self.changed(&saved)?);
        let needed = changed.keys().map(|path| absolute(path)).filter(|path| !scope.is_host_specific(path));
        let mut parts = Vec::new();
        for (top, paths) in LocalDisks::read().group(needed) {
            let lengths = paths.iter().map(|path| {
                path.symlink_metadata().map_or(0, |found| if found.is_file() { found.len() } else { 0 })
            });
            let fits = carried_size(lengths) <= CARRIED_MAX;
            if fits {
                let paths = paths.iter().filter_map(|path| changed.get_key_value(&name_of(path)));
                record::write(&self.pack_file(attempt, parts.len()), &pack(&root, &saved, paths)?)?;
            }
            let facts = directories(vec![top.display().to_string()]).into_values().next();
            parts.push((
                facts.ok_or_else(|| io::Error::other(format!("{} cannot be read", top.display())))?,
                fits,
            ));
        }
        Ok(parts)
    }

    /// One part, as another member gets it.
    pub(crate) fn packed(&self, attempt: u32, part: usize) -> io::Result<Vec<u8>> {
        std::fs::read(self.pack_file(attempt, part))
    }
}

fn pack<'a>(
    root: &Root,
    saved: &Root,
    changed: impl Iterator<Item = (&'a Name, &'a Was)>,
) -> io::Result<Pack> {
    let mut pack = Pack::new();
    let packed = |path: &[u8], old: Option<Content>| {
        let (mut new, mut bytes) =
            (root.entry(path)?.filter(|entry| entry.content != Content::Special), Vec::new());
        if let Some(TreeEntry { content: content @ Content::File(_), .. }) = &mut new
            && let Some(file) =
                root.open(path)?.filter(|file| file.metadata().is_ok_and(|found| found.is_file()))
        {
            File::open(file.path())?.take(CARRIED_MAX).read_to_end(&mut bytes)?;
            *content = Content::File(blake3::hash(&bytes).into());
        }
        io::Result::Ok(Packed {
            old,
            names: new.as_ref().map(names).unwrap_or_default(),
            new,
            bytes,
            may_be_linked: false,
        })
    };
    for (path, was) in changed {
        let old = match was {
            Was::Known(old) | Was::Shipped(old) => old.clone(),
            Was::Like(other) => root.entry(other)?.map(|entry| entry.content),
            Was::Saved => saved.entry(path)?.map(|entry| entry.content),
        };
        pack.insert(
            path.clone(),
            Packed { may_be_linked: matches!(was, Was::Shipped(_)), ..packed(path, old)? },
        );
        for above in name::upwards(path).skip(1) {
            if !pack.contains_key(above) {
                pack.insert(above.to_vec(), packed(above, Some(Content::Directory))?);
            }
        }
    }
    Ok(pack)
}

#[cfg(all(test, unix))]
mod tests {
    use super::*;
    use lockkeeper_core::ids::RolloutId;

    #[test]
    fn no_part_of_a_build_is_offered() {
        let home = tempfile::tempdir().unwrap();
        let (files, release) =
            (MigrationFiles::new(home.path(), RolloutId(1), StepId(1)), home.path().join("2.0"));
        files.begin().unwrap();
        for file in
            ["keys/token", "made/manifest.json", "made/css/a.css", "made/js/a.js", "made/site.key", "a.js"]
        {
            let file = release.join(file);
            std::fs::create_dir_all(file.parent().unwrap()).unwrap();
            std::fs::write(file, "").unwrap();
        }
        let offered = Vec::from_iter(files.changed_in(&release).unwrap().into_keys());
        let expected = ["keys", "keys/token", "made", "made/site.key"];
        assert_eq!(offered, expected.map(|path| name_of(&release.join(path))));
    }
}
