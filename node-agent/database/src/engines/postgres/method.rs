//! `backup_method = "auto"`: whether the server can copy the database.

use super::{ConnectedServers, Postgres, session::Purpose};
use crate::{Answer, acts::Reach as _};
use lockkeeper_core::{cluster::BackupMethod, plan::trial::BackupChoice};

impl Postgres {
    /// Refuses unless the login may copy the database, and the server has the space as far as that can be seen.
    async fn can_copy(&self, found: &ConnectedServers) -> Answer<()> {
        self.may_copy(found).await?;
        self.check_server_room(found).await.map(drop)
    }

    /// Asked before a trial's own copy takes up the space. None if the cluster file names the method.
    pub(super) async fn choose_method(&self) -> Answer<Option<BackupChoice>> {
        if self.spec.backup_method != BackupMethod::Auto {
            return Ok(None);
        }
        let dump = self.kept_dump()?;
        Ok(Some(match self.can_copy(&self.find_for(Purpose::Restore).await?).await {
            Ok(()) => BackupChoice::Copy { dump },
            Err(refusal) => BackupChoice::Dump { reason: refusal.text },
        }))
    }
}
