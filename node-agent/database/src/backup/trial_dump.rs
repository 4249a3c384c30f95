//! The verified dump that a trial keeps off the server, where the upgrade's backup will lie on the server's own disk.

use super::durable;
use crate::{
    Answer, DatabaseCode,
    acts::{Dialect, LoginAdapter},
    blocking,
};
use std::{io, path::Path};

impl<E: Dialect> LoginAdapter<E> {
    /// Where it is kept.
    pub(crate) fn kept_dump(&self) -> Answer<String> {
        Ok(self.backups()?.join(format!("trial-{}", self.name)).display().to_string())
    }

    /// Puts the trial's verified dump in the place of an earlier trial's.
    pub(crate) async fn keep_dump(&self, place: &str) -> Answer<()> {
        let (made, place) = (self.trial_directory()?, place.to_owned());
        blocking(move || {
            let keep = || {
                sync(&made)?;
                durable::remove_dir_if_there(Path::new(&place))?;
                durable::rename(&made, Path::new(&place))
            };
            keep().map_err(|error| {
                DatabaseCode::BackupPlace.refuse(format!("cannot keep the dump as {place}: {error}"))
            })
        })
        .await
    }
}

fn sync(path: &Path) -> io::Result<()> {
    if !path.is_dir() {
        return durable::sync_file(path);
    }
    std::fs::read_dir(path)?.try_for_each(|entry| sync(&entry?.path()))?;
    lockkeeper_platform::fs::sync_directory(path)
}
