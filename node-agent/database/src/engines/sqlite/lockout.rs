//! Lockout and unlock by `path-per-epoch`: the link that members open is removed and put back.

use super::{Sqlite, content::Content, fencing_table};
use crate::{
    Answer, DatabaseCode,
    lockout::fencing_table::{ActStatus, FencingRows, LockoutRow, LockoutState},
    shared::evidence,
};
use lockkeeper_agent::host::{Done, Postcheck, Precheck, Work};
use lockkeeper_core::plan::StepValue;
use serde::{Deserialize, Serialize};

/// What is captured: that the link existed. Its target is in the fencing table, since every attempt changes it; so the
/// value read back equals the captured one even after an upgrade.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct CapturedLink {
    /// Name of the link.
    link: String,
    /// Stem of the files it names.
    stem: String,
}

impl Sqlite {
    fn captured(&self) -> Answer<String> {
        let captured = CapturedLink { link: "current".to_owned(), stem: self.place.stem.clone() };
        serde_json::to_string(&captured)
            .map_err(|error| DatabaseCode::CapturedTooLarge.refuse(format!("cannot be written: {error}")))
    }

    pub(super) async fn lockout_precheck(&self, work: &Work) -> Answer<Precheck> {
        let (rows, standing) = self
            .on_files(work, |this, work| {
                let rows = fencing_table::look(&this.place)?;
                let standing = rows.may_lock_out(&work.cluster, work.token)?;
                Ok((rows, standing))
            })
            .await?;
        if standing == ActStatus::Again
            && let Ok(done) = self.verify_lockout(work, &rows).await
        {
            return Ok(Precheck::AlreadyDone(done));
        }
        let live = self.place.file(&self.live(&rows)?);
        self.prove_quiet(&live, DatabaseCode::ForgottenNode).await?;
        Ok(Precheck::Ready { captured: self.captured()? })
    }

    pub(super) async fn lockout_perform(&self, work: &Work) -> Answer<()> {
        let live = self
            .on_files(work, |this, work| {
                let live = this.note_shutting(work)?;
                this.take_link(work)?;
                Ok(live)
            })
            .await?;
        // Somebody may have opened the file just before the link went.
        self.prove_quiet(&self.place.file(&live), DatabaseCode::SessionsRemain).await.map(drop)
    }

    /// The fencing table records the link's target before the link is removed.
    fn note_shutting(&self, work: &Work) -> Answer<String> {
        fencing_table::act(&self.place, |act| {
            act.rows.may_lock_out(&work.cluster, work.token)?;
            let live = self.live(&act.rows)?;
            act.put_lockout(&LockoutRow {
                group: work.cluster.clone(),
                token: work.token,
                state: LockoutState::Locking,
                captured: self.captured()?,
                live: live.clone(),
            })?;
            act.audit(work, "shut-door", &format!("the link named {live}"))?;
            Ok(live)
        })
    }

    /// The link is removed while the fencing table is locked: an executor that froze in between and wakes up later
    /// finds another token or state here, and does nothing.
    fn take_link(&self, work: &Work) -> Answer<()> {
        fencing_table::act(&self.place, |act| {
            let row = act.rows.lockout(&work.cluster).filter(|row| row.token == work.token);
            let Some(row) = row.filter(|row| row.state == LockoutState::Locking).cloned() else {
                return Err(DatabaseCode::StaleToken.refuse(format!(
                    "the lockout with token {} was overtaken by another operation",
                    work.token
                )));
            };
            self.place.unlink()?;
            act.put_lockout(&LockoutRow { state: LockoutState::Locked, ..row })
        })
    }

    pub(super) async fn lockout_postcheck(&self, work: &Work) -> Answer<Postcheck> {
        let rows = self.on_files(work, |this, _work| fencing_table::look(&this.place)).await?;
        if rows.may_lock_out(&work.cluster, work.token)? == ActStatus::New {
            return Ok(Postcheck::NotYet(
                "the fencing table does not show the database as locked out".to_owned(),
            ));
        }
        Ok(Postcheck::Proven(self.verify_lockout(work, &rows).await?))
    }

    async fn verify_lockout(&self, work: &Work, rows: &FencingRows) -> Answer<Done> {
        if let Some(linked) = self.place.linked()? {
            return Err(DatabaseCode::LockoutLeaks
                .refuse(format!("{} exists again and points to {linked}", self.place.link().display())));
        }
        let live = self.live(rows)?;
        let quiet = self.prove_quiet(&self.place.file(&live), DatabaseCode::ClientAfterLockout).await?;
        let backup = if rows.granted_in(&work.cluster, work.rollout) {
            "a migration attempt of this rollout was open since the backup".to_owned()
        } else {
            self.written_since(work, &live).await?
        };
        Ok(evidence::done(format!(
            "database {} locked out with token {}: link current -> {live} removed; {quiet}; {backup}",
            self.place.directory.display(),
            work.token
        )))
    }

    /// That nothing was written since the backup of this rollout, if it was taken before.
    async fn written_since(&self, work: &Work, live: &str) -> Answer<String> {
        let Some(counter) = work.inputs.get(&StepValue::BackupMark.of(&self.name)).cloned() else {
            return Ok("no backup of this rollout to compare with".to_owned());
        };
        let file = self.place.file(live);
        let now = crate::shared::blocking(move || Ok(Content::read(&file)?.counter())).await?;
        if now == counter {
            return Ok("nothing was written since the backup".to_owned());
        }
        Err(DatabaseCode::WrittenSinceBackup
            .refuse(format!("the backup was taken at content {counter}, it is now {now}")))
    }

    pub(super) async fn open_precheck(&self, work: &Work) -> Answer<Precheck> {
        self.on_files(work, |this, work| {
            let rows = fencing_table::look(&this.place)?;
            let standing = rows.may_open(&work.cluster, work.token)?;
            if keeps_lockout(work, &rows) {
                return Ok(Precheck::Ready { captured: String::new() });
            }
            match (this.place.linked()?, standing) {
                (Some(_), ActStatus::Again) => Ok(Precheck::AlreadyDone(this.open_proof(work, &rows)?)),
                // Undo of a lockout that never began. Finding the database unlocked is not enough, as a late operation
                // may still lock it. This token is written to the fencing table, so that the late operation is refused.
                (Some(_), ActStatus::New) => Ok(Precheck::Ready { captured: String::new() }),
                (None, _) => Ok(Precheck::Mismatch {
                    expected: match standing {
                        ActStatus::New => "a database lockout by this group, or the link current".to_owned(),
                        ActStatus::Again => "the link current, which this step set".to_owned(),
                    },
                    found: format!("no link in {}", this.place.directory.display()),
                }),
            }
        })
        .await
    }

    pub(super) async fn open_perform(&self, work: &Work) -> Answer<()> {
        self.on_files(work, |this, work| {
            this.store_baseline(work)?;
            fencing_table::act(&this.place, |act| {
                if act.rows.may_open(&work.cluster, work.token)? == ActStatus::Again {
                    return Ok(());
                }
                let live = match act.rows.lockout(&work.cluster).filter(|_| keeps_lockout(work, &act.rows)) {
                    Some(lockout) => {
                        if !this.place.file(&lockout.live).exists() {
                            return Err(DatabaseCode::LockoutFiles
                                .refuse(format!("the live file {} is missing", lockout.live)));
                        }
                        this.place.relink(&lockout.live)?;
                        lockout.live.clone()
                    }
                    // Nothing was taken; the link must be there.
                    None => this.place.linked()?.ok_or_else(|| {
                        DatabaseCode::NotLockedOut.refuse(
                            "this group has not locked out the database, so there is nothing to unlock",
                        )
                    })?,
                };
                act.audit(work, "open-door", &format!("current -> {live}"))?;
                act.put_lockout(&LockoutRow {
                    group: work.cluster.clone(),
                    token: work.token,
                    state: LockoutState::Open,
                    captured: this.captured()?,
                    live,
                })
            })
        })
        .await
    }

    pub(super) async fn open_postcheck(&self, work: &Work) -> Answer<Postcheck> {
        self.on_files(work, |this, work| {
            let rows = fencing_table::look(&this.place)?;
            if rows.may_open(&work.cluster, work.token)? == ActStatus::New {
                return Ok(Postcheck::NotYet(
                    "the fencing table does not show the database as unlocked".to_owned(),
                ));
            }
            Ok(Postcheck::Proven(this.open_proof(work, &rows)?))
        })
        .await
    }

    fn open_proof(&self, work: &Work, rows: &FencingRows) -> Answer<Done> {
        let Some(linked) = self.place.linked()? else {
            return Err(
                DatabaseCode::NotReturned.refuse(format!("{} does not exist", self.place.link().display()))
            );
        };
        let ours = rows.lockout(&work.cluster).filter(|lockout| lockout.token == work.token);
        if let Some(lockout) = ours.filter(|lockout| lockout.live != linked) {
            return Err(DatabaseCode::NotReturned.refuse(format!(
                "current points to {linked}, but the fencing table says {} is live",
                lockout.live
            )));
        }
        if !self.place.file(&linked).exists() {
            return Err(
                DatabaseCode::NotReturned.refuse(format!("current points to {linked}, which does not exist"))
            );
        }
        let done = evidence::done(format!("link current -> {linked}{}", self.diverted_told()?));
        let outputs = [(StepValue::OpenedMark.of(&self.name), self.stored_baseline(work)?)].into();
        Ok(Done { read_back: Some(self.captured()?), outputs, ..done })
    }
}

/// Whether the group has a lockout now.
fn keeps_lockout(work: &Work, rows: &FencingRows) -> bool {
    rows.lockout(&work.cluster).is_some_and(|lockout| lockout.state != LockoutState::Open)
}
