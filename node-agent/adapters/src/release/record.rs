//! Files in which a host records trees and switches. Each appears whole or not at all, and may have any size.

use super::fail;
use crate::trusted;
use lockkeeper_platform::fs::{self as platform, DirBuilderExt as _};
use serde::{Serialize, de::DeserializeOwned};
use std::{
    fs,
    io::{self, Read as _},
    path::Path,
};

/// Names the format. The rest is postcard, because names and attributes are bytes.
const HEADER: &[u8] = b"lockkeeper files 1\n";

/// None if there is no such file.
pub(crate) fn read<T: DeserializeOwned>(file: &Path) -> io::Result<Option<T>> {
    let mut bytes = Vec::new();
    match trusted::open(file) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        opened => opened?.read_to_end(&mut bytes)?,
    };
    match decode(&bytes) {
        Some(record) => Ok(Some(record)),
        None => fail(format!(
            "{} is damaged, or was written by a newer Lockkeeper",
            trusted::shown(file).display()
        )),
    }
}

/// The record in the bytes of such a file.
pub(super) fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Option<T> {
    postcard::from_bytes(bytes.strip_prefix(HEADER)?).ok()
}

pub(crate) fn write(file: &Path, record: &impl Serialize) -> io::Result<()> {
    let partial = file.with_extension("partial");
    make_directory(file.parent().unwrap_or(file))?;
    let mut bytes = HEADER.to_vec();
    postcard::to_extend(record, &mut bytes).map_err(io::Error::other)?;
    platform::sync_all(&trusted::write(&partial, &bytes)?)?;
    rename(&partial, file)
}

pub(super) fn rename(from: &Path, to: &Path) -> io::Result<()> {
    trusted::rename(from, to)?;
    [to, from].iter().filter_map(|path| path.parent()).try_for_each(platform::sync_directory)
}

/// Makes a private directory, and those above it, durably.
pub(super) fn make_directory(directory: &Path) -> io::Result<()> {
    let missing: Vec<_> = directory.ancestors().take_while(|above| !above.exists()).collect();
    for level in missing.iter().rev() {
        match fs::DirBuilder::new().mode(0o700).create(trusted::entry(level)?) {
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
            made => made?,
        }
    }
    missing.iter().filter_map(|made| made.parent()).try_for_each(platform::sync_directory)
}
