//! Closing a grant: no new session first, then the old ones, then the login itself; each can be repeated.

use super::{Acting, Dialect, Found, LoginAdapter, Reach, Reached, Writes, same_timeline};
use crate::{
    Answer, Refusal,
    lockout::{
        fencing_table::{ActStatus, FencingRows, GrantState},
        sessions::{self, Sessions, Whom},
    },
    shared::{evidence, purpose::Purpose},
};
use async_trait::async_trait;
use lockkeeper_agent::host::{Done, Postcheck, Precheck, Work};
use std::collections::BTreeSet;

#[async_trait]
pub trait Closes: Writes {
    /// Keeps it out from now on, if this group made it.
    async fn keep_migration_out(&self, work: &Work, act: &Self::Act<'_>, login: &str) -> Answer<()>;

    /// Drops it if this group made it, unless something would stop working without it. Answers what became of it.
    async fn drop_migration_login(&self, work: &Work, act: &Self::Act<'_>, login: &str) -> Answer<String>;

    /// What is left of it, for people; none if it can still log in.
    async fn left_of_migration(
        &self,
        work: &Work,
        found: &Self::Found,
        rows: &FencingRows,
        login: &str,
    ) -> Answer<Option<&'static str>>;

    /// How the audit's line of a closed grant begins.
    fn by_attempt(_work: &Work) -> String {
        String::new()
    }

    /// Whether this very try of the step closed the migration attempt. Asked only if the migration may be
    /// on another instance.
    async fn closed_by_this(&self, _work: &Work, _found: &Self::Found) -> Answer<bool> {
        Ok(false)
    }
}

impl<E: Dialect> LoginAdapter<E>
where
    Self: Closes,
{
    pub(super) async fn close_precheck(&self, work: &Work) -> Answer<Precheck> {
        // A dead instance must not prevent locking the migration out of the others.
        let (found, silent) = self.find_answering(Purpose::FencingTable).await?;
        let rows = found.fencing_rows().await?;
        if rows.may_close(&work.cluster, work.token)? == ActStatus::New {
            return Ok(Precheck::Ready { captured: String::new() });
        }
        // A person decides whether the migration may be on another server: the post-check reports it, and the person retries.
        // A try that was cut by a crash had no such decision. Every step that admits somebody still asks all instances.
        let doubtful =
            !silent.is_empty() || (self.history.is_none() && same_timeline(&rows, work, &found).is_err());
        if doubtful && self.closed_by_this(work, &found).await? {
            return Ok(Precheck::Ready { captured: String::new() });
        }
        let done = self.close_proof(work, &found, &rows, &silent).await?;
        Ok(Precheck::AlreadyDone(self.left(work, &found, done).await))
    }

    pub(super) async fn close_perform(&self, work: &Work) -> Answer<()> {
        // A dead instance must not prevent locking the migration out; it is dealt with afterwards.
        let (found, silent) = self.find_answering(Purpose::FencingTable).await?;
        let all_answer = silent.is_empty();
        for refusal in silent {
            tracing::warn!(database = %self.name, %refusal, "the migration attempt is closed without this instance");
        }
        let found = Self::with_fencing_table(found).await?;
        if all_answer && self.keep_login(work, &found).await? {
            return Ok(());
        }
        let Some(login) = self.no_new_session(work, &found).await? else { return Ok(()) };
        let ended = self.end_migration_sessions(&found, &login).await?;
        found.session().none_prepared(&self.spec.name).await?;
        self.settle(work, &found, &login, ended).await?;
        self.record_end_of_writing(work).await;
        Ok(())
    }

    /// Ends every session of a login that is kept out; answers how many there were.
    pub(super) async fn end_migration_sessions(&self, found: &Found<Self>, login: &str) -> Answer<usize> {
        // The migration's sessions are recognised by their login alone, so the writers need not be known.
        let writers = BTreeSet::new();
        let classifier = self.session_classifier(found.login(), &writers, Some(login));
        // The second reading is for a login to another database, which the server may not have shown.
        let samples = found.session().finish_logins(&self.spec.name).await?.max(2);
        let ended =
            sessions::end(found.session(), &self.spec.name, &classifier, Whom::Migration, samples).await?;
        for seen in &ended {
            tracing::info!(database = %self.name, session = %seen, "session ended because the migration attempt was closed");
        }
        Ok(ended.len())
    }

    pub(super) async fn close_postcheck(&self, work: &Work) -> Answer<Postcheck> {
        let (found, silent) = self.find_answering(Purpose::FencingTable).await?;
        let rows = found.fencing_rows().await?;
        if rows.may_close(&work.cluster, work.token)? == ActStatus::New {
            return Ok(Postcheck::NotYet(
                "the fencing table does not show the migration attempt as closed".to_owned(),
            ));
        }
        let done = self.close_proof(work, &found, &rows, &silent).await?;
        // The migration is locked out of this primary either way. A change of primary is left to the log,
        // or else to a person.
        if self.history.is_none() {
            same_timeline(&rows, work, &found)
                .map_err(|changed| changed.code.refuse(changed.text + &unseen(&silent)))?;
        }
        if !silent.is_empty() {
            let primary = found.instance();
            return Ok(Postcheck::NotYet(format!(
                "the migrating node is locked out of {primary}{}",
                unseen(&silent)
            )));
        }
        Ok(Postcheck::Proven(self.left(work, &found, done).await))
    }

    /// Keeps the login out. Answers it if there is anything left to do.
    async fn no_new_session(&self, work: &Work, found: &Found<Self>) -> Answer<Option<String>> {
        let act = self.begin(found).await?;
        if act.rows().may_close(&work.cluster, work.token)? == ActStatus::Again {
            return Ok(None);
        }
        let login = self.login_in(act.rows(), work)?;
        self.keep_migration_out(work, &act, &login).await?;
        let row = act.rows().grant_in(work, GrantState::Closing, found.timeline());
        act.put_grant(&row, &login).await?;
        act.finish(work, "close-grant", &format!("{login} may not log in any more")).await?;
        Ok(Some(login))
    }

    /// Drops the login, if nothing needs it, and writes that the grant is closed for good.
    async fn settle(&self, work: &Work, found: &Found<Self>, login: &str, ended: usize) -> Answer<()> {
        let act = self.begin(found).await?;
        if act.rows().may_close(&work.cluster, work.token)? == ActStatus::Again {
            return Ok(());
        }
        let kept = self.drop_migration_login(work, &act, login).await?;
        let row = act.rows().grant_in(work, GrantState::Closed, found.timeline());
        act.put_grant(&row, login).await?;
        let detail = format!("{}{login} {kept}, {ended} sessions ended", Self::by_attempt(work));
        act.finish(work, "grant-closed", &detail).await
    }

    /// Verifies that the migration is locked out and stays so.
    async fn close_proof(
        &self,
        work: &Work,
        found: &Found<Self>,
        rows: &FencingRows,
        silent: &[Refusal],
    ) -> Answer<Done> {
        let login = self.login_in(rows, work)?;
        let Some(kept) = self.left_of_migration(work, found, rows, &login).await? else {
            return self.kept_proof(work, found, &login).await;
        };
        let reading = self.prove_quiet(found, None, 1).await?;
        let done = evidence::done(format!(
            "{}: migration attempt {} closed, with no session left of {login}, which \
             is {kept}; 0 prepared transactions{}{}",
            self.spec.name,
            work.token,
            unseen(silent),
            sessions::told(&reading)
        ));
        self.with_record(work, found, done).await
    }
}

/// What nobody knows of instances that do not answer, and what to do about it.
fn unseen(silent: &[Refusal]) -> String {
    if silent.is_empty() {
        return String::new();
    }
    let named: Vec<&str> = silent.iter().map(|refusal| refusal.text.as_str()).collect();
    format!(
        "; the migrating node may still write to an unreachable instance ({}): bring it back, or shut it \
         down permanently before you retry this step",
        named.join("; ")
    )
}
