//! The link that names the release in use, replaced in one rename; whatever it named before is kept.

use crate::{
    code::HostCode,
    files::{
        failed,
        tree::{metadata, release_entries},
        write::sync,
    },
    trusted,
};
use lockkeeper_agent::host::Failure;
use lockkeeper_platform::fs::{MetadataExt as _, lchown, remove_link, replace_link, symlink};
use std::{
    fs, io,
    path::{Path, PathBuf},
};

/// Where the link points, as it is written; `None` if there is none. Something else in its place is a failure.
pub fn target(link: &Path) -> Result<Option<String>, Failure> {
    match fs::symlink_metadata(link) {
        Err(e) if e.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(e) => Err(failed("inspecting", link)(e)),
        Ok(meta) if !meta.file_type().is_symlink() => Err(HostCode::ReleaseOccupied.failure(format!(
            "{} is not a link, so it cannot be switched; make it one first",
            link.display()
        ))),
        Ok(_) => {
            let target = fs::read_link(link).map_err(failed("reading the link", link))?;
            target.into_os_string().into_string().map(Some).map_err(|odd| {
                HostCode::Files.failure(format!("{} points to {odd:?}, which is not UTF-8", link.display()))
            })
        }
    }
}

/// Where a target of the link is: one that is relative begins at the link.
pub fn place(link: &Path, target: &str) -> PathBuf {
    link.parent().unwrap_or(Path::new("/")).join(target)
}

pub fn names(link: &Path, directory: &Path) -> Result<bool, Failure> {
    let Some(target) = target(link)? else { return Ok(false) };
    let absolute = place(link, &target);
    Ok(absolute == directory
        || matches!((fs::canonicalize(&absolute), fs::canonicalize(directory)), (Ok(a), Ok(b)) if a == b))
}

/// Points the link at `directory`, which must be there.
pub fn switch(link: &Path, directory: &str) -> Result<(), Failure> {
    let absolute = place(link, directory);
    if !absolute.is_dir() {
        return Err(HostCode::ReleaseDiffers.failure(format!("{} is not a directory", absolute.display())));
    }
    let _not_a_link = target(link)?;
    // The link will be root's, and would vouch for another account's.
    if trusted::planter(&absolute).is_some() {
        trusted::resolve(&absolute).map_err(failed("linking to", &absolute))?;
    }
    replace(link, Path::new(directory), None).map_err(failed("switching", link))?;
    sync(link.parent().unwrap_or(Path::new("/")))
}

/// Puts a link in the place of another in one step.
pub(super) fn replace(link: &Path, target: &Path, owner: Option<u32>) -> io::Result<()> {
    let link = trusted::entry(link)?;
    let temporary = beside(&link);
    let _rest_of_an_earlier_life = remove_link(&temporary);
    symlink(target, &temporary)?;
    if owner.is_some() {
        lchown(&temporary, owner, None)?;
    }
    replace_link(&temporary, &link)
}

/// Removes the link, for giving back that there was none.
pub fn unlink(link: &Path) -> Result<(), Failure> {
    if target(link)?.is_some() {
        trusted::entry(link).and_then(|link| remove_link(&link)).map_err(failed("removing", link))?;
    }
    sync(link.parent().unwrap_or(Path::new("/")))
}

fn beside(link: &Path) -> PathBuf {
    let name = link.file_name().map(|n| n.to_string_lossy().into_owned()).unwrap_or_default();
    link.with_file_name(format!(".{name}.lockkeeper-switch"))
}

/// What somebody changed in a release since the link was switched away from it, for people: whether it still works its start
/// proves. No tool can set the moment of a change, so nothing has to be read, and nothing was noted before. Blocking.
pub fn changed(link: &Path, directory: &Path) -> Result<String, Failure> {
    let switched = fs::symlink_metadata(link).map_err(failed("inspecting", link))?;
    let since = (switched.ctime(), switched.ctime_nsec());
    let (mut changes, mut first) = (0_u32, None);
    for entry in release_entries(directory) {
        let entry = entry?;
        let meta = metadata(&entry)?;
        if (meta.ctime(), meta.ctime_nsec()) > since {
            changes += 1;
            first.get_or_insert_with(|| entry.path().display().to_string());
        }
    }
    Ok(match first {
        Some(first) => {
            format!("{changes} of its entries were changed while it was out of use, such as {first}")
        }
        None => "nothing in it was changed while it was out of use".to_owned(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_link_is_replaced_and_what_it_named_is_kept() {
        let root = tempfile::tempdir().unwrap();
        let link = root.path().join("current");
        for release in ["1.0", "2.0"] {
            fs::create_dir(root.path().join(release)).unwrap();
        }
        assert_eq!(target(&link).unwrap(), None);
        switch(&link, "1.0").unwrap();
        assert_eq!(target(&link).unwrap().as_deref(), Some("1.0"));
        let new = root.path().join("2.0");
        assert!(!names(&link, &new).unwrap());
        switch(&link, new.to_str().unwrap()).unwrap();
        switch(&link, new.to_str().unwrap()).unwrap();
        assert!(names(&link, &new).unwrap() && root.path().join("1.0").is_dir());
        assert_eq!(switch(&link, "3.0").unwrap_err().code, "LK5303");
        unlink(&link).unwrap();
        assert_eq!(target(&link).unwrap(), None);
    }

    #[test]
    fn a_directory_in_the_links_place_is_not_touched() {
        let root = tempfile::tempdir().unwrap();
        let link = root.path().join("current");
        fs::create_dir(&link).unwrap();
        assert_eq!(switch(&link, ".").unwrap_err().code, "LK5302");
        assert_eq!(unlink(&link).unwrap_err().code, "LK5302");
        assert!(link.is_dir());
    }
}
