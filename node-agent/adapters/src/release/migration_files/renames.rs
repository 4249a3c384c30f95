//! Takes back a migration's renames. Such files have no saved copy, so each is found by its inode and renamed again.
//!
//! They are parked under hidden names while the other files are exchanged, because each may be in the place of another.

use super::before::Before;
use crate::release::tree::{Root, Writer};
use lockkeeper_core::tree::{Content, Name, TreeChange, TreeEntry, name};
use std::{collections::BTreeMap, io};

/// A file that has to return without a saved copy.
pub(super) struct Rename {
    /// Where the migration left it. None if it has destroyed it unseen.
    pub from: Option<Name>,
    pub to: Name,
    entry: TreeEntry,
    parked: Name,
}

/// Those of an `undo`, whose other files are in `saved`.
pub(super) fn of(undo: &TreeChange, before: &Before, saved: &Root) -> io::Result<Vec<Rename>> {
    let (unread, mut places, mut all) =
        (before.unread(), BTreeMap::<&Content, Vec<&Name>>::new(), Vec::new());
    for (path, edit) in undo.iter().filter(|(_, edit)| edit.replaces()) {
        if let Some(old) = &edit.old {
            places.entry(&old.content).or_default().push(path);
        }
    }
    for (path, edit) in undo {
        let Some(entry) = edit.incoming().filter(|entry| unread.contains(&entry.content)) else { continue };
        if saved.has(path)? {
            continue;
        }
        let stays = |above: &&[u8]| {
            undo.get(*above).is_some_and(|edit| {
                [&edit.old, &edit.new].iter().all(|side| side.as_ref().is_some_and(TreeEntry::is_directory))
            })
        };
        let hidden = format!(".lockkeeper-returning-{}", &blake3::hash(path).to_hex()[..32]);
        all.push(Rename {
            from: places.get_mut(&entry.content).and_then(Vec::pop).cloned(),
            to: path.clone(),
            entry: entry.clone(),
            parked: name::join(
                name::upwards(path).skip(1).find(stays).unwrap_or_default(),
                hidden.as_bytes(),
            ),
        });
    }
    Ok(all)
}

/// Parks the files, with whatever users have done to them since, and leaves the rest in `undo`. May be repeated.
pub(super) fn park(renames: &[Rename], undo: &mut TreeChange, live: &mut Writer) -> io::Result<()> {
    for Rename { from, to, parked, .. } in renames {
        undo.entry(to.clone()).and_modify(|edit| edit.new = None);
        let Some(from) = from else { continue };
        undo.entry(from.clone()).and_modify(|edit| edit.old = None);
        if !live.root.has(parked)? && live.root.metadata(from)?.is_some_and(|found| found.is_file()) {
            live.rename(from, parked)?;
        }
    }
    live.flush()
}

/// Gives the parked files their names. What is in their way goes to `aside`.
pub(super) fn finish(renames: &[Rename], live: &mut Writer, aside: &mut Writer) -> io::Result<()> {
    for Rename { to, entry, parked, .. } in renames {
        if live.root.has(parked)? {
            if live.root.has(to)? {
                aside.take(to, live)?;
            }
            live.give_permissions(parked, entry)?;
            live.rename(parked, to)?;
        }
    }
    aside.flush().and_then(|()| live.flush())
}
