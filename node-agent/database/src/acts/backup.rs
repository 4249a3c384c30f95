//! Backup sets: a copy between two equal readings of what was written, proven by a restore beside.

use super::{Carrier, Dialect, Found, LoginAdapter, Reach, Reached, Writes};
use crate::{
    Answer, DatabaseCode, Refusal,
    backup::{
        dump_of_copy::Make,
        manifest::{BackupVerification, FORMAT, Manifest, Reprinted, WriteMark},
        set::{BackupSet, Draft, set_aside},
    },
    shared::{blocking, evidence, purpose::Purpose},
};
use async_trait::async_trait;
use lockkeeper_agent::host::{Done, Postcheck, Precheck, Work};
use lockkeeper_core::{
    ids::ClusterId,
    plan::{StepValue, action::DatabaseAction},
};
use std::path::Path;

/// What a restore must know of a copy, and statements for what the copy does not hold, with `{database}` for its quoted name.
pub type Made = (Make, Vec<String>);

/// What the restore beside showed.
pub struct Proven {
    /// What was done, for people.
    pub told: String,
    /// What the set holds.
    pub content: String,
    /// What of that the server prints in other words.
    pub reprinted: Reprinted,
}

/// How an engine copies a database, and proves a copy.
#[async_trait]
pub trait Copies: Writes {
    /// Refuses when there is no room for a copy.
    async fn room(&self, found: &Self::Found) -> Answer<()>;

    /// Waits until the server's counters hold what the sessions that are gone have written.
    async fn counted(&self, _found: &Self::Found) {}

    /// Takes a copy, of which `directory` gets the files.
    async fn take(&self, found: &Self::Found, directory: &Path, work: &Work) -> Answer<Made>;

    /// Restores a set as the database `scratch`, compares that with the live one, and drops it.
    async fn prove(
        &self,
        found: &Self::Found,
        set: &BackupSet,
        scratch: &str,
        group: &ClusterId,
    ) -> Answer<Proven>;

    /// Refuses if this host cannot run the program that would restore a set.
    async fn has_client(&self, _set: &BackupSet) -> Answer<()> {
        Ok(())
    }

    /// Refuses if what a set keeps on the server is gone or was changed.
    async fn is_on_primary(&self, _set: &BackupSet) -> Answer<()> {
        Ok(())
    }

    /// The copies of the database that this group has made on the server, finished or not.
    async fn server_copies(&self, _found: &Self::Found, _group: &ClusterId) -> Answer<Vec<String>> {
        Ok(Vec::new())
    }

    async fn drop_copy(&self, _found: &Self::Found, _name: &str) -> Answer<()> {
        Ok(())
    }

    /// Writes a whole dump of a set with a copy into `directory`, and verifies every row of it in the database `scratch`. Refuses a copy
    /// that was changed. Users are served meanwhile.
    async fn dump_copy(
        &self,
        _found: &Self::Found,
        (set, _proof): (&BackupSet, &BackupVerification),
        _directory: &Path,
        _scratch: &str,
    ) -> Answer<(Make, Proven)> {
        Err(no_copy(set))
    }

    /// Who keeps later writes in a rollback, where the engine can.
    fn carrier(&self) -> Option<&dyn Carrier<Self::Found>> {
        None
    }

    /// Removes what the site's backup tool keeps of a set.
    async fn forget(&self, _set: &BackupSet) -> Answer<()> {
        Ok(())
    }
}

/// For whoever is asked for the copy of a set that has none.
pub fn no_copy(set: &BackupSet) -> Refusal {
    DatabaseCode::BackupDamaged.refuse(format!("backup {} has no copy on the server", set.manifest.set))
}

/// A program that loses the server does not say so in any one way. But then our own session is gone too.
async fn unless_server_went<E: Dialect, T>(found: &impl Reached, done: Answer<T>) -> Answer<T> {
    match done {
        Err(refusal) if found.ask(E::NOW).await.is_err() => {
            Err(DatabaseCode::Unreachable.refuse(refusal.text))
        }
        done => done,
    }
}

impl<E: Dialect> LoginAdapter<E>
where
    Self: Copies,
{
    pub(super) async fn backup_precheck(&self, work: &Work, action: &DatabaseAction) -> Answer<Precheck> {
        let found = self.find().await?;
        found.fencing_rows().await?.nobody_else(&work.cluster)?;
        let directory = self.set_directory(action)?;
        if let Ok(Some(set)) = blocking(move || BackupSet::whole(&directory)).await
            && self.still_good(work, &set, &found).await.is_ok()
        {
            return Ok(Precheck::AlreadyDone(self.set_done(&set)));
        }
        self.prove_quiet(&found, None, 1).await?;
        self.room(&found).await?;
        Ok(Precheck::Ready { captured: String::new() })
    }

    pub(super) async fn backup_perform(&self, work: &Work, action: &DatabaseAction) -> Answer<()> {
        let found = self.find_for(E::TAKES).await?;
        let directory = self.set_directory(action)?;
        let earlier = directory.clone();
        match blocking(move || BackupSet::whole(&earlier)).await {
            Ok(None) => {}
            Ok(Some(set)) if self.still_good(work, &set, &found).await.is_ok() => return Ok(()),
            Ok(Some(_)) | Err(_) => {
                let aside = set_aside(&directory, work.token)?;
                tracing::warn!(set = %action.set, aside = %aside.display(), "an older backup of this name was moved aside");
            }
        }
        self.prove_quiet(&found, None, 1).await?;
        self.counted(&found).await;
        Box::pin(self.record_backup(work)).await?;
        let (before, standing) = (self.mark(&found).await?, self.unwritten(&found).await?);
        let taken_at = found.ask(E::NOW).await?;
        let (backups, name) = (self.backups()?, action.set.clone());
        let draft = blocking(move || Draft::begin(&backups, &name)).await?;
        Box::pin(self.note_tables(work, &found, &draft.directory)).await;
        let (make, properties) =
            unless_server_went::<E, _>(&found, self.take(&found, &draft.directory, work).await).await?;
        let after = self.mark(&found).await?;
        if !Self::same_counter(&before.counter, &after.counter)
            && !self.still_stands(&found, &standing).await?
        {
            return Err(DatabaseCode::WrittenSinceBackup.refuse(format!(
                "somebody wrote while the {} was taken, perhaps a job that the lockout admits; the {} went from {before} to {after}",
                E::COPY,
                E::MOVES
            )));
        }
        self.prove_quiet(&found, None, 1).await?;
        // An agent that was frozen meanwhile may have been overtaken.
        found.fencing_rows().await?.fresh(&work.cluster, work.token, "finish the backup")?;
        let manifest = Manifest {
            format: FORMAT,
            set: action.set.clone(),
            database: self.name.clone(),
            identity: found.identity(),
            server: found.ask(E::VERSION).await?,
            cluster: work.cluster.clone(),
            rollout: work.rollout,
            token: work.token,
            taken_at,
            before,
            after,
            standing,
            files: blocking({
                let directory = draft.directory.clone();
                move || Draft::seal_files(&directory)
            })
            .await?,
            properties,
            make,
        };
        blocking(move || draft.finish(&manifest)).await?;
        Ok(())
    }

    pub(super) async fn backup_postcheck(&self, work: &Work, action: &DatabaseAction) -> Answer<Postcheck> {
        let Some(set) = BackupSet::open(&self.set_directory(action)?)? else {
            return Ok(Postcheck::NotYet(format!("there is no backup {}", action.set)));
        };
        self.still_good(work, &set, &self.find().await?).await?;
        Ok(Postcheck::Proven(self.set_done(&set)))
    }

    pub(super) async fn prove_precheck(&self, work: &Work, action: &DatabaseAction) -> Answer<Precheck> {
        let set = self.set_of(work, action)?;
        if let Some(proof) = set.proof()?
            && proof.token == work.token
            && proof.rollout == work.rollout
        {
            return Ok(Precheck::AlreadyDone(self.proof_done(&set, &proof)));
        }
        self.find().await?.fencing_rows().await?.nobody_else(&work.cluster)?;
        Ok(Precheck::Ready { captured: String::new() })
    }

    pub(super) async fn prove_perform(&self, work: &Work, action: &DatabaseAction) -> Answer<()> {
        let set = self.set_of(work, action)?;
        let checked = set.clone();
        let bytes = blocking(move || checked.verify()).await?;
        let found = self.find_for(Purpose::Restore).await?;
        self.still_good(work, &set, &found).await?;
        let scratch = self.database_for("scratch", work.token);
        let proven = self.prove(&found, &set, &scratch, &work.cluster).await;
        // The comparison is only worth something if the live side did not move meanwhile, and a write explains a difference.
        self.still_good(work, &set, &found).await?;
        let Proven { told, content, reprinted } = proven?;
        let proof = BackupVerification {
            format: FORMAT,
            manifest: set.digest.clone(),
            rollout: work.rollout,
            token: work.token,
            content,
            reprinted,
            proven_at: found.ask(E::NOW).await?,
            evidence: format!("{}{bytes} bytes re-read, {told}", E::BYTES_OF),
        };
        blocking(move || set.keep_proof(&proof)).await
    }

    pub(super) async fn prove_postcheck(&self, work: &Work, action: &DatabaseAction) -> Answer<Postcheck> {
        let set = self.set_of(work, action)?;
        Ok(match set.proof()? {
            Some(proof) if proof.token == work.token && proof.rollout == work.rollout => {
                Postcheck::Proven(self.proof_done(&set, &proof))
            }
            Some(_) | None => Postcheck::NotYet(format!(
                "backup {} has no verification record under {}",
                action.set, work.token
            )),
        })
    }

    /// Before a new copy is made: drops the earlier ones that have a dump or were never verified, and what an earlier attempt has left.
    pub(crate) async fn drop_earlier_copies(&self, found: &Found<Self>, work: &Work) -> Answer<()> {
        let undumped = work.inputs.get(&StepValue::UndumpedCopies.of(&self.name));
        let keep = Vec::from_iter(undumped.into_iter().flat_map(|names| names.split(' ')));
        self.drop_copies(found, &work.cluster, work.token, &keep).await
    }

    async fn mark(&self, found: &Found<Self>) -> Answer<WriteMark> {
        let counter = self.counter(found).await?;
        let position = if found.has_positions() { found.ask(E::POSITION).await? } else { String::new() };
        Ok(WriteMark { counter, position })
    }

    /// Whether a set is of this rollout and nothing was written since.
    async fn still_good(&self, work: &Work, set: &BackupSet, found: &Found<Self>) -> Answer<()> {
        set.manifest.belongs(work, &self.name)?;
        if self.failed_over_since(set.manifest.token) {
            return Err(DatabaseCode::WrittenSinceBackup.refuse("the backup was taken on an earlier primary"));
        }
        self.none_since(&set.manifest.after.counter, async { set.manifest.standing.clone() }, found).await
    }

    fn set_done(&self, set: &BackupSet) -> Done {
        let bytes: u64 = set.manifest.files.values().map(|entry| entry.bytes).sum();
        evidence::done_with(
            format!(
                "backup {} of {} taken {}, {bytes} bytes, manifest {}; {}{} before and after",
                set.manifest.set,
                self.spec.name,
                set.manifest.taken_at,
                set.digest,
                E::COUNTER,
                set.manifest.after.counter
            ),
            self.outputs(set),
        )
    }
}

impl<E> LoginAdapter<E> {
    /// The set of this step: the one an earlier step of this rollout made, unaltered.
    pub(super) fn set_of(&self, work: &Work, action: &DatabaseAction) -> Answer<BackupSet> {
        BackupSet::expected(
            &self.set_directory(action)?,
            work.inputs.get(&StepValue::BackupDigest.of(&self.name)),
        )
    }

    fn outputs(&self, set: &BackupSet) -> [(String, String); 4] {
        [
            (StepValue::BackupCopy.of(&self.name), set.manifest.copy().unwrap_or_default()),
            (StepValue::BackupSet.of(&self.name), set.directory.to_string_lossy().into_owned()),
            (StepValue::BackupDigest.of(&self.name), set.digest.0.clone()),
            (StepValue::BackupMark.of(&self.name), set.manifest.after.counter.clone()),
        ]
    }

    fn proof_done(&self, set: &BackupSet, proof: &BackupVerification) -> Done {
        let (at, told) = (&proof.proven_at, proof.reprinted.told());
        evidence::done_with(
            format!("backup {} verified {at}: {}{told}", set.manifest.set, proof.evidence),
            self.outputs(set),
        )
    }
}
