//! Paths through directories that another account can write, such as the application's.
//!
//! That account can put a link in root's way at any moment. So a path is opened part by part, and what it led to is held open while
//! it is used. A link of such an account is followed only to what is that account's anyway. An agent that is not root has nothing to
//! lose, and uses paths as they are.

use lockkeeper_platform::{
    ffi::OsStrExt as _,
    fs::{self as platform, MetadataExt as _, OpenOptionsExt as _},
    handle::{Handle, path_of},
    process,
};
use std::{
    fs::{self, File, Metadata},
    io::{self, Read as _, Write as _},
    ops::Deref,
    path::{Component, Path, PathBuf},
};

/// Where a process finds what it holds open.
const HELD: &str = "/proc/self/fd";

/// Linux's limit for the links in one path.
const LINKS_MAX: u32 = 40;

const STICKY: u32 = 0o1000;

/// A user and a group, by their numbers.
pub(crate) type Account = (u32, u32);

fn is_privileged() -> bool {
    cfg!(unix) && process::is_root()
}

/// Whether the mode lets others than the owner change a file, or any name in a directory. Its group bits also limit an ACL.
pub(crate) fn is_shared(found: &Metadata) -> bool {
    found.mode() & 0o022 != 0 && (found.is_file() || (found.is_dir() && found.mode() & STICKY == 0))
}

/// Whether an account other than root may have made this link in this directory.
pub(crate) fn is_foreign(link: &Metadata, directory: &Metadata) -> bool {
    link.uid() != 0 && (directory.uid() != 0 || directory.mode() & 0o022 != 0)
}

struct Part {
    path: PathBuf,
    handle: Handle,
    found: Metadata,
}

/// A path as it is being followed.
#[derive(Default)]
struct Walk {
    /// From the top to where it is now, without links.
    parts: Vec<Part>,
    links: u32,
    /// See [`exposed_parts`].
    exposed: Vec<(PathBuf, Metadata)>,
    /// The first link that leads to what is not its owner's, and that owner.
    planted: Option<(PathBuf, u32)>,
}

impl Walk {
    fn to(path: &Path) -> io::Result<Self> {
        let mut walk = Self::default();
        walk.follow(&std::path::absolute(path)?).map(|()| walk)
    }

    fn here(&self) -> io::Result<&Part> {
        self.parts.last().ok_or_else(|| io::ErrorKind::NotFound.into())
    }

    fn enter(&mut self, path: PathBuf, handle: Handle) -> io::Result<()> {
        let found = handle.metadata()?;
        if is_shared(&found) || (found.uid() != 0 && (found.is_dir() || found.is_file())) {
            self.exposed.push((path.clone(), found.clone()));
        }
        self.parts.push(Part { path, handle, found });
        Ok(())
    }

    fn follow(&mut self, path: &Path) -> io::Result<()> {
        // Only this process's own paths begin at a handle; a link to there would lend it to somebody else.
        let held = held(path).filter(|_| self.links == 0);
        let (top, rest) = held.unwrap_or_else(|| ("/".into(), path));
        if path.has_root() {
            self.parts.clear();
            self.enter(shown(&top), Handle::directory(&top)?)?;
        }
        for part in rest.components() {
            match part {
                Component::ParentDir if self.parts.len() > 1 => drop(self.parts.pop()),
                Component::Normal(name) => self.step(name.as_bytes())?,
                _ => {}
            }
        }
        Ok(())
    }

    fn step(&mut self, name: &[u8]) -> io::Result<()> {
        let here = self.here()?;
        let Some(handle) = here.handle.child(name)? else {
            // The system's own words for it.
            return Err(io::Error::from_raw_os_error(if here.found.is_dir() { 2 } else { 20 }));
        };
        let (path, found) = (here.path.join(path_of(name)), handle.metadata()?);
        if !found.is_symlink() {
            return self.enter(path, handle);
        }
        let is_foreign = is_foreign(&found, &here.found);
        self.exposed.extend(is_foreign.then(|| (path.clone(), found.clone())));
        self.links += 1;
        if self.links > LINKS_MAX {
            return Err(io::Error::other("too many levels of symbolic links"));
        }
        self.follow(&path_of(&handle.link_target()?))?;
        if is_foreign && self.planted.is_none() && !self.belongs_to(&found) {
            self.planted = Some((path, found.uid()));
        }
        Ok(())
    }

    /// Whether a link's owner owns where the walk is now, or a directory above it from which that is open to it.
    fn belongs_to(&self, link: &Metadata) -> bool {
        let is_open = |found: &Metadata| {
            found.mode() & 0o004 != 0 || (found.mode() & 0o040 != 0 && found.gid() == link.gid())
        };
        let mut upwards = self.parts.iter().rev().map(|part| &part.found);
        upwards
            .find(|found| found.uid() == link.uid() || !is_open(found))
            .is_some_and(|found| found.uid() == link.uid())
    }

    fn is_public(&self) -> bool {
        self.parts.iter().all(|part| part.found.mode() & if part.found.is_dir() { 0o001 } else { 0o004 } != 0)
    }

    fn end(mut self) -> io::Result<Part> {
        match self.planted {
            Some((link, owner)) => Err(io::Error::new(
                io::ErrorKind::PermissionDenied,
                format!(
                    "the link {} belongs to user {owner} and leads out of that user's files; if it is right, give it to root with chown -h",
                    link.display()
                ),
            )),
            None => self.parts.pop().ok_or_else(|| io::ErrorKind::NotFound.into()),
        }
    }
}

/// The handle at which a path begins, and the rest.
fn held(path: &Path) -> Option<(PathBuf, &Path)> {
    let mut parts = path.strip_prefix(HELD).ok()?.components();
    Some((Path::new(HELD).join(parts.next()?), parts.as_path()))
}

/// A path as people and other processes know it, also if it is [`Pinned`].
pub(crate) fn shown(path: &Path) -> PathBuf {
    let real =
        held(path).and_then(|(top, rest)| Some(fs::read_link(top).ok()?.join(rest).components().collect()));
    real.unwrap_or_else(|| path.to_owned())
}

/// A path that nobody can lead elsewhere for as long as this exists. It is valid only in this process.
pub(crate) struct Pinned {
    path: PathBuf,
    handle: Option<Handle>,
}

impl Deref for Pinned {
    type Target = Path;

    fn deref(&self) -> &Path {
        &self.path
    }
}

impl AsRef<Path> for Pinned {
    fn as_ref(&self) -> &Path {
        &self.path
    }
}

impl Pinned {
    fn plain(path: &Path) -> Self {
        Self { path: path.to_owned(), handle: None }
    }

    fn of(handle: Handle) -> Self {
        Self { path: handle.path(), handle: Some(handle) }
    }

    /// Only root can.
    pub(crate) fn set_owner(&self, user: u32, group: u32) -> io::Result<()> {
        self.handle.as_ref().map_or(Ok(()), |handle| handle.set_owner(user, group))
    }
}

pub(crate) fn directory(path: &Path) -> io::Result<Handle> {
    Handle::directory(&target(path)?)
}

/// What a path leads to.
pub(crate) fn target(path: &Path) -> io::Result<Pinned> {
    if is_privileged() { Ok(Pinned::of(Walk::to(path)?.end()?.handle)) } else { Ok(Pinned::plain(path)) }
}

/// A name in its directory, for calls that do not follow a link in the last part: rename, remove, and create anew.
pub(crate) fn entry(path: &Path) -> io::Result<Pinned> {
    let (Some(parent), Some(name), true) = (path.parent(), path.file_name(), is_privileged()) else {
        return Ok(Pinned::plain(path));
    };
    let parent = target(parent)?;
    Ok(Pinned { path: parent.join(name), ..parent })
}

/// The file or directory of this name. It must not be a link.
pub(crate) fn itself(path: &Path) -> io::Result<Pinned> {
    let (Some(handle), Some(name)) = (entry(path)?.handle, path.file_name()) else {
        return Ok(Pinned::plain(path));
    };
    let found = handle.child(name.as_bytes())?.ok_or(io::ErrorKind::NotFound)?;
    if found.metadata()?.is_symlink() {
        return Err(io::Error::new(io::ErrorKind::PermissionDenied, "it is a link"));
    }
    Ok(Pinned::of(found))
}

/// The path without links.
pub(crate) fn resolve(path: &Path) -> io::Result<PathBuf> {
    if is_privileged() { Ok(Walk::to(path)?.end()?.path) } else { path.canonicalize() }
}

/// The owner of a link because of which the path is refused.
pub(crate) fn planter(path: &Path) -> Option<u32> {
    Some(Walk::to(path).ok().filter(|_| is_privileged())?.planted?.1)
}

/// The directories, links and file on the way to a path that another account than root may be able to change.
#[cfg(unix)]
pub(crate) fn exposed_parts(path: &Path) -> Vec<(PathBuf, Metadata)> {
    let mut walk = Walk::default();
    let _as_far_as_it_exists = walk.follow(path);
    if is_privileged() { walk.exposed } else { Vec::new() }
}

/// Whether a path exists, and only root can change where it leads.
#[cfg(unix)]
pub(crate) fn only_root_directs(path: &Path) -> bool {
    let Ok(walk) = Walk::to(path) else { return false };
    // In a sticky directory, a file's owner can still put a link in its place.
    let is_closed = walk.parts.iter().rev().nth(1).is_none_or(|above| above.found.mode() & 0o022 == 0);
    walk.exposed.iter().all(|(_, found)| found.is_file() && is_closed)
}

/// Opens a regular file for reading. Any link may lead to one that everybody can read.
pub(crate) fn open(path: &Path) -> io::Result<File> {
    if !is_privileged() {
        return File::open(path);
    }
    let mut walk = Walk::to(path)?;
    if walk.is_public() {
        walk.planted = None;
    }
    let file = walk.end()?;
    if !file.found.is_file() {
        return Err(io::Error::other("it is not a regular file"));
    }
    File::open(file.handle.path())
}

/// The text of a file that [`open`] accepts.
pub(crate) fn read_to_string(path: impl AsRef<Path>) -> io::Result<String> {
    let mut text = String::new();
    open(path.as_ref())?.read_to_string(&mut text).map(|_| text)
}

/// Creates a private file that does not exist yet.
pub(crate) fn create(path: &Path) -> io::Result<File> {
    File::options().write(true).create_new(true).mode(0o600).open(entry(path)?)
}

/// Writes a new file in the place of any file or link of its name.
pub(crate) fn write(path: &Path, content: &[u8]) -> io::Result<File> {
    remove(path)?;
    let mut file = File::create_new(entry(path)?)?;
    file.write_all(content).map(|()| file)
}

pub(crate) fn rename(from: &Path, to: &Path) -> io::Result<()> {
    platform::rename(entry(from)?, entry(to)?)
}

/// Removes a file, a link, or a directory with all in it, if it exists.
pub(crate) fn remove(path: &Path) -> io::Result<()> {
    match entry(path).and_then(|entry| lockkeeper_database::shared::durable::remove_if_there(&entry)) {
        Err(error) if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory) => {
            Ok(())
        }
        removed => removed,
    }
}
