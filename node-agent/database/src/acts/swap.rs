//! The restore of a rollout: the set is restored beside and proven against what it was proven to hold, then it takes the live
//! database's place. The failed one is kept.

use super::{
    Acting, Copies, Dialect, Found, Later, LoginAdapter, Reach, Reached, Writes, all, carry::with_dump,
};
use crate::{
    Answer, DatabaseAdapter, DatabaseCode, FailedDatabase,
    adapter::left::with_schema_version,
    backup::{manifest::BackupVerification, set::BackupSet},
    carry::Store,
    lockout::{
        fencing_table::{ActStatus, LockoutRow, LockoutState},
        principals::no_leak,
    },
    shared::{blocking, evidence, purpose::Purpose},
};
use async_trait::async_trait;
use lockkeeper_agent::host::{Done, Postcheck, Precheck, Work};
use lockkeeper_core::{
    carry::CarryReport,
    plan::{StepValue, action::DatabaseAction},
};

#[async_trait]
pub trait Swaps: Copies {
    /// Does it, proof included, and writes it down by a [`Restoring`]. An earlier life may have crashed anywhere in it. It calls
    /// `record_swap` before it changes the live database, and `note_altered` before it adds anything to the verified backup.
    async fn swap(
        &self,
        work: &Work,
        found: Self::Found,
        set: &BackupSet,
        proof: BackupVerification,
        later: &Later,
    ) -> Answer<()>;

    /// Whether [`Swaps::after_swap`] has nothing to do.
    async fn is_finished(&self, _found: &Self::Found, _work: &Work) -> Answer<bool> {
        Ok(true)
    }

    /// What is left to do once the fencing table shows the backup as restored.
    async fn after_swap(&self, _found: &Self::Found, _work: &Work) -> Answer<()> {
        Ok(())
    }

    /// What has not come back with the set, a short sentence each.
    async fn not_restored(
        &self,
        _found: &Self::Found,
        _set: &BackupSet,
        proof: &BackupVerification,
    ) -> Answer<Vec<String>> {
        Ok(proof.reprinted.otherwise.clone())
    }

    /// Where what was there before is kept, and what else there is to say of it.
    async fn kept(&self, found: &Self::Found) -> Answer<String>;

    /// The failed databases and the backups' copies that the server has of this database, each with its bytes if those can be read.
    async fn kept_sizes(&self, found: &Self::Found) -> Answer<Vec<[String; 2]>>;

    /// The names of what this restore has put aside, as far as it is still as the restore left it.
    async fn failed_names(&self, _found: &Self::Found, _failed: FailedDatabase<'_>) -> Answer<Vec<String>> {
        Ok(Vec::new())
    }

    async fn drop_kept(&self, _found: &Self::Found, _failed: FailedDatabase<'_>, name: &str) -> Answer<()> {
        Err(DatabaseCode::Unsupported.refuse(format!("{name} can only be dropped by hand")))
    }
}

/// The operation that changes the live database, during this group's lockout.
pub struct Restoring<'f, A: Reach + 'f> {
    /// Holds the lock.
    pub act: A::Act<'f>,
    pub lockout: LockoutRow,
}

impl<'f, A: Reach> Restoring<'f, A> {
    /// Begins the operation; none if the fencing table says that it was done.
    pub async fn begin(adapter: &A, work: &Work, found: &'f A::Found) -> Answer<Option<Self>> {
        let act = adapter.begin(found).await?;
        if act.rows().may_restore(&work.cluster, work.token)? == ActStatus::Again {
            return Ok(None);
        }
        let never = || DatabaseCode::NotLockedOut.refuse("this group never locked out the database");
        let lockout = act.rows().lockout(&work.cluster).cloned().ok_or_else(never)?;
        Ok(Some(Self {
            act,
            lockout: LockoutRow { token: work.token, state: LockoutState::Locked, ..lockout },
        }))
    }

    /// Writes that the set is restored, and ends the act.
    pub async fn finish(self, work: &Work, failed: &str) -> Answer<()> {
        self.act.put_lockout(&self.lockout).await?;
        self.act.finish(work, "restore-database", &format!("{failed} is kept")).await
    }
}

impl<E: Dialect> LoginAdapter<E>
where
    Self: Swaps + DatabaseAdapter,
{
    pub(super) async fn swap_precheck(&self, work: &Work, action: &DatabaseAction) -> Answer<Precheck> {
        Ok(match self.restored(work, action).await? {
            Some(done) => Precheck::AlreadyDone(done),
            None => Precheck::Ready { captured: String::new() },
        })
    }

    pub(super) async fn swap_perform(&self, work: &Work, action: &DatabaseAction) -> Answer<()> {
        let set = self.set_of(work, action)?;
        let store = Store::of(&set.directory);
        // A preview may still be at work. Without room for a lock, none is.
        let _lock = store.lock().await.ok();
        let found = all(self.find_renamed(Purpose::Restore).await?)?;
        if found.fencing_rows().await?.may_restore(&work.cluster, work.token)? == ActStatus::New {
            self.refuse_loss(work, &found).await?;
            let later = Box::pin(self.later(work, &found, &set)).await?;
            if later.carried.is_none() {
                self.remove_preview(&found, &set).await?;
            }
            drop(found);
            if later.is_unmodified {
                self.leave_as_it_is(work).await?;
            } else {
                with_dump(&set, |set| self.swap_in(work, set, &later)).await?;
            }
            self.record_end_of_writing(work).await;
        }
        let found = self.find_renamed(Purpose::Restore).await?.0;
        self.remove_preview(&found, &set).await?;
        self.after_swap(&found, work).await
    }

    async fn swap_in(&self, work: &Work, set: BackupSet, later: &Later) -> Answer<()> {
        let proof = set.proven_in(work.rollout)?;
        if later.carried.is_none() {
            let checked = set.clone();
            blocking(move || checked.verify()).await?;
        }
        self.swap(work, all(self.find_renamed(Purpose::Restore).await?)?, &set, proof, later).await
    }

    async fn leave_as_it_is(&self, work: &Work) -> Answer<()> {
        let found = Self::with_fencing_table(self.find().await?).await?;
        match Restoring::begin(self, work, &found).await? {
            Some(restoring) => restoring.finish(work, "the unmodified database").await,
            None => Ok(()),
        }
    }

    pub(super) async fn swap_postcheck(&self, work: &Work, action: &DatabaseAction) -> Answer<Postcheck> {
        Ok(match self.restored(work, action).await? {
            Some(done) => Postcheck::Proven(done),
            None => Postcheck::NotYet("the fencing table does not show the backup as restored".to_owned()),
        })
    }

    /// The evidence that the backup is restored; none until the fencing table says so.
    async fn restored(&self, work: &Work, action: &DatabaseAction) -> Answer<Option<Done>> {
        let set = self.set_of(work, action)?;
        let proof = set.proven_in(work.rollout)?;
        let found = all(self.find_renamed(Purpose::FencingTable).await?)?;
        if found.fencing_rows().await?.may_restore(&work.cluster, work.token)? == ActStatus::New
            || !self.is_finished(&found, work).await?
        {
            return Ok(None);
        }
        // Where logins are only watched, one may have written between the last check and the swap.
        self.refuse_loss(work, &found).await?;
        no_leak(&self.sorted(&found, None).await?)?;
        let carried = self.carried(work, &found).await?;
        let mut done = if self.is_altered(work, &found).await? {
            self.altered_proof(&found, (&set, &proof), &carried).await?
        } else {
            match self.swap_proof(&found, &set, &proof).await {
                // A server may print a restored dump in other words than the database that it is of.
                Err(refusal)
                    if refusal.code == DatabaseCode::BackupDiffers
                        && let Some(dump) = set.dump()? =>
                {
                    self.swap_proof(&found, &dump, &dump.proven_in(work.rollout)?).await?
                }
                done => done?,
            }
        };
        if work.inputs.contains_key(&StepValue::Carry.of(&self.name)) {
            done.outputs.insert(StepValue::Carried.of(&self.name), carried);
        }
        let done = self.with_record(work, &found, done).await?;
        Ok(Some(with_schema_version(self, &self.name, work, done).await))
    }

    /// Reads the restored database again, under its own name: it must equal the backup. Returns its checksum, and what [`Writes::held`] takes.
    pub(crate) async fn verify_restored(
        &self,
        found: &Found<Self>,
        set: &BackupSet,
        proof: &BackupVerification,
    ) -> Answer<(String, String)> {
        let (content, proven, held) = self.holds(found, proof).await?;
        if content != proven {
            return Err(DatabaseCode::BackupDiffers.refuse(format!(
                "{} has content checksum {content}; backup {} was verified with {proven}",
                self.spec.name, set.manifest.set
            )));
        }
        Ok((content, held))
    }

    async fn swap_proof(
        &self,
        found: &Found<Self>,
        set: &BackupSet,
        proof: &BackupVerification,
    ) -> Answer<Done> {
        let (content, held) = self.verify_restored(found, set, proof).await?;
        let mut done = self.restored_as(found, (set, proof), &format!("content {content} as")).await?;
        done.outputs.extend(self.held_now(found, &held).await);
        Ok(done)
    }

    /// The restore has verified the backup before it added to it.
    async fn altered_proof(
        &self,
        found: &Found<Self>,
        backup: (&BackupSet, &BackupVerification),
        carried: &str,
    ) -> Answer<Done> {
        let report: CarryReport = serde_json::from_str(carried).unwrap_or_default();
        if report.unmodified {
            return Ok(evidence::done(format!(
                "the migration did not change {}, so it was not restored",
                self.spec.name
            )));
        }
        let added = format!("with {} later changes and the live database's sequences,", report.kept);
        self.restored_as(found, backup, &added).await
    }

    async fn restored_as(
        &self,
        found: &Found<Self>,
        (set, proof): (&BackupSet, &BackupVerification),
        how: &str,
    ) -> Answer<Done> {
        let told = format!(
            "{} is backup {} of {}, {how} verified {}; {}{}",
            self.spec.name,
            set.manifest.set,
            set.manifest.taken_at,
            proof.proven_at,
            self.kept(found).await?,
            proof.reprinted.told()
        );
        let missing = evidence::clip(self.not_restored(found, set, proof).await?.join("\n"));
        Ok(evidence::done_with(told, [(StepValue::NotRestored.of(&self.name), missing)]))
    }
}
