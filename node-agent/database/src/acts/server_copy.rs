//! Backups that the server has copied: their dump after the outage, and the dropping of copies that nobody needs.

use super::{Copies, Dialect, Found, LoginAdapter, Reach, Reached};
use crate::{
    Answer, DatabaseCode,
    backup::{
        manifest::BackupVerification,
        set::{BackupSet, Draft},
    },
    lockout::fencing_table::parse_token,
    shared::{blocking, purpose::Purpose},
};
use lockkeeper_core::{
    ids::{ClusterId, Token},
    rollout::backup_jobs::BackupTask,
};
use std::path::Path;

impl<E> LoginAdapter<E> {
    /// The name of a database of ours: a `copy`, or one for a `scratch` test, a `preview` or a `restore`.
    pub(crate) fn database_for(&self, kind: &str, token: Token) -> String {
        format!("lk_{kind}_{}_{}_{}", self.name, token.generation.0, token.index.0)
    }

    /// A regular expression for the names of backups' copies.
    pub(crate) fn copies_pattern(&self) -> String {
        format!("^lk_copy_{}_[0-9]+_[0-9]+$", self.name)
    }
}

/// The token in such a name.
fn token_in(name: &str) -> Option<Token> {
    let mut parts = name.rsplit('_');
    let (index, generation) = (parts.next()?, parts.next()?);
    parse_token(generation, index).ok()
}

impl<E: Dialect> LoginAdapter<E>
where
    Self: Copies,
{
    /// Does a job between rollouts. A standby that is down does not matter to it.
    pub(super) async fn run_task(&self, group: &ClusterId, task: &BackupTask) -> Answer<()> {
        // An agent that was restarted has forgotten its previews.
        for set in self.backups().and_then(|backups| BackupSet::all(&backups)).unwrap_or_default() {
            if set.manifest.database == self.name && set.manifest.cluster == *group {
                self.expire_preview(&set, false).await?;
            }
        }
        match task {
            BackupTask::RemoveTrialDump { before } => self.remove_kept_dump(*before).await,
            BackupTask::DropCopies { up_to, keep } => {
                let found = self.find_answering(Purpose::Restore).await?.0;
                self.drop_copies(&found, group, *up_to, &Vec::from_iter(keep.iter().map(String::as_str)))
                    .await
            }
            BackupTask::DumpCopy { directory } => {
                let set = BackupSet::expected(Path::new(directory), None)?;
                if set.dump()?.is_some() {
                    return Ok(());
                }
                let begun = set.clone();
                let draft = blocking(move || begun.begin_dump()).await?;
                let dumped = self.dump_and_verify(&set, draft).await;
                if let Err(refusal) = &dumped {
                    let why = refusal.to_string();
                    blocking(move || set.note_failed_dump(&why)).await?;
                }
                dumped
            }
        }
    }

    /// Drops this group's copies of the database, finished or not, up to a token and but for those to `keep`.
    pub(crate) async fn drop_copies(
        &self,
        found: &Found<Self>,
        group: &ClusterId,
        up_to: Token,
        keep: &[&str],
    ) -> Answer<()> {
        for copy in self.server_copies(found, group).await? {
            if token_in(&copy).is_some_and(|token| token <= up_to) && !keep.contains(&copy.as_str()) {
                self.drop_copy(found, &copy).await?;
            }
        }
        Ok(())
    }

    /// Makes the dump of a set's copy in `draft`.
    pub(crate) async fn dump_and_verify(&self, set: &BackupSet, draft: Draft) -> Answer<()> {
        let (checked, proof) = (set.clone(), set.proven_in(set.manifest.rollout)?);
        blocking(move || checked.verify()).await?;
        let found = self.find_answering(Purpose::Restore).await?.0;
        let scratch = self.database_for("scratch", set.manifest.token);
        let (make, proven) = self.dump_copy(&found, (set, &proof), &draft.directory, &scratch).await?;
        let proof = BackupVerification {
            content: proven.content,
            reprinted: proven.reprinted,
            evidence: proven.told,
            proven_at: found.ask(E::NOW).await?,
            ..proof
        };
        let set = set.clone();
        blocking(move || set.finish_dump(draft, make, proof)).await
    }

    /// Whether the server still has the set's copy under its own name.
    pub(super) async fn keeps_copy(&self, set: &BackupSet) -> Answer<bool> {
        let found = self.find_current().await?;
        let copies = self.server_copies(&found, &set.manifest.cluster).await?;
        Ok(set.manifest.copy().is_some_and(|copy| copies.contains(&copy)))
    }

    /// Refuses if a restore could use neither what the set keeps on the server nor its dump.
    pub(super) async fn check_copy_or_dump(&self, set: &BackupSet) -> Answer<()> {
        let Some(dump) = set.dump()? else { return self.is_on_primary(set).await };
        let checked = dump.clone();
        let dump_is_usable = async {
            blocking(move || checked.verify_briefly()).await?;
            self.has_client(&dump).await
        };
        match dump_is_usable.await {
            Ok(()) => Ok(()),
            Err(_) => self.is_on_primary(set).await,
        }
    }

    /// Refuses unless the set's copy is there, and is as it was made.
    pub(super) async fn verify_server_copy(&self, set: &BackupSet) -> Answer<()> {
        if self.keeps_copy(set).await? {
            return self.is_on_primary(set).await;
        }
        let copy = set.manifest.copy().unwrap_or_default();
        Err(DatabaseCode::BackupDamaged.refuse(format!(
            "the server no longer has the copy {copy}: it was dropped, or a rollback has made it the live database"
        )))
    }
}
