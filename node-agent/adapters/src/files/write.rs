//! Copying whole directories with their modes and owners, durably.

use super::{
    failed,
    tree::{entries, inside, metadata},
};
use crate::code::HostCode;
use lockkeeper_agent::host::Failure;
use lockkeeper_platform::fs as platform;
use lockkeeper_platform::{
    fs::{
        DirBuilderExt as _, MetadataExt as _, OpenOptionsExt as _, copy_rights, lchown, set_mode, symlink,
        sync_directory,
    },
    process,
};
use std::{
    fs::{self, File, Metadata, OpenOptions},
    io,
    path::Path,
};
use walkdir::DirEntry;

/// All of a mode but the kind: a directory's files may belong to its group, and a program may run as its owner.
const MODE: u32 = 0o7777;

/// Gives a directory its name. The system refuses if anything but an empty directory has it, so no flag has to say so: NFS and other
/// shared storage know none.
pub(crate) fn place(made: &Path, directory: &Path) -> Result<(), Failure> {
    platform::rename(made, directory).map_err(failed("renaming to", directory))
}

/// Makes the directories that a copy will be in. Who works with it has to get there, whatever the agent's own umask is.
pub(crate) fn lead_to(directory: &Path) -> Result<(), Failure> {
    // A drive of Windows would be a name in the working directory here.
    if !directory.has_root() {
        return Err(HostCode::Files.failure(format!("{directory:?} is not an absolute path on this system")));
    }
    let missing: Vec<&Path> = directory.ancestors().take_while(|above| !above.exists()).collect();
    // Each is open before there is another in it, so that a crash does not leave a row of closed ones.
    for level in missing.into_iter().rev() {
        match fs::create_dir(level) {
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => continue,
            made => made.map_err(failed("making", level))?,
        }
        set_mode(level, 0o755).map_err(failed("setting the mode of", level))?;
    }
    Ok(())
}

/// Copies a tree with modes and owners. Nobody else gets into it before it is whole: a directory is given away after all that is in
/// it, so that its new owner cannot lead the rest elsewhere.
pub(crate) fn copy_tree(source: &Path, target: &Path) -> Result<(), Failure> {
    make_private(target)?;
    for entry in entries(source) {
        let entry = entry?;
        copy_entry(&entry, &target.join(inside(source, &entry)))?;
    }
    give_away_directories(source, target)
}

pub(super) fn make_private(directory: &Path) -> Result<(), Failure> {
    fs::DirBuilder::new().mode(0o700).create(directory).map_err(failed("making", directory))
}

/// Copies a file or a link. A directory is made empty and private, until [`give_away_directories`].
pub(super) fn copy_entry(entry: &DirEntry, to: &Path) -> Result<(), Failure> {
    let kind = entry.file_type();
    if kind.is_dir() {
        make_private(to)
    } else if kind.is_symlink() {
        let points_to = fs::read_link(entry.path()).map_err(failed("reading the link", entry.path()))?;
        symlink(&points_to, to).map_err(failed("linking", to))?;
        give(to, &metadata(entry)?)
    } else if kind.is_file() {
        copy_file(entry.path(), to, &metadata(entry)?)
    } else {
        Err(HostCode::Files
            .failure(format!("{} is neither file, directory nor link", entry.path().display())))
    }
}

/// Gives the directories of a whole copy the owners and modes of their originals, and makes what is in them durable.
pub(super) fn give_away_directories(source: &Path, target: &Path) -> Result<(), Failure> {
    let copy_of = |entry: &DirEntry| target.join(inside(source, entry));
    // Looked for again, because a content store may have millions of them.
    for entry in walkdir::WalkDir::new(source).min_depth(1).contents_first(true) {
        let entry = entry.map_err(|e| failed("reading", source)(e.into()))?;
        if entry.file_type().is_dir() {
            finish(&copy_of(&entry), &metadata(&entry)?)?;
            give_rights(entry.path(), &copy_of(&entry));
        }
    }
    finish(target, &fs::metadata(source).map_err(failed("inspecting", source))?)?;
    give_rights(source, target);
    Ok(())
}

fn finish(directory: &Path, original: &Metadata) -> Result<(), Failure> {
    sync(directory)?;
    give(directory, original)?;
    set_mode(directory, original.mode() & MODE).map_err(failed("setting the mode of", directory))
}

/// Gives a copy what its original may do or who else may use it, beyond its mode: a program that may open port 443, a directory that
/// a second user writes to. Only the last write to a copy may come before. File systems that know none of it have none to give.
fn give_rights(original: &Path, copy: &Path) {
    if let Err(error) = copy_rights(original, copy) {
        tracing::warn!(%error, copy = %copy.display(), "cannot copy all permissions of a file");
    }
}

/// Gives a copy to whom its original belongs, who may have to write into it. An agent that is not root cannot, and starts
/// applications as itself. Some file systems refuse it even where nothing would change.
fn give(copy: &Path, original: &Metadata) -> Result<(), Failure> {
    let now = fs::symlink_metadata(copy).map_err(failed("inspecting", copy))?;
    let is_theirs = (now.uid(), now.gid()) == (original.uid(), original.gid());
    if is_theirs || !process::is_root() {
        return Ok(());
    }
    lchown(copy, Some(original.uid()), Some(original.gid())).map_err(failed("setting the owner of", copy))
}

fn copy_file(from: &Path, to: &Path, original: &Metadata) -> Result<(), Failure> {
    let mut source = File::open(from).map_err(failed("opening", from))?;
    // Whoever may write there could have put a link to somebody else's file in its way, and would get the copy.
    if source.metadata().map_err(failed("inspecting", from))?.ino() != original.ino() {
        return Err(HostCode::Files.failure(format!("{} was replaced while it was copied", from.display())));
    }
    let mut target = OpenOptions::new()
        .write(true)
        .create_new(true)
        .mode(0o600)
        .open(to)
        .map_err(failed("creating", to))?;
    // Before its content: a file server that does not allow it says so at the first file, and not after hours.
    give(to, original)?;
    io::copy(&mut source, &mut target).map_err(failed("writing", to))?;
    set_mode(to, original.mode() & MODE).map_err(failed("setting the mode of", to))?;
    give_rights(from, to);
    platform::sync_all(&target).map_err(failed("syncing", to))
}

pub(crate) fn sync(directory: &Path) -> Result<(), Failure> {
    sync_directory(directory).map_err(failed("syncing", directory))
}
