//! Runs the install command on a copy, and records what it has changed.

use super::{Installation, version_dir::Staged};
use crate::{
    exec::{apart, blocking::run},
    release::{
        NOTES, expect_version, fail,
        tree::{Root, Scan, Writer},
        with,
    },
};
use lockkeeper_core::{
    plan::trial::size,
    tree::{self, Change, Content, Name, Tree, content, name},
};
use lockkeeper_platform::fs::{self as platform, MetadataExt as _};
use std::{collections::BTreeMap, fs, io, time::SystemTime};

impl Installation<'_> {
    /// Returns the digest.
    pub(super) fn build(&self) -> io::Result<String> {
        let (directory, data, inputs) = (self.new_version(), self.data()?, self.inputs()?);
        let (live, mut copy) = (Root::at(&self.spec.path)?, Writer::at(&directory.tree(0))?);
        self.check_space(&live, &data)?;
        fs::write(directory.copying(), "")?;
        if apart::is_inside() {
            fs::write(directory.confined(), "")?;
        }
        let mut shipped = self.shipped(!inputs.sources.is_empty())?;
        let copied = copy_tree(&live, &mut copy, &data)?;
        directory.record_copied(&copied)?;
        let began = fs::metadata(&directory.0)?.modified()?;
        self.install()?;

        let (mut installed, mut notes) = (Scan::default(), Vec::new());
        installed.add_tree(&copy.root, b"", &|_| false)?;
        installed.tree.retain(|_, entry| entry.content != Content::Special);
        let mut written = tree::diff(&copied.tree, &installed.tree);
        self.check_data(&written, &data, &live, &copy.root, &mut notes)?;
        written.retain(|path, _| !name::is_within(path, &data));
        let mut change = release_change(
            &shipped,
            &self.old_version().first_seen(&copied.tree)?,
            &copied.tree,
            &installed.tree,
        );
        change.retain(|path, _| !name::is_within(path, &data));
        let digest = self.digest(&change, &copy.root, &inputs)?;
        self.name_unknown(&change, &shipped, &live, &mut notes);

        let mut disposable: std::collections::BTreeSet<_> =
            shipped.values().map(|entry| entry.content.clone()).collect();
        shipped.retain(|path, _| written.get(path).is_none_or(|edit| edit.new.is_some()));
        for path in installed.tree.keys().filter(|path| !name::is_within(path, &data)) {
            if written.get(path).is_some_and(tree::Edit::replaces) || is_newer(&copy.root, path, began)? {
                shipped.extend(
                    name::upwards(path)
                        .filter_map(|path| Some((path.to_vec(), installed.tree.get(path)?.clone()))),
                );
            }
        }
        disposable.extend(shipped.values().map(|entry| entry.content.clone()));
        keep_site_changes(
            &mut change,
            (&live, &copied.tree),
            (&mut copy, &installed.tree),
            &data,
            &mut notes,
        )?;
        fs::write(directory.0.join(NOTES), notes.join("\n"))?;

        run(&["sync", "--file-system", &self.release.store])?;
        directory.record_staged(&Staged {
            at: crate::clock::wall_ms(),
            replaces: self.release.replaces.to_string(),
            change,
            stamps: installed.stamps,
            shipped,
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

    fn install(&self) -> io::Result<()> {
        let (path, store) = (self.spec.path.as_str(), self.release.store.as_str());
        run(&["mount", "--bind", &self.new_version().tree(0).to_string_lossy(), path])?;
        // A trial's sandbox lets writes to the store through.
        run(&["mount", "-t", "tmpfs", "-o", "mode=0700", "tmpfs", store])?;
        let installed = self.as_owner(&self.spec.install).and_then(|command| run(&with(&[], &command)));
        let installed = installed.and_then(|()| expect_version(self.release));
        run(&["umount", "--lazy", store, path]).and(installed)
    }

    /// Names the files that the command replaces or removes, and that no release is known to have brought.
    fn name_unknown(&self, change: &Change, shipped: &Tree, live: &Root, notes: &mut Vec<String>) {
        let replaced = change.iter().filter(|(_, edit)| {
            edit.changes_content() && edit.old.as_ref().is_some_and(|old| !old.is_directory())
        });
        let mut unknown: Vec<&Name> = replaced
            .map(|(path, _)| path)
            .filter(|path| !(shipped.contains_key(*path) || name::is_by_product(path)))
            .collect();
        // Settings and uploads lie nearer to the top than libraries do.
        unknown.sort_by_key(|path| name::upwards(path).count());
        if !unknown.is_empty() {
            notes.push(format!(
                "the install command replaces or removes files that may be the site's; the switch moves them to {}: {}",
                self.new_version().tree(1).display(),
                name::listed(&live.show_all(unknown))
            ));
        }
    }

    /// What the command has written into data is not installed. Where nobody has asked for that, the release would be incomplete.
    fn check_data(
        &self,
        written: &Change,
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
fn release_change(shipped: &Tree, first: &Tree, copied: &Tree, installed: &Tree) -> Change {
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

/// Whether an entry was created after a moment. An archive's file is, even if it equals the one that it replaces.
fn is_newer(root: &Root, path: &[u8], moment: SystemTime) -> io::Result<bool> {
    Ok(root.metadata(path)?.is_some_and(|found| found.created().is_ok_and(|created| created > moment)))
}

/// Copies a tree that may be in use, with its data directories empty. Returns what the copy holds, with the original's stamps.
fn copy_tree(live: &Root, copy: &mut Writer, data: &[Name]) -> io::Result<Scan> {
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
            copied.remember(&found, original, &entry.content)?;
            copied.tree.insert(path.to_vec(), entry);
        }
        Ok(!name::is_within(path, data))
    })?;
    Ok(copied)
}

/// Makes the copy what a switch would make the installation, so that a trial runs just that. Where the command has only put back
/// what the site had changed or deleted, the change no longer touches the path.
fn keep_site_changes(
    change: &mut Change,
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
