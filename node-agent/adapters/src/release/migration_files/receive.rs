//! Makes the changes that a migration has made on another host. This member's own versions are saved for a rollback.

use super::{
    MigrationFiles, Offer, SAVED,
    before::{BEFORE, Before},
    offer::{Pack, Packed},
};
use crate::release::{
    fail, record,
    tree::{Root, Stamps, Writer},
};
use lockkeeper_core::tree::{Content, Name, TreeEntry, content, name};
use std::{collections::BTreeMap, io};

/// Names the attempt whose files this member has.
const RECEIVED: &str = "received";

#[cfg(unix)]
const SET_ID_BITS: u32 = 0o6000;

/// The entry with this host's numbers for its owner and group. None if it has no such account.
#[cfg(unix)]
fn as_here(entry: &TreeEntry, [user, group]: &[Option<String>; 2]) -> Option<TreeEntry> {
    use nix::unistd::{Group, User};
    let owner =
        user.as_ref().map_or(Some(entry.owner), |name| Some(User::from_name(name).ok()??.uid.as_raw()))?;
    let group =
        group.as_ref().map_or(Some(entry.group), |name| Some(Group::from_name(name).ok()??.gid.as_raw()))?;
    let mode = if entry.is_directory() { entry.mode } else { entry.mode & !SET_ID_BITS };
    Some(TreeEntry { owner, group, mode, attributes: BTreeMap::new(), ..entry.clone() })
}

#[cfg(windows)]
fn as_here(_: &TreeEntry, _: &[Option<String>; 2]) -> Option<TreeEntry> {
    None
}

/// Whether whoever may write to the entry `there` may also write to the one `here`.
fn is_as_open(here: &TreeEntry, there: &TreeEntry) -> bool {
    let to_others = here.mode & 0o002 != 0;
    let to_owner = there.owner == 0 || here.owner == there.owner;
    let to_group = there.mode & 0o020 == 0 || (here.group == there.group && here.mode & 0o020 != 0);
    to_others || (to_owner && to_group && there.mode & 0o002 == 0)
}

/// What to do with a pack.
#[derive(Default)]
struct Applicable<'p> {
    /// The paths that change, each with its new entry and content.
    edits: BTreeMap<&'p Name, Option<(TreeEntry, &'p [u8])>>,
    /// Those that were not as on the migrating host before the migration either, and so are this member's own.
    own: Vec<&'p Name>,
}

fn applicable<'p>(root: &Root, pack: &'p Pack) -> io::Result<Applicable<'p>> {
    let mut found = Applicable::default();
    for (path, Packed { old, new, names, bytes, may_be_linked }) in
        pack.iter().filter(|(path, _)| !path.is_empty())
    {
        let (here, above) = (root.entry(path)?, name::split(path).unwrap_or_default().0);
        let is_there = here
            .as_ref()
            .is_some_and(|here| here.is_directory() && Some(&here.content) == content(new.as_ref()));
        if is_there || (here.is_none() && new.is_none()) {
            continue;
        }
        let is_made = found.edits.get(&above.to_vec()).is_some_and(Option::is_some);
        let is_link = *may_be_linked
            && matches!(content(here.as_ref()), Some(Content::Link(_)))
            && matches!(content(new.as_ref()), Some(Content::File(_)));
        let is_alike = [old.as_ref(), content(new.as_ref())].contains(&content(here.as_ref())) || is_link;
        if !is_alike || !(is_made || root.is_directory(above)?) {
            found.own.extend(new.as_ref().is_none_or(|new| !new.is_directory()).then_some(path));
            continue;
        }
        let refuse = |why: &str| fail(format!("{} {why}", root.show(path)));
        let entry = match new.as_ref().map(|new| as_here(new, names)) {
            Some(None) => return refuse("belongs to an account that this host lacks"),
            entry => entry.flatten(),
        };
        // The migration has shown only what its account may do on its own host.
        let directory = pack.get(above).and_then(|above| as_here(above.new.as_ref()?, &above.names));
        let directory = root.entry(above)?.zip(directory).filter(|_| !is_made);
        if directory.is_some_and(|(here, there)| !is_as_open(&here, &there)) {
            return refuse("is in a directory with other permissions than on the migrating host");
        }
        if let (Some(here @ TreeEntry { content: Content::File(_), .. }), Some(there)) = (&here, &entry)
            && !is_as_open(here, there)
            && root.entry(above)?.is_none_or(|directory| directory.owner != there.owner)
        {
            return refuse("has other permissions than on the migrating host");
        }
        found.edits.insert(path, entry.map(|entry| (entry, bytes.as_slice())));
    }
    Ok(found)
}

impl MigrationFiles {
    pub(crate) fn has_received(&self, offer: &Offer) -> bool {
        record::read(&self.directory.join(RECEIVED)).is_ok_and(|found| found == Some(offer.attempt))
    }

    /// Applies the [packed](Self::packed) parts of an offer. Returns what people should know.
    pub(crate) fn receive(&self, offer: &Offer, parts: &[Vec<u8>]) -> io::Result<Vec<String>> {
        // What an attempt on this host has left, or an earlier run of this function.
        self.put_back()?;
        let (_lock, mut pack) = (self.lock()?, Pack::new());
        for part in parts {
            pack.extend(
                record::decode::<Pack>(part).ok_or_else(|| io::Error::other("they arrived damaged"))?,
            );
        }
        let mut live = Writer::at("/".as_ref())?;
        let Applicable { edits, own } = applicable(&live.root, &pack)?;
        if !edits.is_empty() {
            self.clear()?;
            let mut before = Before {
                listed: edits.keys().copied().cloned().collect(),
                complete: true,
                ..Before::default()
            };
            before.found = before.scan(&live.root, Stamps::new())?;
            let mut saved = Writer::at(&self.directory.join(SAVED))?;
            for (path, _) in before.found.tree.iter().filter(|(_, entry)| !entry.is_directory()) {
                live.root.open(path)?.map_or(Ok(()), |file| saved.copy(path, &file))?;
            }
            saved.flush()?;
            record::write(&self.directory.join(BEFORE), &before)?;
            apply(&edits, &mut live)?;
            self.record_undo()?;
        }
        record::write(&self.directory.join(RECEIVED), &offer.attempt)?;
        let notes = [
            (
                format!("the migration's files were copied from {}", offer.on),
                Vec::from_iter(edits.into_keys()),
            ),
            (
                format!("these files were not as on {} before the migration, and stay as they are", offer.on),
                own,
            ),
        ];
        let told = notes.into_iter().filter(|(_, paths)| !paths.is_empty());
        Ok(told
            .map(|(what, paths)| format!("{what}: {}", name::listed(&live.root.show_all(paths))))
            .collect())
    }
}

fn apply(edits: &BTreeMap<&Name, Option<(TreeEntry, &[u8])>>, live: &mut Writer) -> io::Result<()> {
    for (path, new) in edits.iter().rev() {
        if live.root.is_directory(path)? {
            live.remove_if_empty(path)?;
        } else if new.as_ref().is_none_or(|(entry, _)| entry.is_directory()) {
            live.remove(path)?;
        }
    }
    for (path, (entry, bytes)) in edits.iter().filter_map(|(path, new)| Some((path, new.as_ref()?))) {
        if entry.is_directory() {
            live.make_directory(path)?;
            let attributes = live.root.entry(path)?.map(|made| made.attributes).unwrap_or_default();
            live.give_permissions(path, &TreeEntry { attributes, ..entry.clone() })?;
        } else {
            live.write(path, entry, bytes)?;
        }
    }
    live.flush()
}
