//! The logins that a lockout admits although they can write. While the migration writes too, no counter of the database tells
//! their writes apart, so each engine either keeps them from writing or counts by login.

use super::{Dialect, Found, LoginAdapter, Reach, Reached, Writes};
use crate::{
    Answer,
    lockout::sessions::{self, DatabaseSession, SessionClass},
};
use async_trait::async_trait;
use lockkeeper_agent::host::Work;
use lockkeeper_core::{plan::StepValue, rollout::other_writes::OtherWrites};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct SessionWatch {
    /// Logins that cannot write now, or whose writes the server counts.
    pub covered: BTreeSet<String>,
    /// Logins of which only the sessions can be seen.
    pub uncovered: BTreeSet<String>,
    /// Servers on which a statistic was switched on for this watch.
    pub switched_on: BTreeSet<String>,
}

#[async_trait]
pub trait Watches: Reach {
    /// Those of `logins` that a watch would not cover. Changes nothing.
    async fn uncovered(&self, found: &Self::Found, logins: BTreeSet<String>) -> Answer<BTreeSet<String>>;

    async fn begin_watch(&self, act: &Self::Act<'_>, logins: BTreeSet<String>) -> Answer<SessionWatch>;

    /// Reverts what that has changed. It can be repeated.
    async fn end_watch(&self, work: &Work, act: &Self::Act<'_>, watch: &SessionWatch) -> Answer<()>;

    /// Ends the sessions of covered logins, where beginning and end of a watch take effect at login.
    async fn disconnect(&self, _found: &Self::Found, _watch: &SessionWatch) -> Answer<()> {
        Ok(())
    }

    /// What the covered logins have done so far, for [`Watches::written_by_covered`].
    async fn activity(&self, _found: &Self::Found, _watch: &SessionWatch) -> Answer<String> {
        Ok(String::new())
    }

    /// Whether they have written since that reading.
    async fn written_by_covered(
        &self,
        work: &Work,
        found: &Self::Found,
        watch: &SessionWatch,
        earlier: &str,
    ) -> Answer<OtherWrites>;

    /// A covered login that has overridden its restriction and is writing now.
    async fn overriding(&self, _found: &Self::Found, _watch: &SessionWatch) -> Answer<Option<String>> {
        Ok(None)
    }
}

impl<E: Dialect> LoginAdapter<E>
where
    Self: Writes,
{
    /// Whether anybody but the migration has written since the reading `earlier` of this watch.
    pub(super) async fn written_under(
        &self,
        work: &Work,
        found: &Found<Self>,
        watch: &SessionWatch,
        earlier: &str,
    ) -> Answer<OtherWrites> {
        let unseen = if watch.uncovered.is_empty() {
            OtherWrites::None
        } else {
            OtherWrites::Unknown(format!("writes of {} cannot be observed", listed(&watch.uncovered)))
        };
        let first_start = work.inputs.get(&StepValue::StayLogin.of(&self.name)).map(String::as_str);
        let present = self.writer_present(found, watch, first_start).await?;
        Ok(self.written_by_covered(work, found, watch, earlier).await?.and(present).and(unseen))
    }

    /// A session that could write unnoticed counts as a write.
    pub(super) async fn writer_present(
        &self,
        found: &Found<Self>,
        watch: &SessionWatch,
        migration_login: Option<&str>,
    ) -> Answer<OtherWrites> {
        if let Some(login) = self.overriding(found, watch).await? {
            return Ok(OtherWrites::Seen(format!("{login} was writing during the lockout")));
        }
        let writers = self.writers(found).await?;
        let classifier = self.session_classifier(found.login(), &writers, migration_login);
        let could_write = |seen: &&DatabaseSession| {
            watch.uncovered.contains(&seen.login)
                || (classifier.standing(seen) == SessionClass::UnknownClient
                    && !watch.covered.contains(&seen.login))
        };
        let present = sessions::named(found.session(), &self.spec.name, &classifier).await?;
        Ok(present.iter().find(could_write).map_or(
            OtherWrites::None,
            |DatabaseSession { login, address, .. }| {
                OtherWrites::Seen(format!(
                    "{login}, which can write, was connected from {address} during the lockout"
                ))
            },
        ))
    }
}

/// The first logins, few enough for the output of a step.
fn listed(logins: &BTreeSet<String>) -> String {
    const NAMED: usize = 5;
    let more = (logins.len() > NAMED).then_some("and others");
    logins.iter().take(NAMED).map(String::as_str).chain(more).collect::<Vec<_>>().join(", ")
}
