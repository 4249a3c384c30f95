//! The unlock: exactly what was revoked is restored, and read back.

use super::{Acting, Dialect, Found, LoginAdapter, Reach, Reached, Writes};
use crate::{
    Answer, DatabaseCode,
    lockout::{
        captured::is_locked_out,
        fencing_table::{ActStatus, FencingRows, LockoutRow, LockoutState},
    },
    shared::evidence,
};
use async_trait::async_trait;
use lockkeeper_agent::host::{Done, Postcheck, Precheck, Work};
use lockkeeper_core::plan::StepValue;

/// What an unlock has to restore, in the engine's own terms.
pub struct RevokedAccess {
    /// Who or what is still kept out.
    pub missing: Vec<String>,
    /// All of it, as it is when the database is unlocked.
    pub open: String,
    /// What is missing, as it is now.
    pub kept_out: String,
    /// Says that it should not be so any more.
    pub still: String,
    /// All of it, once it is read back.
    pub given: String,
}

#[async_trait]
pub trait Opens: Writes {
    /// Looks what is to be given back, and what of it is missing.
    async fn revoked_access(
        &self,
        work: &Work,
        found: &Self::Found,
        rows: &FencingRows,
    ) -> Answer<RevokedAccess>;

    /// Restores it, if the group has a lockout. Returns what the fencing table keeps of it, and the text for the audit.
    async fn give_back(
        &self,
        work: &Work,
        act: &Self::Act<'_>,
        missing: Vec<String>,
    ) -> Answer<(String, String)>;

    /// Takes back `LocksOut::stop_jobs`.
    async fn start_jobs(&self, _found: &Self::Found) -> Answer<()> {
        Ok(())
    }

    /// The clients that the server has refused since `LocksOut::log_position`; none if there were none, or it does not tell.
    async fn refused_since(&self, _found: &Self::Found, _position: &str) -> Option<String> {
        None
    }

    /// The captured value, read back; anything more that the fencing table holds is in the evidence.
    fn read_back(work: &Work, rows: &FencingRows) -> Answer<String>;
}

impl<E: Dialect> LoginAdapter<E>
where
    Self: Opens,
{
    pub(super) async fn open_precheck(&self, work: &Work) -> Answer<Precheck> {
        let found = self.find().await?;
        let rows = found.fencing_rows().await?;
        let standing = rows.may_open(&work.cluster, work.token)?;
        let revoked = self.revoked_access(work, &found, &rows).await?;
        if revoked.missing.is_empty() && standing == ActStatus::Again {
            return Ok(Precheck::AlreadyDone(self.open_proof(work, &found, &rows).await?));
        }
        // Finding the database unlocked is not enough: a statement that locks it may still be under way. This token is
        // written to the fencing table, so that the late statement is refused.
        if !is_locked_out(work, &rows) && !revoked.missing.is_empty() {
            // What somebody else took is not ours to give.
            return Ok(Precheck::Mismatch {
                expected: format!("a database lockout by this group, or {}", revoked.open),
                found: format!("no database lockout by this group, and {}", revoked.kept_out),
            });
        }
        Ok(Precheck::Ready { captured: String::new() })
    }

    pub(super) async fn open_perform(&self, work: &Work) -> Answer<()> {
        let found = Self::with_fencing_table(self.find().await?).await?;
        Box::pin(self.record_unlock(work, &found)).await?;
        let act = self.begin(&found).await?;
        if act.rows().may_open(&work.cluster, work.token)? == ActStatus::Again {
            return Ok(());
        }
        let missing = self.revoked_access(work, &found, act.rows()).await?.missing;
        if !is_locked_out(work, act.rows()) && !missing.is_empty() {
            return Err(DatabaseCode::NotLockedOut
                .refuse("this group has not locked out the database, so there is nothing to unlock"));
        }
        let (captured, detail) = self.give_back(work, &act, missing).await?;
        // Before the fencing table records the step as done, so that no crash leaves the jobs stopped.
        self.start_jobs(&found).await?;
        act.put_lockout(&LockoutRow {
            group: work.cluster.clone(),
            token: work.token,
            state: LockoutState::Open,
            captured,
            live: String::new(),
        })
        .await?;
        act.finish(work, "open-door", &detail).await
    }

    pub(super) async fn open_postcheck(&self, work: &Work) -> Answer<Postcheck> {
        let found = self.find().await?;
        let rows = found.fencing_rows().await?;
        if rows.may_open(&work.cluster, work.token)? == ActStatus::New {
            return Ok(Postcheck::NotYet(
                "the fencing table does not show the database as unlocked".to_owned(),
            ));
        }
        Ok(Postcheck::Proven(self.open_proof(work, &found, &rows).await?))
    }

    async fn open_proof(&self, work: &Work, found: &Found<Self>, rows: &FencingRows) -> Answer<Done> {
        let revoked = self.revoked_access(work, found, rows).await?;
        if !revoked.missing.is_empty() {
            return Err(DatabaseCode::NotReturned.refuse(revoked.still));
        }
        let (name, token) = (&self.spec.name, work.token);
        let mut told = format!("database {name} unlocked with token {token}: {}", revoked.given);
        if let Some(position) = work.inputs.get(&StepValue::LogPosition.of(&self.name))
            && let Some(refused) = self.refused_since(found, position).await
        {
            told = format!("{refused}; {told}");
        }
        let done = Done { read_back: Some(Self::read_back(work, rows)?), ..evidence::done(told) };
        self.with_record(work, found, done).await
    }
}
