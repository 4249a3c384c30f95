//! Copying whole directories with their modes and owners, durably.

use super::{
    failed,
    tree::{entries, inside},
};
use crate::files::tree::walker;
use crate::{
    code::HostCode,
    trusted::{self, Pinned},
};
use lockkeeper_agent::host::Failure;
use lockkeeper_platform::fs as platform;
use lockkeeper_platform::{
    fs::{DirBuilderExt as _, MetadataExt as _, copy_rights, lchown, set_mode, symlink, sync_directory},
    process,
};
use std::{
    fs::{self, File, Metadata},
    io,
    path::Path,
};
use walkdir::DirEntry;

/// All of a mode but the kind: a directory's files may belong to its group, and a program may run as its owner.
const MODE: u32 = 0o7777;

/// Gives a directory its name. The system refuses if anything but an empty directory has it, so no flag has to say so: NFS and other
/// shared storage know none.
pub(crate) fn place(made: &Path, directory: &Path) -> Result<(), Failure> {
    trusted::rename(made, directory).map_err(failed("renaming to", directory))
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
        match trusted::entry(level).and_then(fs::create_dir) {
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => continue,
            made => made.map_err(failed("making", level))?,
        }
        trusted::itself(level)
            .and_then(|level| set_mode(&level, 0o755))
            .map_err(failed("setting the mode of", level))?;
    }
    Ok(())
}

/// Copies a tree with modes and owners. Nobody else gets into it before it is whole: a directory is given away after all that is in
/// it, so that its new owner cannot lead the rest elsewhere.
pub(crate) fn copy_tree(source: &Path, target: &Path) -> Result<(), Failure> {
    trusted::target(source).map_err(failed("opening", source))?;
    make_private(target)?;
    for entry in entries(source) {
        let entry = entry?;
        copy_entry(&entry, &target.join(inside(source, &entry)))?;
    }
    give_away_directories(source, target)
}

pub(crate) fn make_private(directory: &Path) -> Result<(), Failure> {
    trusted::entry(directory)
        .and_then(|entry| fs::DirBuilder::new().mode(0o700).create(entry))
        .map_err(failed("making", directory))
}

/// Copies a file or a link. A directory is made empty and private, until [`give_away_directories`].
pub(crate) fn copy_entry(entry: &DirEntry, to: &Path) -> Result<(), Failure> {
    let kind = entry.file_type();
    if kind.is_dir() {
        make_private(to)
    } else if kind.is_symlink() {
        copy_link(entry.path(), to).map_err(failed("copying the link", entry.path()))
    } else if kind.is_file() {
        copy_file(entry.path(), to)
    } else {
        Err(HostCode::Files
            .failure(format!("{} is neither file, directory nor link", entry.path().display())))
    }
}

/// Gives the directories of a whole copy the owners and modes of their originals, and makes what is in them durable.
pub(super) fn give_away_directories(source: &Path, target: &Path) -> Result<(), Failure> {
    let copy_of = |entry: &DirEntry| target.join(inside(source, entry));
    // Looked for again, because a content store may have millions of them.
    for entry in walker(source).min_depth(1).contents_first(true) {
        let entry = entry.map_err(|e| failed("reading", source)(e.into()))?;
        if entry.file_type().is_dir() {
            finish(&pin(entry.path())?, &pin(&copy_of(&entry))?)?;
        }
    }
    finish(&trusted::target(source).map_err(failed("opening", source))?, &pin(target)?)
}

/// Gives one whole directory the owner and mode of `model`.
pub(crate) fn give_away_like(model: &Path, directory: &Path) -> Result<(), Failure> {
    finish(&pin(model)?, &pin(directory)?)
}

/// Writes a new file in a private directory, with the owner of `like`.
pub(crate) fn write_like(
    to: &Path,
    mut content: impl io::Read,
    like: &Metadata,
    mode: u32,
) -> Result<(), Failure> {
    let mut target = trusted::create(to).map_err(failed("creating", to))?;
    io::copy(&mut content, &mut target).map_err(failed("writing", to))?;
    let written = pin(to)?;
    give(&written, like)?;
    set_mode(&written, mode).map_err(failed("setting the mode of", to))?;
    platform::sync_all(&target).map_err(failed("syncing", to))
}

/// Whoever may write beside it could put a link to somebody else's file in its place.
fn pin(path: &Path) -> Result<Pinned, Failure> {
    trusted::itself(path).map_err(failed("opening", path))
}

fn finish(original: &Path, directory: &Pinned) -> Result<(), Failure> {
    let found = fs::metadata(original).map_err(failed("inspecting", original))?;
    sync(directory)?;
    give(directory, &found)?;
    set_mode(directory, found.mode() & MODE).map_err(failed("setting the mode of", directory))?;
    give_rights(original, directory);
    Ok(())
}

/// Gives a copy what its original may do or who else may use it, beyond its mode: a program that may open port 443, a directory that
/// a second user writes to. Only the last write to a copy may come before. File systems that know none of it have none to give.
fn give_rights(original: &Path, copy: &Path) {
    if let Err(error) = copy_rights(original, copy) {
        tracing::warn!(%error, copy = %trusted::shown(copy).display(), "cannot copy all permissions of a file");
    }
}

/// Whether a copy has to be given to whom its original belongs, who may have to write into it. An agent that is not root cannot, and
/// starts applications as itself. Some file systems refuse it even where nothing would change.
fn has_other_owner(copy: &Metadata, original: &Metadata) -> bool {
    (copy.uid(), copy.gid()) != (original.uid(), original.gid()) && process::is_root()
}

fn give(copy: &Pinned, original: &Metadata) -> Result<(), Failure> {
    if has_other_owner(&fs::metadata(copy).map_err(failed("inspecting", copy))?, original) {
        copy.set_owner(original.uid(), original.gid()).map_err(failed("setting the owner of", copy))?;
    }
    Ok(())
}

fn copy_link(from: &Path, to: &Path) -> io::Result<()> {
    let (from, to) = (trusted::entry(from)?, trusted::entry(to)?);
    let (original, target) = (fs::symlink_metadata(&from)?, fs::read_link(&from)?);
    // Otherwise one account's target might get root as its owner.
    let now = fs::symlink_metadata(&from)?;
    if !original.is_symlink()
        || (now.ino(), now.ctime(), now.ctime_nsec())
            != (original.ino(), original.ctime(), original.ctime_nsec())
    {
        return Err(io::Error::other("it was replaced while it was copied"));
    }
    symlink(target, &to)?;
    if has_other_owner(&fs::symlink_metadata(&to)?, &original) {
        lchown(&to, Some(original.uid()), Some(original.gid()))?;
    }
    Ok(())
}

fn copy_file(from: &Path, to: &Path) -> Result<(), Failure> {
    let replaced = |path: &Path| {
        Err(HostCode::Files.failure(format!("{} was replaced while it was copied", path.display())))
    };
    let original = pin(from)?;
    let found = fs::metadata(&original).map_err(failed("inspecting", from))?;
    if !found.is_file() {
        return replaced(from);
    }
    let mut source = File::open(&original).map_err(failed("opening", from))?;
    let mut target = trusted::create(to).map_err(failed("creating", to))?;
    let copy = pin(to)?;
    if fs::metadata(&copy).map(|found| found.ino()).ok() != target.metadata().map(|found| found.ino()).ok() {
        return replaced(to);
    }
    // Before its content: a file server that does not allow it says so at the first file, and not after hours.
    give(&copy, &found)?;
    io::copy(&mut source, &mut target).map_err(failed("writing", to))?;
    set_mode(&copy, found.mode() & MODE).map_err(failed("setting the mode of", to))?;
    give_rights(&original, &copy);
    platform::sync_all(&target).map_err(failed("syncing", to))
}

pub(crate) fn sync(directory: &Path) -> Result<(), Failure> {
    sync_directory(directory).map_err(failed("syncing", directory))
}
