//! A file, directory or link that is held open, so that nobody can put a symbolic link in its place.

use rustix::{
    fs::{self as system, CWD, Mode, OFlags, RenameFlags, XattrFlags},
    io::Errno,
};
use std::{
    collections::BTreeMap,
    ffi::OsStr,
    fs::{File, Metadata},
    io,
    os::{fd::AsRawFd as _, unix::ffi::OsStrExt as _},
    path::{Path, PathBuf},
};

/// Linux's limit for an attribute and for the list of their names, in bytes.
const VALUE_MAX: usize = 64 << 10;

#[derive(Debug)]
pub struct Handle(File);

pub fn path_of(bytes: &[u8]) -> PathBuf {
    OsStr::from_bytes(bytes).into()
}

/// Swaps two names in one step. Network file systems cannot.
pub fn swap(one: &Path, other: &Path) -> io::Result<()> {
    Ok(system::renameat_with(CWD, one, CWD, other, RenameFlags::EXCHANGE)?)
}

/// Reads a value of unknown length.
fn sized(read: impl Fn(&mut [u8]) -> Result<usize, Errno>) -> io::Result<Vec<u8>> {
    let mut value = vec![0; 256];
    loop {
        match read(&mut value) {
            Err(Errno::RANGE) if value.len() < VALUE_MAX => value.resize(VALUE_MAX, 0),
            Err(Errno::NOTSUP | Errno::NODATA) => return Ok(Vec::new()),
            length => {
                value.truncate(length?);
                return Ok(value);
            }
        }
    }
}

impl Handle {
    /// Opens a directory, following links.
    pub fn directory(path: &Path) -> io::Result<Self> {
        Ok(Self(
            system::open(path, OFlags::PATH | OFlags::DIRECTORY | OFlags::CLOEXEC, Mode::empty())?.into(),
        ))
    }

    /// Opens one name in this directory. None if it is missing, or if this is not a directory.
    pub fn child(&self, name: &[u8]) -> io::Result<Option<Self>> {
        match system::openat(&self.0, name, OFlags::PATH | OFlags::NOFOLLOW | OFlags::CLOEXEC, Mode::empty())
        {
            Err(Errno::NOENT | Errno::NOTDIR) => Ok(None),
            opened => Ok(Some(Self(opened?.into()))),
        }
    }

    /// A path that leads to it for as long as it is open.
    pub fn path(&self) -> PathBuf {
        format!("/proc/self/fd/{}", self.0.as_raw_fd()).into()
    }

    /// Of a link: its own.
    pub fn metadata(&self) -> io::Result<Metadata> {
        self.0.metadata()
    }

    /// How many names it has.
    pub fn link_count(&self) -> io::Result<u64> {
        Ok(std::os::unix::fs::MetadataExt::nlink(&self.metadata()?))
    }

    /// Where this link points.
    pub fn link_target(&self) -> io::Result<Vec<u8>> {
        Ok(system::readlinkat(&self.0, "", Vec::new())?.into_bytes())
    }

    /// Its extended attributes, which include ACLs and capabilities.
    pub fn attributes(&self) -> io::Result<BTreeMap<Vec<u8>, Vec<u8>>> {
        let path = self.path();
        let names = sized(|buffer| system::listxattr(&path, buffer))?;
        let names = names.split(|byte| *byte == 0).filter(|name| !name.is_empty());
        names
            .map(|name| Ok((name.to_vec(), sized(|buffer| system::getxattr(&path, name, buffer))?)))
            .collect()
    }

    /// Sets or removes an extended attribute.
    pub fn set_attribute(&self, name: &[u8], value: Option<&[u8]>) -> io::Result<()> {
        Ok(match value {
            Some(value) => system::setxattr(self.path(), name, value, XattrFlags::empty()),
            None => system::removexattr(self.path(), name),
        }?)
    }

    /// The kernel then drops its capabilities and set-id bits.
    pub fn set_owner(&self, user: u32, group: u32) -> io::Result<()> {
        std::os::unix::fs::chown(self.path(), Some(user), Some(group))
    }
}
