//! An agent on Windows does not copy a server's files.

use crate::{Answer, DatabaseCode};
use std::{future::Ready, path::Path};

pub(super) enum Directory {}

impl Directory {
    pub(super) fn open(_data: &Path, _database: &str) -> Answer<Self> {
        Err(DatabaseCode::Unsupported.refuse("a server's files are not copied on Windows"))
    }

    pub(super) fn copy(&self, _name: &str, _target: &Self) -> Ready<Answer<()>> {
        match *self {}
    }

    pub(super) fn remove(&self, _name: &str) -> Answer<()> {
        match *self {}
    }
}
