//! The lockout: only the migration's login can still connect; then the sessions are ended.

use super::{Acting, Dialect, Found, LoginAdapter, Reach, Reached, Writes};
use crate::{
    Answer,
    lockout::{
        captured::is_locked_out,
        fencing_table::{ActStatus, FencingRows, LockoutRow, LockoutState},
        principals::{Sorted, no_leak, no_superusers},
        sessions::{self, Sessions, Whom, after_lockout},
    },
    shared::evidence,
};
use async_trait::async_trait;
use lockkeeper_agent::host::{Done, Postcheck, Precheck, Work};
use lockkeeper_core::plan::StepValue;
use std::collections::BTreeSet;

#[async_trait]
pub trait LocksOut: Writes {
    /// What a lockout would revoke now, for the log; `sorted` could connect.
    async fn would_take(
        &self,
        work: &Work,
        found: &Self::Found,
        rows: &FencingRows,
        sorted: Sorted,
    ) -> Answer<String>;

    /// Locks out everybody but `migration_login`, and refuses if somebody could still connect. Returns what the fencing table
    /// stores for the unlock, and the text for the audit.
    async fn keep_out(
        &self,
        work: &Work,
        found: &Self::Found,
        act: &Self::Act<'_>,
        migration_login: Option<&str>,
        writers: &BTreeSet<String>,
    ) -> Answer<(String, String)>;

    /// Refuses while somebody could enter another instance that may take writes one day.
    async fn lock_out_everywhere(&self, _found: &Self::Found, _migration_login: Option<&str>) -> Answer<()> {
        Ok(())
    }

    /// Stops the jobs that the server runs by itself in the database, where it has any that the lockout would not keep out.
    async fn stop_jobs(&self, _found: &Self::Found) -> Answer<()> {
        Ok(())
    }

    /// Where the server's log ends now, if it can be read and names refused clients.
    async fn log_position(&self, _found: &Self::Found) -> Option<String> {
        None
    }

    /// What the lockout has revoked, for people.
    fn taken(work: &Work, rows: &FencingRows) -> Answer<String>;
}

impl<E: Dialect> LoginAdapter<E>
where
    Self: Reach,
{
    /// Whether everybody who can connect now could be locked out. Changes nothing.
    pub(crate) async fn can_lock_out(&self, found: &Found<Self>) -> Answer<String> {
        let sorted = self.sorted(found, None).await?;
        no_superusers(&sorted)?;
        let kept = if sorted.keep.is_empty() { "nobody".to_owned() } else { sorted.keep.join(", ") };
        Ok(format!("{} logins would be locked; {kept} would keep access", sorted.disable.len()))
    }
}

impl<E: Dialect> LoginAdapter<E>
where
    Self: LocksOut,
{
    pub(super) async fn lockout_precheck(&self, work: &Work) -> Answer<Precheck> {
        let found = self.find().await?;
        let rows = found.fencing_rows().await?;
        let standing = rows.may_lock_out(&work.cluster, work.token)?;
        if standing == ActStatus::Again
            && let Ok(done) = self.verify_lockout(work, &found, &rows).await
        {
            return Ok(Precheck::AlreadyDone(done));
        }
        let migration_login = self.migration_login(work, &rows)?;
        if !is_locked_out(work, &rows) {
            // Unknown clients are reported before anything changes; those that appear later are ended.
            let (_given_up, others) = self.unknown_clients(work, &found, migration_login.as_deref()).await?;
            if !others.is_empty() {
                return Err(sessions::forgotten(&self.spec.name, &others));
            }
            found.session().none_prepared(&self.spec.name).await?;
        }
        let sorted = self.sorted(&found, migration_login.as_deref()).await?;
        no_superusers(&sorted)?;
        Ok(Precheck::Ready { captured: self.would_take(work, &found, &rows, sorted).await? })
    }

    pub(super) async fn lockout_perform(&self, work: &Work) -> Answer<()> {
        let found = self.find().await?;
        let writers = self.writers(&found).await?;
        let found = Self::with_fencing_table(found).await?;
        let act = self.begin(&found).await?;
        act.rows().may_lock_out(&work.cluster, work.token)?;
        let migration_login = self.migration_login(work, act.rows())?;
        let precedes_restore =
            migration_login.is_none() && act.rows().granted_in(&work.cluster, work.rollout);
        let (captured, detail) =
            self.keep_out(work, &found, &act, migration_login.as_deref(), &writers).await?;
        act.put_lockout(&LockoutRow {
            group: work.cluster.clone(),
            token: work.token,
            state: LockoutState::Locked,
            captured,
            live: String::new(),
        })
        .await?;
        act.finish(work, "shut-door", &detail).await?;
        self.stop_jobs(&found).await?;
        let classifier = self.session_classifier(found.login(), &writers, migration_login.as_deref());
        let session = found.session();
        // A login that had just passed its check is listed a moment later.
        let samples = session.finish_logins(&self.spec.name).await?.min(2);
        for seen in
            sessions::end(session, &self.spec.name, &classifier, Whom::AllButMigration, samples).await?
        {
            tracing::info!(database = %self.name, session = %seen, "session ended by the lockout");
        }
        if precedes_restore {
            Box::pin(self.record_lockout(work, &found)).await?;
        }
        Ok(())
    }

    pub(super) async fn lockout_postcheck(&self, work: &Work) -> Answer<Postcheck> {
        let found = self.find().await?;
        let rows = found.fencing_rows().await?;
        if rows.may_lock_out(&work.cluster, work.token)? == ActStatus::New {
            return Ok(Postcheck::NotYet(
                "the fencing table does not show the database as locked out".to_owned(),
            ));
        }
        Ok(Postcheck::Proven(self.verify_lockout(work, &found, &rows).await?))
    }

    /// Verifies the lockout: nobody can connect, nobody is connected, no transaction is prepared, and nothing was written
    /// since this rollout's earlier backup.
    async fn verify_lockout(&self, work: &Work, found: &Found<Self>, rows: &FencingRows) -> Answer<Done> {
        let migration_login = self.migration_login(work, rows)?;
        let sorted = self.sorted(found, migration_login.as_deref()).await?;
        no_superusers(&sorted)?;
        no_leak(&sorted)?;
        self.lock_out_everywhere(found, migration_login.as_deref()).await?;
        let samples = found.session().finish_logins(&self.spec.name).await?;
        let reading =
            self.prove_quiet(found, migration_login.as_deref(), samples).await.map_err(after_lockout)?;
        let backup = if rows.granted_in(&work.cluster, work.rollout) {
            "a migration attempt of this rollout was open since the backup".to_owned()
        } else if self.failed_over_since_backup() {
            "the primary has changed".to_owned()
        } else {
            self.written_since(work, found).await?
        };
        let kept = if sorted.keep.is_empty() { "none".to_owned() } else { sorted.keep.join(", ") };
        // A timer may have written since the step before counted the loss.
        let mut outputs = self.loss(work, found).await?;
        outputs.extend(self.log_position(found).await.map(|at| (StepValue::LogPosition.of(&self.name), at)));
        let done = evidence::done_with(
            format!(
                "database {} locked out with token {} on {}: {}; kept: {kept}; 0 sessions, \
                 0 prepared transactions{}; {backup}",
                self.spec.name,
                work.token,
                found.place(),
                Self::taken(work, rows)?,
                sessions::told(&reading)
            ),
            outputs,
        );
        if rows.granted_in(&work.cluster, work.rollout) {
            self.with_record(work, found, done).await
        } else {
            Ok(done)
        }
    }

    /// The login of this group's grant that is not closed, if there is one.
    fn migration_login(&self, work: &Work, rows: &FencingRows) -> Answer<Option<String>> {
        let open = rows.grants.iter().find(|row| row.group == work.cluster && row.is_not_closed());
        open.map(|row| self.login_of(row.token, &row.member)).transpose()
    }
}
