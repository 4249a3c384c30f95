//! Admitting the migration: one login, created for this token alone, once nobody else can connect.

use super::{Acting, Closes, Dialect, Found, LoginAdapter, Reach, Reached, same_timeline};
use crate::{
    Answer, DatabaseCode,
    adapter::step::other_migrating_node,
    lockout::{
        fencing_table::{ActStatus, FencingRows, GrantRow, GrantState},
        principals::no_leak,
        sessions::{self, Sessions},
    },
    shared::{evidence, purpose::Purpose},
};
use async_trait::async_trait;
use lockkeeper_agent::host::{Done, Postcheck, Precheck, Work};
use lockkeeper_core::plan::StepValue;
use std::collections::BTreeSet;

pub struct MigrationLogin<'h> {
    pub login: &'h str,
    /// What its secret is checked by.
    pub verifier: &'h str,
    /// The search path of a login that has none of its own, where there is such a thing.
    pub usual_path: &'h str,
    /// Logins that can write now.
    pub writers: &'h BTreeSet<String>,
}

#[async_trait]
pub trait Admits: Closes {
    /// Refuses if the rights that come with the database would let the migration lift the lockout.
    async fn harmless_owner(&self, found: &Self::Found) -> Answer<()>;

    async fn usual_path(&self, _found: &Self::Found) -> Answer<String> {
        Ok(String::new())
    }

    /// Creates the login and, as the last step, enables it, unless somebody else could connect. `row` is then written to the
    /// fencing table. Returns the text for the audit.
    async fn let_in(
        &self,
        work: &Work,
        found: &Self::Found,
        act: &Self::Act<'_>,
        migration_login: MigrationLogin<'_>,
        row: &GrantRow,
    ) -> Answer<String>;

    /// Whether a login of ours can log in.
    async fn can_log_in(&self, found: &Self::Found, login: &str) -> Answer<bool>;

    /// Ends the sessions of everybody but the migration's `login`. Refuses if there were any, or if
    /// somebody could connect.
    async fn turn_out(
        &self,
        work: &Work,
        found: &Self::Found,
        act: Self::Act<'_>,
        login: &str,
        writers: &BTreeSet<String>,
    ) -> Answer<()>;
}

impl<E: Dialect> LoginAdapter<E>
where
    Self: Admits,
{
    pub(super) async fn admit_precheck(&self, work: &Work) -> Answer<Precheck> {
        self.verifier(work)?;
        let found = self.find().await?;
        let rows = found.fencing_rows().await?;
        other_migrating_node(&self.name, work)?;
        let standing = rows.may_admit(&work.cluster, work.token)?;
        same_timeline(&rows, work, &found)?;
        self.harmless_owner(&found).await?;
        if standing == ActStatus::Again
            && let Ok(done) = self.admit_proof(work, &found, &rows).await
        {
            return Ok(Precheck::AlreadyDone(self.noting_held(work, &found, done).await));
        }
        Ok(Precheck::Ready { captured: String::new() })
    }

    pub(super) async fn admit_perform(&self, work: &Work) -> Answer<()> {
        let verifier = self.verifier(work)?;
        let member = other_migrating_node(&self.name, work)?;
        let login = self.login_of(work.token, &member)?;
        let found = self.find().await?;
        let writers = self.writers(&found).await?;
        let classifier = self.session_classifier(found.login(), &writers, Some(&login));
        sessions::nobody_appeared(found.session(), &self.spec.name, &classifier).await?;
        found.session().none_prepared(&self.spec.name).await?;
        let usual_path = self.usual_path(&found).await?;
        let found = Self::with_fencing_table(found).await?;
        Box::pin(self.record_migration(work, &found)).await?;
        let act = self.begin(&found).await?;
        act.rows().may_admit(&work.cluster, work.token)?;
        same_timeline(act.rows(), work, &found)?;
        let row = GrantRow {
            group: work.cluster.clone(),
            token: work.token,
            rollout: work.rollout,
            member: member.clone(),
            state: GrantState::Open,
            timeline: found.timeline(),
            file: String::new(),
        };
        let migrating_node =
            MigrationLogin { login: &login, verifier, usual_path: &usual_path, writers: &writers };
        let told = self.let_in(work, &found, &act, migrating_node, &row).await?;
        act.put_grant(&row, &login).await?;
        act.finish(work, "admit-holder", &format!("{login} of {member}{told}")).await
    }

    pub(super) async fn admit_postcheck(&self, work: &Work) -> Answer<Postcheck> {
        let found = self.find().await?;
        let rows = found.fencing_rows().await?;
        if rows.may_admit(&work.cluster, work.token)? == ActStatus::New {
            return Ok(Postcheck::NotYet(
                "the fencing table does not show the migration attempt as open".to_owned(),
            ));
        }
        same_timeline(&rows, work, &found)?;
        let done = self.admit_proof(work, &found, &rows).await?;
        Ok(Postcheck::Proven(self.noting_held(work, &found, done).await))
    }

    /// Verifies that the migration can log in, and nobody else.
    async fn admit_proof(&self, work: &Work, found: &Found<Self>, rows: &FencingRows) -> Answer<Done> {
        let login = self.login_in(rows, work)?;
        if !self.can_log_in(found, &login).await? {
            return Err(DatabaseCode::NotReturned.refuse(format!("{login} cannot log in")));
        }
        let sorted = self.sorted(found, Some(&login)).await?;
        no_leak(&sorted)?;
        let member = rows.grant(&work.cluster, work.token).map(|row| row.member.clone()).unwrap_or_default();
        let limit = E::migration_sessions(&self.spec)
            .map_or(String::new(), |limit| format!("at most {limit} sessions, "));
        let done = evidence::done(format!(
            "{}: migration attempt {} of {member} open on {}; {login} may log in, {limit}no other {} can \
             connect{}",
            self.spec.name,
            work.token,
            found.place(),
            E::LOGIN,
            if sorted.keep.is_empty() { String::new() } else { format!(" but {}", sorted.keep.join(", ")) }
        ));
        self.with_record(work, found, done).await
    }

    /// Checked repeatedly during the migration: the primary is the same, nobody else is connected, and no
    /// other login could connect.
    pub(super) async fn watch_grant(&self, work: &Work) -> Answer<()> {
        let (found, _silent) = self.find_answering(Purpose::FencingTable).await?;
        let rows = found.fencing_rows().await?;
        rows.may_admit(&work.cluster, work.token)?;
        same_timeline(&rows, work, &found)?;
        let login = self.login_in(&rows, work)?;
        Box::pin(self.record_sessions(work, &found, &login)).await?;
        let writers = self.writers(&found).await?;
        let classifier = self.session_classifier(found.login(), &writers, Some(&login));
        let visitors = sessions::visitors(found.session(), &self.spec.name, &classifier).await?;
        if visitors.is_empty() && no_leak(&self.sorted(&found, Some(&login)).await?).is_ok() {
            return Ok(());
        }
        // A frozen, overtaken agent would take its successor for an unknown client, so read the fencing
        // table under its lock.
        let found = Self::with_fencing_table(found).await?;
        let act = self.begin(&found).await?;
        act.rows().may_admit(&work.cluster, work.token)?;
        self.turn_out(work, &found, act, &login, &writers).await
    }

    fn verifier<'w>(&self, work: &'w Work) -> Answer<&'w str> {
        let key = StepValue::Verifier.of(&self.name);
        let text = work.inputs.get(&key).ok_or_else(|| {
            DatabaseCode::Verifier.refuse(format!(
                "the step has no input {key}; the migrating node must create its temporary login first"
            ))
        })?;
        E::check(text)
    }
}
