//! Admitting a migration to a file of its own, and closing its attempt.

use super::{
    Sqlite, content,
    fencing_table::{self, FencedWrite},
    late::Written,
};
use crate::{
    Answer, DatabaseCode,
    adapter::step::other_migrating_node,
    lockout::fencing_table::{ActStatus, FencingRows, GrantRow, GrantState, LockoutRow},
    shared::evidence,
};
use lockkeeper_agent::host::{Done, Postcheck, Precheck, Work};
use lockkeeper_core::plan::StepValue;

impl Sqlite {
    pub(super) async fn admit_precheck(&self, work: &Work) -> Answer<Precheck> {
        self.on_files(work, |this, work| {
            other_migrating_node(&this.name, work)?;
            let rows = fencing_table::look(&this.place)?;
            if rows.may_admit(&work.cluster, work.token)? == ActStatus::Again {
                return Ok(Precheck::AlreadyDone(this.admit_proof(work, &rows)?));
            }
            Ok(Precheck::Ready { captured: String::new() })
        })
        .await
    }

    pub(super) async fn admit_perform(&self, work: &Work) -> Answer<()> {
        self.on_files(work, |this, work| {
            let migrating_node = other_migrating_node(&this.name, work)?;
            let granted = this.place.granted(work.token);
            // Who opens first is written first, so that a crash in the copying is seen as an opening grant.
            let live = fencing_table::act(&this.place, |act| {
                if act.rows.may_admit(&work.cluster, work.token)? == ActStatus::Again {
                    return Ok(None);
                }
                let lockout = this.lockout(work, &act.rows)?;
                act.put_grant(&GrantRow {
                    group: work.cluster.clone(),
                    token: work.token,
                    rollout: work.rollout,
                    member: migrating_node.clone(),
                    state: GrantState::Opening,
                    timeline: 0,
                    file: granted.clone(),
                })?;
                Ok(Some(lockout.live))
            })?;
            let Some(live) = live else { return Ok(()) };
            let mark = this.copy_live(&live, &granted)?;
            fencing_table::act(&this.place, |act| {
                if act.rows.may_admit(&work.cluster, work.token)? == ActStatus::Again {
                    return Ok(());
                }
                let lockout = this.lockout(work, &act.rows)?;
                this.replace_live(act, &lockout, &granted, mark)?;
                let row = act.rows.grant(&work.cluster, work.token).cloned().ok_or_else(|| {
                    DatabaseCode::StaleToken.refuse(
                        "the migration attempt disappeared from the fencing table while its file was created",
                    )
                })?;
                act.put_grant(&GrantRow { state: GrantState::Open, ..row })?;
                act.audit(work, "admit-holder", &format!("{migrating_node} is given {granted}"))
            })
        })
        .await
    }

    pub(super) async fn admit_postcheck(&self, work: &Work) -> Answer<Postcheck> {
        self.on_files(work, |this, work| {
            let rows = fencing_table::look(&this.place)?;
            if rows.may_admit(&work.cluster, work.token)? == ActStatus::New {
                return Ok(Postcheck::NotYet(
                    "the fencing table does not show the migration attempt as open".to_owned(),
                ));
            }
            Ok(Postcheck::Proven(this.admit_proof(work, &rows)?))
        })
        .await
    }

    fn admit_proof(&self, work: &Work, rows: &FencingRows) -> Answer<Done> {
        let granted = self.place.granted(work.token);
        let path = self.place.file(&granted);
        let live = self.lockout(work, rows)?.live;
        if live != granted || !path.exists() {
            return Err(DatabaseCode::LockoutFiles.refuse(format!(
                "migration attempt {} was given {granted}, but {live} is live",
                work.token
            )));
        }
        if let Some(linked) = self.place.linked()? {
            return Err(DatabaseCode::LockoutLeaks.refuse(format!("current exists and points to {linked}")));
        }
        Ok(evidence::done_with(
            format!(
                "migration attempt {} open: only the migrating node knows {granted}{}",
                work.token,
                self.diverted_told()?
            ),
            [(StepValue::Path.of(&self.name), path.to_string_lossy().into_owned())],
        ))
    }

    pub(super) async fn close_precheck(&self, work: &Work) -> Answer<Precheck> {
        let rows = self.on_files(work, |this, _work| fencing_table::look(&this.place)).await?;
        if rows.may_close(&work.cluster, work.token)? == ActStatus::Again {
            let done = self.close_proof(work, &rows).await?;
            return Ok(Precheck::AlreadyDone(self.left(work, done).await));
        }
        Ok(Precheck::Ready { captured: String::new() })
    }

    pub(super) async fn close_perform(&self, work: &Work) -> Answer<()> {
        let live = self.on_files(work, |this, work| this.note_closing(work)).await?;
        let Some(live) = live else { return Ok(()) };
        let stays = self.nobody(&self.place.file(&live)).await?.err();
        self.on_files(work, move |this, work| {
            let mut told = "no process has it open".to_owned();
            let mut fresh = None;
            if let Some(openers) = stays {
                // It cannot be ended from here, and it may be frozen: what it writes from now on is diverted.
                let named: Vec<String> = openers.iter().map(ToString::to_string).collect();
                told = format!("still open by {}, so the live file was replaced", named.join("; "));
                let after = this.place.after(work.token);
                fresh = Some((this.copy_live(&live, &after)?, after));
            }
            fencing_table::act(&this.place, |act| {
                if act.rows.may_close(&work.cluster, work.token)? == ActStatus::Again {
                    return Ok(());
                }
                if let Some((mark, after)) = fresh {
                    let lockout = this.lockout(work, &act.rows)?;
                    this.replace_live(act, &lockout, &after, mark)?;
                }
                act.put_grant(&act.rows.grant_in(work, GrantState::Closed, 0))?;
                act.audit(work, "grant-closed", &told)
            })
        })
        .await
    }

    /// Writes that the grant is closing. Answers the live file, or nothing when no file was ever given.
    fn note_closing(&self, work: &Work) -> Answer<Option<String>> {
        fencing_table::act(&self.place, |act| {
            if act.rows.may_close(&work.cluster, work.token)? == ActStatus::Again {
                return Ok(None);
            }
            let Some(grant) = act.rows.grant(&work.cluster, work.token) else {
                act.put_grant(&act.rows.grant_in(work, GrantState::Closed, 0))?;
                act.audit(work, "grant-closed", "it was never opened")?;
                return Ok(None);
            };
            let lockout = self.lockout(work, &act.rows)?;
            // A crash may have fenced the live file without having said what took its place.
            let successors = [self.place.after(work.token), grant.file.clone()];
            let live = if self.place.file(&lockout.live).exists() {
                lockout.live
            } else {
                let Some(live) = successors.into_iter().find(|name| self.place.file(name).exists()) else {
                    return Err(DatabaseCode::LockoutFiles
                        .refuse(format!("the live file {} is missing", lockout.live)));
                };
                self.replace_live(act, &lockout, &live, None)?;
                live
            };
            act.put_grant(&GrantRow { state: GrantState::Closing, ..grant.clone() })?;
            act.audit(work, "close-grant", &format!("{live} is live"))?;
            Ok(Some(live))
        })
    }

    pub(super) async fn close_postcheck(&self, work: &Work) -> Answer<Postcheck> {
        let rows = self.on_files(work, |this, _work| fencing_table::look(&this.place)).await?;
        if rows.may_close(&work.cluster, work.token)? == ActStatus::New {
            return Ok(Postcheck::NotYet(
                "the fencing table does not show the migration attempt as closed".to_owned(),
            ));
        }
        let done = self.close_proof(work, &rows).await?;
        Ok(Postcheck::Proven(self.left(work, done).await))
    }

    async fn close_proof(&self, work: &Work, rows: &FencingRows) -> Answer<Done> {
        let live = self.live(rows)?;
        let quiet = self.prove_quiet(&self.place.file(&live), DatabaseCode::SessionsRemain).await?;
        let diverted = self.on_files(work, |this, _work| this.diverted_told()).await?;
        Ok(evidence::done(format!(
            "migration attempt {} closed: {live} is live; {quiet}{diverted}",
            work.token
        )))
    }

    /// Copies the live file, if an earlier life has not done so and fenced it already. Answers how far the original
    /// was written: commits after that are diverted.
    fn copy_live(&self, live: &str, to: &str) -> Answer<Option<Written>> {
        let original = self.place.file(live);
        if !original.exists() && self.place.file(to).exists() {
            return Ok(None);
        }
        content::settle(&original)?;
        let mark = Written::read(&original)?;
        content::copy(&original, &self.place.file(to))?;
        Ok(Some(mark))
    }

    /// Fences the live file and makes `to` the live one.
    pub(super) fn replace_live(
        &self,
        act: &FencedWrite<'_>,
        lockout: &LockoutRow,
        to: &str,
        mark: Option<Written>,
    ) -> Answer<()> {
        if !self.place.file(to).exists() {
            return Err(DatabaseCode::LockoutFiles.refuse(format!("{to} vanished before it became live")));
        }
        let fenced = self.place.fence(&lockout.live)?;
        // Without a mark an earlier life fenced it and crashed; then everything is counted from now on.
        let mark = match mark {
            Some(mark) => mark,
            None => Written::read(&self.place.file(&fenced))?,
        };
        act.put_fenced(&fenced, &mark.to_string())?;
        act.put_lockout(&LockoutRow { live: to.to_owned(), ..lockout.clone() })
    }

    pub(super) fn lockout(&self, work: &Work, rows: &FencingRows) -> Answer<LockoutRow> {
        rows.lockout(&work.cluster)
            .cloned()
            .ok_or_else(|| DatabaseCode::NotLockedOut.refuse("this group never locked out the database"))
    }
}
