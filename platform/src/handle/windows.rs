//! Trees are merged only on Linux. No handle can be opened here, so no method is ever called.

use std::{
    collections::BTreeMap,
    io,
    path::{Path, PathBuf},
};

#[derive(Debug)]
pub struct Handle(std::convert::Infallible);

pub fn path_of(bytes: &[u8]) -> PathBuf {
    String::from_utf8_lossy(bytes).into_owned().into()
}

pub fn swap(_one: &Path, _other: &Path) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}

impl Handle {
    pub fn directory(_path: &Path) -> io::Result<Self> {
        Err(io::Error::new(io::ErrorKind::Unsupported, "this needs Linux"))
    }

    pub fn child(&self, _name: &[u8]) -> io::Result<Option<Self>> {
        match self.0 {}
    }

    pub fn path(&self) -> PathBuf {
        match self.0 {}
    }

    pub fn metadata(&self) -> io::Result<std::fs::Metadata> {
        match self.0 {}
    }

    pub fn link_count(&self) -> io::Result<u64> {
        match self.0 {}
    }

    pub fn link_target(&self) -> io::Result<Vec<u8>> {
        match self.0 {}
    }

    pub fn attributes(&self) -> io::Result<BTreeMap<Vec<u8>, Vec<u8>>> {
        match self.0 {}
    }

    pub fn set_attribute(&self, _name: &[u8], _value: Option<&[u8]>) -> io::Result<()> {
        match self.0 {}
    }

    pub fn set_owner(&self, _user: u32, _group: u32) -> io::Result<()> {
        match self.0 {}
    }
}
