//! `backup_method = "auto"`: whether the server can copy the database, and the dump that a trial then keeps off the server.

use super::{Found, Postgres, session::Purpose};
use crate::{Answer, DatabaseCode, acts::Reach as _, backup::durable, blocking};
use lockkeeper_core::{cluster::WayBack, plan::trial::BackupChoice};
use std::{io, path::Path};

impl Postgres {
    /// Refuses unless the login may copy the database, and the server has the space as far as that can be seen.
    async fn can_copy(&self, found: &Found) -> Answer<()> {
        self.may_copy(found).await?;
        self.check_server_room(found).await.map(drop)
    }

    /// Asked before a trial's own copy takes up the space. None if the cluster file names the method.
    pub(super) async fn choose_method(&self) -> Answer<Option<BackupChoice>> {
        if self.spec.way_back != WayBack::Auto {
            return Ok(None);
        }
        let dump = self.backups()?.join(format!("trial-{}", self.name)).display().to_string();
        Ok(Some(match self.can_copy(&self.find_for(Purpose::Restore).await?).await {
            Ok(()) => BackupChoice::Copy { dump },
            Err(refusal) => BackupChoice::Dump { reason: refusal.text },
        }))
    }

    /// Puts the trial's verified dump in the place of an earlier trial's.
    pub(super) async fn keep_dump(&self, place: &str) -> Answer<()> {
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
