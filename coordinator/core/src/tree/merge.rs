//! The three-way merge of a release's change into what the site has now.

use super::{Edit, Name, Tree, TreeChange, TreeEntry, content, diff, name, set};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// The attribute of an ACL. The mode holds its mask, so both come from the same side.
const ACL: &[u8] = b"system.posix_acl_access";

const SET_ID_BITS: u32 = 0o6000;

/// Marks a directory that Tomcat has unpacked from an archive.
pub(super) const UNPACKED: &[u8] = b"META-INF/war-tracker";

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Merged {
    /// What to do to the live tree.
    pub change: TreeChange,
    /// Paths that both sides changed. They get the release's content, and the site's has to be kept elsewhere.
    pub conflicts: BTreeSet<Name>,
}

/// Merges a change into `live`, leaving the paths of `data` alone.
///
/// `live` need not be the whole tree. It has the paths of the change, the entries of each directory that goes, and everything
/// below the paths of [`removes_all_below`].
pub fn merge(change: &TreeChange, live: &Tree, data: &[Name]) -> Merged {
    let above_data: BTreeSet<&[u8]> = data.iter().flat_map(|path| name::upwards(path)).collect();
    let is_free = |path: &[u8]| !name::is_within(path, data) && !above_data.contains(path);
    let (mut wanted, mut conflicts) = (live.clone(), BTreeSet::new());
    for (path, edit) in change {
        let have = live.get(path);
        if name::is_within(path, data) || (!is_free(path) && edit.changes_content()) {
            continue;
        }
        if edit.conflicts_with(have) {
            conflicts.insert(path.clone());
        } else if content(have) != content(edit.old.as_ref()) {
            continue;
        }
        set(&mut wanted, path, with_site_permissions(edit, have));
    }
    for path in
        live.keys().filter(|path| is_free(path) && change.get(*path).is_none_or(|edit| edit.new.is_none()))
    {
        let goes = name::upwards(path).any(|above| is_free(above) && removes_all_below(change, above));
        if goes && wanted.remove(path).is_some() {
            conflicts.insert(path.clone());
        }
    }
    // A directory stays while the site has something in it, and returns if the release puts something into it.
    let parents: BTreeSet<Name> =
        wanted.keys().flat_map(|path| name::upwards(path).skip(1)).map(<[u8]>::to_vec).collect();
    for path in parents {
        if wanted.get(&path).is_some_and(TreeEntry::is_directory) {
            continue;
        }
        let own = live.get(&path).filter(|entry| entry.is_directory());
        set(&mut wanted, &path, own.or_else(|| change.get(&path)?.new.as_ref()).cloned());
        if own.is_some() {
            conflicts.remove(&path);
        } else {
            conflicts.insert(path);
        }
    }
    conflicts.retain(|path| !name::is_byte_code(path));
    Merged { change: diff(live, &wanted), conflicts }
}

/// Whether nothing but the release's entries can stay below this path: a file takes its place, or it is generated from
/// program files, of which two versions must not mix.
pub fn removes_all_below(change: &TreeChange, path: &[u8]) -> bool {
    let changed = |path: &[u8]| change.get(path).filter(|edit| edit.changes_content());
    let goes = |path: &[u8]| changed(path).is_some_and(|edit| edit.new.is_none());
    match changed(path).and_then(|edit| edit.new.as_ref()) {
        Some(new) => !new.is_directory() || change.contains_key(&name::join(path, UNPACKED)),
        None => name::is_byte_code(path) && name::upwards(path).take(2).any(goes),
    }
}

/// The release's new entry, with what the site has changed of the old one's owner, mode and attributes.
fn with_site_permissions(edit: &Edit, site: Option<&TreeEntry>) -> Option<TreeEntry> {
    let release = edit.new.as_ref()?;
    let same_kind = |entry: &&TreeEntry| {
        std::mem::discriminant(&entry.content) == std::mem::discriminant(&release.content)
    };
    let (Some(base), Some(site)) = (edit.old.as_ref().filter(same_kind), site.filter(same_kind)) else {
        return Some(release.clone());
    };
    let side = |site_changed: bool| if site_changed { site } else { release };
    let access = side(site.mode != base.mode || site.attributes.get(ACL) != base.attributes.get(ACL));
    let attributes = site.attributes.keys().chain(release.attributes.keys()).filter_map(|key| {
        let from =
            if key == ACL { access } else { side(site.attributes.get(key) != base.attributes.get(key)) };
        Some((key.clone(), from.attributes.get(key)?.clone()))
    });
    let (owner, group) = (side(site.owner != base.owner).owner, side(site.group != base.group).group);
    // Neither side has asked for a program that runs as the other side's owner.
    let keeps_set_id = release.is_directory() || (owner, group) == (access.owner, access.group);
    Some(TreeEntry {
        content: release.content.clone(),
        owner,
        group,
        mode: if keeps_set_id { access.mode } else { access.mode & !SET_ID_BITS },
        attributes: attributes.collect(),
        modified: side(!edit.replaces()).modified,
    })
}
