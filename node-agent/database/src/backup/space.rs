//! Room on the disks that backups and their copies go to.

use crate::shared::refusal::{Answer, DatabaseCode};
use lockkeeper_core::plan::trial::size;
use lockkeeper_platform::fs;
use std::{
    path::{Path, PathBuf},
    time::Duration,
};

/// Bytes that work by day leaves free for users and agents on the same disk, unless the disk is small.
pub const ROOM_KEPT: u64 = 1_000_000_000;

/// How often a disk is looked at while it is filled: a fast one takes a gigabyte in a second.
const LOOK_EVERY: Duration = Duration::from_millis(250);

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
        DatabaseCode::BackupPlace.refuse(format!("cannot inspect {}: {error}", there.display()))
    })
}

/// Comes back with the reason when one of `places` has less free than its `floor`, which is given the [`room`] at the start.
pub async fn filled(places: &[PathBuf], floor: fn((u64, u64)) -> u64) -> String {
    let floors: Vec<u64> = places.iter().map(|place| room(place).map_or(0, floor)).collect();
    loop {
        for (place, floor) in places.iter().zip(&floors) {
            match room(place) {
                Ok((free, _)) if free >= *floor => {}
                Ok((free, _)) => return format!("only {} were left at {}", size(free), place.display()),
                Err(refusal) => return refusal.text,
            }
        }
        tokio::time::sleep(LOOK_EVERY).await;
    }
}

/// What `restore` answers, unless it is broken off because it would fill one of the `places` of a server, which then stops for everybody.
/// Users wait for it, so it may take more than work by day, and places that cannot be told or looked at do not stop it.
pub async fn unless_full<T>(
    places: impl Future<Output = Answer<Vec<PathBuf>>>,
    restore: impl Future<Output = T>,
) -> Answer<T> {
    let full = async {
        let mut places = places.await.unwrap_or_default();
        places.retain(|place| room(place).is_ok());
        filled(&places, |(free, _)| (ROOM_KEPT / 2).min(free / 2)).await
    };
    tokio::select! {
        restored = restore => Ok(restored),
        why = full => Err(DatabaseCode::BackupPlace.refuse(format!("cancelled before the server's disk is full: {why}"))),
    }
}

/// Runs `write` while users are served, and breaks it off before the disk of `directory` is full.
pub async fn while_serving<T>(directory: &Path, write: impl Future<Output = Answer<T>>) -> Answer<T> {
    let places = [directory.to_owned()];
    tokio::select! {
        written = write => written,
        why = filled(&places, |(_, size)| ROOM_KEPT.min(size / 10)) => {
            Err(DatabaseCode::BackupPlace.refuse(format!("cancelled before the disk is full: {why}")))
        }
    }
}

fn nearest(directory: &Path) -> &Path {
    directory.ancestors().find(|path| path.exists()).unwrap_or(Path::new("/"))
}
