//! The restore of a rollout: the backup's file is placed beside the live one, verified against the backup, and becomes
//! the live one during the lockout. The failed file is kept as `….fenced`, like every file that was live.

use super::{
    Sqlite,
    content::{self, Content},
    fencing_table,
    late::Written,
};
use crate::{
    Answer, DatabaseCode,
    adapter::left::with_schema_version,
    backup::set::BackupSet,
    lockout::fencing_table::{ActStatus, FencingRows, LockoutRow, LockoutState},
    shared::evidence,
};
use lockkeeper_agent::host::{Done, Postcheck, Precheck, Work};
use lockkeeper_core::plan::{StepValue, action::DatabaseAction};
use std::path::PathBuf;

impl Sqlite {
    pub(super) async fn swap_precheck(&self, work: &Work, action: &DatabaseAction) -> Answer<Precheck> {
        let directory = self.set_directory(action)?;
        Ok(match self.restored(work, directory).await? {
            Some(done) => Precheck::AlreadyDone(done),
            None => Precheck::Ready { captured: String::new() },
        })
    }

    /// The evidence that the backup is live, with its schema's version; none unless the fencing table
    /// records the restore.
    async fn restored(&self, work: &Work, directory: PathBuf) -> Answer<Option<Done>> {
        let proof = self.on_files(work, move |this, work| {
            let set = this.proven_set(work, &directory)?;
            let rows = fencing_table::look(&this.place)?;
            if rows.may_restore(&work.cluster, work.token)? == ActStatus::New {
                return Ok(None);
            }
            this.swap_proof(&rows, &set).map(Some)
        });
        Ok(match proof.await? {
            Some(done) => Some(with_schema_version(self, &self.name, work, done).await),
            None => None,
        })
    }

    pub(super) async fn swap_perform(&self, work: &Work, action: &DatabaseAction) -> Answer<()> {
        let directory = self.set_directory(action)?;
        let rows = self.on_files(work, |this, _work| fencing_table::look(&this.place)).await?;
        if rows.may_restore(&work.cluster, work.token)? == ActStatus::Again {
            return Ok(());
        }
        let live = self.place.file(&self.live(&rows)?);
        if live.exists() {
            self.prove_quiet(&live, DatabaseCode::SessionsRemain).await?;
        }
        self.on_files(work, move |this, work| {
            let set = this.proven_set(work, &directory)?;
            let restored = this.place.restored(work.token);
            let live = this.live(&fencing_table::look(&this.place)?)?;
            // An earlier life may have fenced the live file and crashed; then what it restored is kept and read again.
            if this.place.file(&live).exists() {
                content::remove_database(&this.place.file(&restored))?;
                this.restore_as(&directory, &restored)?;
            }
            this.same(&restored, &set)?;
            fencing_table::act(&this.place, |act| {
                if act.rows.may_restore(&work.cluster, work.token)? == ActStatus::Again {
                    return Ok(());
                }
                let lockout = this.lockout(work, &act.rows)?;
                let original = this.place.file(&lockout.live);
                let mark = if original.exists() {
                    content::settle(&original)?;
                    Some(Written::read(&original)?)
                } else {
                    None
                };
                let lockout = LockoutRow { token: work.token, state: LockoutState::Locked, ..lockout };
                this.replace_live(act, &lockout, &restored, mark)?;
                act.audit(work, "restore-database", &format!("{restored} is live, {} is kept", lockout.live))
            })
        })
        .await
    }

    pub(super) async fn swap_postcheck(&self, work: &Work, action: &DatabaseAction) -> Answer<Postcheck> {
        let directory = self.set_directory(action)?;
        Ok(match self.restored(work, directory).await? {
            Some(done) => Postcheck::Proven(done),
            None => Postcheck::NotYet("the fencing table does not show the backup as restored".to_owned()),
        })
    }

    fn swap_proof(&self, rows: &FencingRows, set: &BackupSet) -> Answer<Done> {
        if let Some(linked) = self.place.linked()? {
            return Err(DatabaseCode::LockoutLeaks
                .refuse(format!("{} exists again and points to {linked}", self.place.link().display())));
        }
        let live = self.live(rows)?;
        self.same(&live, set)?;
        let kept: Vec<String> = fencing_table::fenced(&self.place)?.into_keys().collect();
        Ok(evidence::done(format!(
            "{live} is backup {} of {}, content {}; kept: {}{}",
            set.manifest.set,
            set.manifest.taken_at,
            set.manifest.after.counter,
            kept.join(", "),
            self.diverted_told()?
        )))
    }

    /// That a file holds what the set holds.
    fn same(&self, file: &str, set: &BackupSet) -> Answer<()> {
        let found = Content::read(&self.place.file(file))?.counter();
        if found == set.manifest.after.counter {
            return Ok(());
        }
        Err(DatabaseCode::BackupDiffers.refuse(format!(
            "{file} has content checksum {found}; backup {} was taken with {}",
            set.manifest.set, set.manifest.after.counter
        )))
    }

    /// The set of this step, unaltered and proven in this rollout.
    fn proven_set(&self, work: &Work, directory: &std::path::Path) -> Answer<BackupSet> {
        let set = self.set_of(work, directory)?;
        set.verify()?;
        match set.proof()?.filter(|proof| proof.rollout == work.rollout) {
            Some(_) => Ok(set),
            None => Err(DatabaseCode::BackupUnproven.refuse(format!(
                "backup {} was not verified in this rollout, so it is not restored",
                directory.display()
            ))),
        }
    }

    /// What a restore would lose of the writes since the unlock: nothing if the content is the same. Otherwise it
    /// cannot be counted, because SQLite keeps no counter of written rows.
    pub(super) fn loss(&self, work: &Work, live: &std::path::Path) -> Answer<Option<(String, String)>> {
        let Some(before) = work.inputs.get(&StepValue::OpenedMark.of(&self.name)) else { return Ok(None) };
        let same = Content::read(live)?.counter() == *before;
        let count = if same { "0" } else { "uncounted" };
        Ok(Some((StepValue::Loss.of(&self.name), count.to_owned())))
    }
}
