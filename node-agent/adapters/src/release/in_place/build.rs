//! Runs the install command on a copy, and records what it has changed.

use super::{Installation, shallowest_first, version_dir::Staged};
use crate::{
    files::wildcard,
    release::{
        NOTES, UNCERTAIN_FILES, expect_version, fail, store,
        tree::{Root, Scan, Writer},
        with,
    },
    spawn::{blocking::run, is_in_sandbox},
};
use lockkeeper_core::{
    plan::trial::size,
    tree::{self, Content, InstallEffect, Name, Tree, TreeChange, Unshipped, content, name},
};
use lockkeeper_platform::{
    fs::{self as platform, MetadataExt as _},
    handle::path_of,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    fs, io,
    time::SystemTime,
};

impl Installation<'_> {
    /// Returns the digest.
    pub(super) fn build(&self) -> io::Result<String> {
        let (directory, data, inputs) = (self.new_version(), self.data()?, self.inputs()?);
        let (live, mut copy) = (Root::at(&self.spec.path)?, Writer::at(&directory.tree(0))?);
        self.check_space(&live, &data)?;
        fs::write(directory.copying(), "")?;
        if is_in_sandbox() {
            fs::write(directory.confined(), "")?;
        }
        let copied = copy_tree(&live, &mut copy, &data)?;
        directory.record_copied(&copied)?;
        let began = directory.now()?;
        let install = || {
            run(&with(&[], &self.installer(&self.spec.install)?))?;
            expect_version(self.release)
        };
        if live.is_directory(b"")? {
            self.in_place_of_installation(&directory.tree(0), install)?;
        } else {
            self.in_place_of_single_file(&directory.tree(0), install)?;
        }

        let (mut installed, mut notes) = (Scan::default(), Vec::new());
        installed.add_tree(&copy.root, b"", &|_| false)?;
        installed.tree.retain(|_, entry| entry.content != Content::Special);
        self.check_data(&tree::diff(&copied.tree, &installed.tree), &data, &live, &copy.root, &mut notes)?;
        let [before, after] = [&copied.tree, &installed.tree].map(|tree| {
            let others = tree.iter().filter(|(path, _)| !name::is_within(path, &data));
            others.map(|(path, entry)| (path.clone(), entry.clone())).collect::<Tree>()
        });
        let written = written(&before, &after, &copy.root, began)?;
        let (new, first) = (
            InstallEffect { before: &before, after: &after, written: &written },
            self.old_version().first_seen(&before)?,
        );
        let (old, mut disposable) = (self.baseline(&first, new, &data)?, BTreeSet::new());
        let targets = self.targets(&old, new);
        let Unshipped { kept, mut doubtful, generated } =
            old.unshipped(new, &|path| targets.iter().any(|target| wildcard::covers(target, &path_of(path))));
        let kept_files = kept.iter().filter(|(_, entry)| !entry.is_directory()).map(|(path, _)| path);
        for (what, paths) in [
            (
                "the install command deletes files that no release has brought; they stay in use",
                shallowest_first(kept_files),
            ),
            (
                "the install command deletes caches and unpacked archives, as the switch will",
                shallowest_first(&generated),
            ),
        ] {
            notes.extend(
                (!paths.is_empty()).then(|| format!("{what}: {}", name::listed(&live.show_all(paths)))),
            );
        }
        let mut change =
            release_change(&old.shipped, &first, &before, &after.clone().into_iter().chain(kept).collect());
        keep_private(&mut change, &old.undecided);
        let digest = self.digest(&change, &copy.root, &inputs)?;

        disposable.extend(old.shipped.values().map(|entry| entry.content.clone()));
        let baseline = old.after(new);
        disposable.extend(baseline.shipped.values().map(|entry| entry.content.clone()));
        keep_site_changes(
            &mut change,
            (&live, &copied.tree),
            (&mut copy, &installed.tree),
            &data,
            &mut notes,
        )?;
        // The others stay as they are, or are conflicts.
        doubtful.retain(|path| {
            change
                .get(path)
                .is_some_and(|edit| edit.changes_content() && !edit.conflicts_with(before.get(path)))
        });
        let lines =
            live.show_all(&doubtful).into_iter().map(|path| path.replace(char::is_control, "?") + "\n");
        fs::write(directory.0.join(UNCERTAIN_FILES), lines.collect::<String>())?;
        fs::write(directory.0.join(NOTES), notes.join("\n"))?;

        store::sync(self.release)?;
        directory.record_staged(&Staged {
            at: crate::clock::wall_ms(),
            replaces: self.release.replaces.to_string(),
            change,
            stamps: installed.stamps,
            baseline,
            doubtful,
            disposable,
            inputs: inputs.all,
        })?;
        Ok(digest)
    }

    fn check_space(&self, live: &Root, data: &[Name]) -> io::Result<()> {
        let mut needed = 0;
        live.walk(b"", &mut |path, found| {
            needed += 2 * found.metadata()?.len();
            Ok(!name::is_within(path, data))
        })?;
        let (free, _) = platform::room(self.store())?;
        if free < needed {
            return fail(format!(
                "copying and upgrading {} needs {}, and {} are free; directories named as release.data are not copied",
                self.spec.path,
                size(needed),
                size(free)
            ));
        }
        Ok(())
    }

    /// What the command has written into data is not installed. Where nobody has asked for that, the release would be incomplete.
    fn check_data(
        &self,
        written: &TreeChange,
        data: &[Name],
        live: &Root,
        copy: &Root,
        notes: &mut Vec<String>,
    ) -> io::Result<()> {
        let (declared, mut unused) = (self.declared_data(), Vec::new());
        for (path, edit) in
            written.iter().filter(|(_, edit)| edit.changes_content() && edit.incoming().is_some())
        {
            if !data.iter().any(|top| {
                name::upwards(path).any(|above| above == top) || name::upwards(top).any(|above| above == path)
            }) {
                continue;
            }
            if !name::is_within(path, &declared) {
                return fail(format!(
                    "the install command writes {}, where the site has a mount or data; to keep what is there, name it as release.data",
                    live.show(path)
                ));
            }
            // Data may be far too large to read.
            let length = |root: &Root| io::Result::Ok(root.metadata(path)?.map(|found| found.len()));
            if length(live)? != length(copy)?
                || content(live.entry(path)?.as_ref()) != content(edit.incoming())
            {
                unused.push(live.show(path));
            }
        }
        if !unused.is_empty() {
            notes.push(format!(
                "the release's versions are not installed, because of release.data: {}",
                name::listed(&unused)
            ));
        }
        Ok(())
    }
}

/// Paths that no release is known to have brought are the site's if they differ from the `first` staging's.
fn release_change(shipped: &Tree, first: &Tree, copied: &Tree, installed: &Tree) -> TreeChange {
    let edited = first.iter().filter(|(path, entry)| copied.get(*path) != Some(entry));
    let base: Tree = edited.chain(shipped).map(|(path, entry)| (path.clone(), entry.clone())).collect();
    let mut change = tree::release_change(&base, copied, installed);
    for (path, edit) in
        change.iter_mut().filter(|(_, edit)| edit.changes_content() && edit.incoming().is_some())
    {
        edit.old.take_if(|_| !first.contains_key(path) && !shipped.contains_key(path));
    }
    change
}

/// Where the old release's permissions are unknown, a file that fewer accounts can read than the new one was made so by the site.
fn keep_private(change: &mut TreeChange, undecided: &BTreeSet<Name>) {
    const OTHERS_READ: u32 = 0o044;
    const OWNERS: u32 = 0o700;
    for (_, edit) in change.iter_mut().filter(|(path, _)| undecided.contains(*path)) {
        if let (Some(old), Some(new)) = (&mut edit.old, &edit.new)
            && new.mode & !old.mode & OTHERS_READ != 0
            && new.mode & OWNERS == old.mode & OWNERS
        {
            // The merge keeps what differs from the old entry.
            (old.mode, old.owner, old.group) = (new.mode, new.owner, new.group);
        }
    }
}

/// The paths that a command has written since it `began`. An archive's file is new, even if it equals the one that it replaces.
pub(super) fn written(
    before: &Tree,
    after: &Tree,
    root: &Root,
    began: SystemTime,
) -> io::Result<BTreeSet<Name>> {
    let mut written = BTreeSet::new();
    for (path, new) in after {
        if before.get(path).is_none_or(|old| (&old.content, old.modified) != (&new.content, new.modified))
            || root.metadata(path)?.is_some_and(|found| found.created().is_ok_and(|created| created > began))
        {
            written.insert(path.clone());
        }
    }
    Ok(written)
}

/// Copies a tree that may be in use, with its data directories empty. Returns what the copy holds, with the original's stamps.
pub(super) fn copy_tree(live: &Root, copy: &mut Writer, data: &[Name]) -> io::Result<Scan> {
    let (mut copied, mut linked) = (Scan::default(), BTreeMap::<_, Name>::new());
    live.walk(b"", &mut |path, original| {
        let found = original.metadata()?;
        let identity = (found.is_file() && original.link_count()? > 1).then(|| (found.dev(), found.ino()));
        match identity.and_then(|identity| linked.get(&identity)) {
            Some(first) => fs::hard_link(copy.place(first)?.path(), copy.place(path)?.path())?,
            None => copy.copy(path, original)?,
        }
        linked.extend(identity.map(|identity| (identity, path.to_vec())));
        if let Some(entry) = copy.root.entry(path)? {
            copied.remember(&found, &original.metadata()?, &entry.content);
            copied.tree.insert(path.to_vec(), entry);
        }
        Ok(!name::is_within(path, data))
    })?;
    Ok(copied)
}

/// Makes the copy what a switch would make the installation, so that a trial runs just that. Where the command has only put back
/// what the site had changed or deleted, the change no longer touches the path.
fn keep_site_changes(
    change: &mut TreeChange,
    (live, copied): (&Root, &Tree),
    (copy, installed): (&mut Writer, &Tree),
    data: &[Name],
    notes: &mut Vec<String>,
) -> io::Result<()> {
    let (mut merged, mut kept) = (copied.clone(), Vec::new());
    for (path, edit) in tree::merge(change, copied, data).change {
        tree::set(&mut merged, &path, edit.new);
    }
    for (path, edit) in tree::diff(installed, &merged) {
        if edit.changes_content() {
            copy.remove(&path)?;
            if let Some(original) = live.open(&path)?.filter(|_| edit.new.is_some()) {
                copy.copy(&path, &original)?;
            }
            if change.get(&path).is_some_and(|edit| edit.incoming().is_some()) {
                change.remove(&path);
                kept.push(live.show(&path));
            }
        } else if let Some(new) = &edit.new {
            copy.give_permissions(&path, new)?;
        }
    }
    if !kept.is_empty() {
        notes.push(format!(
            "the site's changes stay, because the release has the same files as the last one: {}",
            name::listed(&kept)
        ));
    }
    Ok(())
}
