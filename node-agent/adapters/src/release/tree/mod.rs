//! Reads and changes trees of files for [`lockkeeper_core::tree`].
//!
//! The application's account may own such a tree, and the agent is root. So each path is opened part by part, and no link below
//! the root is ever followed.

mod exchange;
mod read;
mod write;

pub(super) use exchange::Exchange;
pub(super) use read::{Scan, Stamp, Stamps};
pub(super) use write::Writer;

use super::fail;
use crate::trusted;
use lockkeeper_core::tree::{Name, name};
use lockkeeper_platform::{
    ffi::OsStrExt as _,
    handle::{Handle, path_of},
};
use std::{
    cell::RefCell,
    fs, io,
    path::{Path, PathBuf},
    rc::Rc,
};

/// The top of a tree: a directory, a single file, or nothing yet.
pub(super) struct Root {
    path: PathBuf,
    parent: Rc<Handle>,
    name: Name,
    /// The directory of the last path that was used, because the next is usually beside it.
    last: RefCell<Option<(Name, Rc<Handle>)>>,
}

/// A name in a directory that is held open.
pub(super) struct Place {
    directory: Rc<Handle>,
    name: Name,
}

impl Place {
    /// For calls that do not follow a link in the last part, such as rename.
    pub(super) fn path(&self) -> PathBuf {
        self.directory.path().join(path_of(&self.name))
    }

    fn open(&self) -> io::Result<Handle> {
        self.directory.child(&self.name)?.ok_or_else(|| io::ErrorKind::NotFound.into())
    }
}

/// A path as a tree has it. An absolute one belongs to the tree at `/`.
pub(super) fn name_of(path: &Path) -> Name {
    path.strip_prefix("/").unwrap_or(path).as_os_str().as_bytes().to_vec()
}

impl Root {
    /// The directory above it must exist.
    pub(super) fn at(path: impl AsRef<Path>) -> io::Result<Self> {
        let path = path.as_ref();
        let parent = trusted::directory(path.parent().unwrap_or(path))
            .map_err(super::about(&path.to_string_lossy()))?;
        Ok(Self {
            path: trusted::shown(path),
            parent: Rc::new(parent),
            last: RefCell::default(),
            name: path.file_name().map_or(b".".to_vec(), |name| name.as_bytes().to_vec()),
        })
    }

    /// The whole path, for people.
    pub(super) fn show(&self, path: &[u8]) -> String {
        if path.is_empty() {
            self.path.display().to_string()
        } else {
            self.path.join(path_of(path)).display().to_string()
        }
    }

    pub(super) fn show_all<'a>(&self, paths: impl IntoIterator<Item = &'a Name>) -> Vec<String> {
        paths.into_iter().map(|path| self.show(path)).collect()
    }

    /// Names the path in an error.
    fn about<'a>(&'a self, path: &'a [u8]) -> impl Fn(io::Error) -> io::Error + 'a {
        move |error| io::Error::new(error.kind(), format!("{}: {error}", self.show(path)))
    }

    /// None unless a directory is above the path.
    fn find(&self, path: &[u8]) -> io::Result<Option<Place>> {
        let last = self.last.take();
        let Some((above, name)) = name::split(path) else {
            return Ok(Some(Place { directory: self.parent.clone(), name: self.name.clone() }));
        };
        let directory = match last {
            Some((known, directory)) if known == above => directory,
            _ => {
                let mut found = self.parent.child(&self.name)?;
                for part in above.split(|byte| *byte == b'/').filter(|part| !part.is_empty()) {
                    let Some(directory) = found else { break };
                    found = directory.child(part).map_err(self.about(path))?;
                }
                match found {
                    Some(found) if found.metadata()?.is_dir() => Rc::new(found),
                    _ => return Ok(None),
                }
            }
        };
        self.last.replace(Some((above.to_vec(), directory.clone())));
        Ok(Some(Place { directory, name: name.to_vec() }))
    }

    /// None if it does not exist.
    pub(super) fn open(&self, path: &[u8]) -> io::Result<Option<Handle>> {
        self.find(path)?
            .map_or(Ok(None), |place| place.directory.child(&place.name).map_err(self.about(path)))
    }

    pub(super) fn metadata(&self, path: &[u8]) -> io::Result<Option<fs::Metadata>> {
        self.open(path)?.map(|found| found.metadata()).transpose()
    }

    pub(super) fn has(&self, path: &[u8]) -> io::Result<bool> {
        Ok(self.open(path)?.is_some())
    }

    pub(super) fn is_directory(&self, path: &[u8]) -> io::Result<bool> {
        Ok(self.metadata(path)?.is_some_and(|found| found.is_dir()))
    }

    /// Fails unless the directory above it exists.
    pub(super) fn place(&self, path: &[u8]) -> io::Result<Place> {
        self.find(path)?.map_or_else(|| fail(format!("{} is not in a directory", self.show(path))), Ok)
    }

    /// The mount points below the root.
    pub(super) fn mounts(&self) -> io::Result<Vec<Name>> {
        let real = fs::canonicalize(&self.path).map_err(self.about(b""))?;
        let below =
            mount_points()?.into_iter().filter_map(|mount| Some(name_of(mount.strip_prefix(&real).ok()?)));
        Ok(below.filter(|path| !path.is_empty()).collect())
    }
}

#[cfg(unix)]
pub(super) fn mount_points() -> io::Result<Vec<PathBuf>> {
    let table = fs::read("/proc/self/mountinfo")?;
    Ok(crate::mountinfo::parse(&String::from_utf8_lossy(&table)).map(|mount| mount.mount_point).collect())
}

#[cfg(windows)]
pub(super) fn mount_points() -> io::Result<Vec<PathBuf>> {
    Ok(Vec::new())
}
