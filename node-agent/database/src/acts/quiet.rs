//! Proving by the session list that nobody can write. Before the lockout, nothing is ended but what a person gave up by its address,
//! and what a pooler keeps for nobody.

use super::{Dialect, Found, LoginAdapter, Reach, Reached, Writes};
use crate::{
    Answer, DatabaseCode,
    lockout::sessions::{
        self, ClassifiedSessions, DatabaseSession, SAMPLE_GAP, SAMPLES, Sessions as _, Whom, told,
    },
    shared::evidence,
};
use lockkeeper_agent::host::{Done, Postcheck, Precheck, Work};
use lockkeeper_core::plan::lockout::LOCKOUT_FOLLOWS;

impl<E: Dialect> LoginAdapter<E>
where
    Self: Writes,
{
    pub(super) async fn quiet_precheck(&self, work: &Work) -> Answer<Precheck> {
        if !work.permitted.is_empty() || !self.spec.access.poolers.is_empty() {
            let found = self.find().await?;
            let (given_up, others) = self.unknown_clients(work, &found, None).await?;
            if others.is_empty() && !given_up.is_empty() {
                return Ok(Precheck::Ready { captured: String::new() });
            }
        }
        // The proof is the whole step: what was seen is what is told.
        Ok(Precheck::AlreadyDone(self.prove_no_writers(work).await?))
    }

    pub(super) async fn quiet_postcheck(&self, work: &Work) -> Answer<Postcheck> {
        let seen = match self.prove_no_writers(work).await {
            Err(refusal) if refusal.code == DatabaseCode::ForgottenNode => refusal,
            other => return other.map(Postcheck::Proven),
        };
        // A timer has come since the sessions were ended. It leaves by itself, or the lockout ends what its pooler keeps.
        let (may_end, others) = self.unknown_clients(work, &self.find().await?, None).await?;
        Ok(if others.is_empty() && !may_end.is_empty() {
            Postcheck::Proven(evidence::done(format!(
                "{}: only {} sessions that the lockout may end",
                self.spec.name,
                may_end.len()
            )))
        } else {
            Postcheck::NotYet(seen.to_string())
        })
    }

    /// Ends the sessions of addresses that a person gave up, and those that poolers keep of members that are stopped.
    pub(super) async fn quiet_perform(&self, work: &Work) -> Answer<()> {
        let found = self.find().await?;
        let writers = self.writers(&found).await?;
        let classifier = self.session_classifier(found.login(), &writers, None);
        let whom = Whom::From(&work.permitted);
        for seen in sessions::end(found.session(), &self.spec.name, &classifier, whom, 1).await? {
            tracing::info!(database = %self.name, session = %seen, "session ended because its address was excluded");
        }
        if self.spec.access.poolers.is_empty() {
            return Ok(());
        }
        let whom = Whom::IdleFrom(&self.spec.access.poolers);
        for seen in sessions::end(found.session(), &self.spec.name, &classifier, whom, 1).await? {
            tracing::info!(database = %self.name, session = %seen, "idle pooler session ended");
        }
        Ok(())
    }

    /// The unknown clients connected now: those that may be ended, because a person gave up their address or they are a
    /// pooler's unused connections, and all others.
    pub(super) async fn unknown_clients(
        &self,
        work: &Work,
        found: &Found<Self>,
        migration_login: Option<&str>,
    ) -> Answer<(Vec<DatabaseSession>, Vec<DatabaseSession>)> {
        let writers = self.writers(found).await?;
        let classifier = self.session_classifier(found.login(), &writers, migration_login);
        let reading = sessions::read(found.session(), &self.spec.name, &classifier).await?;
        let may_end = |seen: &DatabaseSession| {
            seen.is_from(&work.permitted) || seen.is_idle_from(&self.spec.access.poolers)
        };
        Ok(reading.unknown_clients.into_iter().partition(may_end))
    }

    async fn prove_no_writers(&self, work: &Work) -> Answer<Done> {
        let found = self.find().await?;
        found.fencing_rows().await?;
        let (samples, checks) = if work.inputs.contains_key(LOCKOUT_FOLLOWS) {
            (1, "before the lockout".to_owned())
        } else {
            (SAMPLES, format!("in {SAMPLES} checks {} ms apart", SAMPLE_GAP.as_millis()))
        };
        let reading = self.prove_quiet(&found, None, samples).await?;
        let loss = self.loss(work, &found).await?;
        let written = loss.first().map_or(String::new(), |(_, rows)| {
            format!("; rows written since the database was unlocked: {rows}")
        });
        let mut done =
            evidence::done(format!("{}: {checks} {}{}{written}", self.spec.name, E::NOBODY, told(&reading)));
        done.outputs.extend(loss);
        Ok(done)
    }

    /// Before a restore: ends whoever has connected since the lockout, as that would have. Users are out, so nobody is waited for.
    /// The record of writes still refuses the restore if such a session has committed anything.
    pub(crate) async fn end_visitors(&self, found: &Found<Self>) -> Answer<()> {
        let (session, database) = (found.session(), &self.spec.name);
        let writers = self.writers(found).await?;
        let classifier = self.session_classifier(found.login(), &writers, None);
        let samples = session.finish_logins(database).await?;
        for seen in sessions::end(session, database, &classifier, Whom::AllButMigration, samples).await? {
            tracing::info!(database = %self.name, session = %seen, "session ended before the restore");
        }
        session.none_prepared(database).await
    }

    /// Requires readings without an unknown client: [`SAMPLES`] to verify, one to fail early. The writers
    /// are read once.
    pub(crate) async fn prove_quiet(
        &self,
        found: &Found<Self>,
        migration_login: Option<&str>,
        samples: u32,
    ) -> Answer<ClassifiedSessions> {
        let writers = self.writers(found).await?;
        let classifier = self.session_classifier(found.login(), &writers, migration_login);
        sessions::prove_quiet(found.session(), &self.spec.name, &classifier, samples).await
    }
}
