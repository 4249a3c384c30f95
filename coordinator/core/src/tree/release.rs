//! Which part of an install command's work is the release's change.

use super::{Tree, TreeChange, diff, name};

/// The change from the old release to the new one.
///
/// `copied` is the installation before the command, and `installed` after it. `shipped` is what earlier install commands wrote.
/// Where that has a path, it is the base of the merge, so that an edit which the site made before staging counts as the site's.
pub fn release_change(shipped: &Tree, copied: &Tree, installed: &Tree) -> TreeChange {
    let mut change = diff(copied, installed);
    for (path, edit) in
        change.iter_mut().filter(|(path, edit)| edit.old != edit.new && !name::is_byte_code(path))
    {
        match (shipped.get(path), &mut edit.old, &edit.new) {
            (Some(base), old, _) => *old = Some(base.clone()),
            // An ACL or a label that the command drops by replacing the file was set by the site.
            (None, Some(old), Some(new)) => old.attributes.retain(|key, _| new.attributes.contains_key(key)),
            (None, ..) => {}
        }
    }
    change
}
