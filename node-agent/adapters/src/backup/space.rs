//! Room on the disk of the backup directory.

use crate::refusal::{Answer, DatabaseCode};
use lockkeeper_platform::fs;
use std::path::Path;

/// Bytes that work by day leaves free for users and agents on the same disk, unless the disk is small.
pub const ROOM_KEPT: u64 = 1_000_000_000;

/// Refuses when the file system of `directory`, or of its nearest ancestor that exists, has less than `bytes` free.
pub fn enough(directory: &Path, bytes: u64) -> Answer<()> {
    let (free, _) = room(directory)?;
    if free < bytes {
        return Err(DatabaseCode::BackupPlace.refuse(format!(
            "{} has {free} bytes free, the database has {bytes}",
            nearest(directory).display()
        )));
    }
    Ok(())
}

/// Free bytes and size of the file system of `directory`, or of its nearest ancestor that exists.
pub fn room(directory: &Path) -> Answer<(u64, u64)> {
    let there = nearest(directory);
    fs::room(there).map_err(|error| {
        DatabaseCode::BackupPlace.refuse(format!("cannot look at {}: {error}", there.display()))
    })
}

fn nearest(directory: &Path) -> &Path {
    directory.ancestors().find(|path| path.exists()).unwrap_or(Path::new("/"))
}
