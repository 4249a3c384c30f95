//! Where a trial makes its dump, and how that is kept and removed; see [`crate::backup::trial_dump`].

use super::{Dialect, LoginAdapter};
use crate::{
    Answer,
    backup::{set, trial_dump::directory},
    shared::{blocking, durable},
};
use lockkeeper_core::time::LogTime;
use std::time::{Duration, UNIX_EPOCH};

impl<E: Dialect> LoginAdapter<E> {
    /// Where a trial's dump is kept for as long as it is needed; no backup set has such a name.
    #[cfg(unix)]
    pub(crate) fn trial_directory(&self) -> Answer<std::path::PathBuf> {
        Ok(self.backups()?.join(format!(".trial-{}", self.name)))
    }

    #[cfg(unix)]
    pub(crate) fn remove_trial_directory(&self) -> Answer<()> {
        let directory = self.trial_directory()?;
        durable::remove_dir_if_there(&directory).map_err(|error| set::place("remove", &directory, &error))
    }

    /// Where the verified dump is kept.
    #[cfg(unix)]
    pub(crate) fn kept_dump(&self) -> Answer<String> {
        Ok(directory(&self.backups()?, &self.name).display().to_string())
    }

    /// Removes it if it was made `before`.
    pub(crate) async fn remove_kept_dump(&self, before: LogTime) -> Answer<()> {
        let Ok(place) = self.backups().map(|backups| directory(&backups, &self.name)) else { return Ok(()) };
        let made = place.metadata().and_then(|found| found.modified());
        if !made.is_ok_and(|made| made < UNIX_EPOCH + Duration::from_millis(before.0)) {
            return Ok(());
        }
        blocking(move || {
            // Removing a file makes its directory look new.
            let going = set::Draft::directory_for(&place);
            let remove = || {
                durable::remove_dir_if_there(&going)?;
                durable::rename(&place, &going)?;
                durable::remove_dir_if_there(&going)
            };
            remove().map_err(|error| set::place("remove", &place, &error))
        })
        .await
    }

    /// Puts the trial's verified dump in the place of an earlier trial's.
    #[cfg(unix)]
    pub(crate) async fn keep_dump(&self, place: &str) -> Answer<()> {
        let (made, place) = (self.trial_directory()?, std::path::PathBuf::from(place));
        blocking(move || {
            let keep = || {
                durable::sync_tree(&made)?;
                durable::remove_dir_if_there(&place)?;
                durable::rename(&made, &place)
            };
            keep().map_err(|error| set::place("keep the dump as", &place, &error))
        })
        .await
    }
}
