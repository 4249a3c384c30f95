//! Observes primary and standbys for the log, which decides what has to wait for them.

use super::{Found, LoginAdapter, Reach, Reached};
use crate::{
    Answer, DatabaseCode,
    adapter::step::Step,
    lockout::fencing_table::{FencingRows, GrantState, LockoutState},
};
use lockkeeper_agent::host::{Done, Work};
use lockkeeper_core::{
    ids::{ClusterId, Token},
    observe::{Fence, Replication},
    plan::StepValue,
    rollout::replication::{FactKind, STANDBYS_MAX},
};

impl<E> LoginAdapter<E>
where
    Self: Reach,
{
    pub(super) async fn observe_replication(
        &self,
        found: &Found<Self>,
        group: Option<&ClusterId>,
    ) -> Answer<Option<Replication>> {
        // Read first, so that the position covers it.
        let fence = match group {
            Some(group) => fence(&found.fencing_rows().await?, group),
            None => Fence::default(),
        };
        let Some(seen) = Reach::replication(self, found).await? else { return Ok(None) };
        if seen.standbys.len() > STANDBYS_MAX {
            let text =
                format!("{} has {} standbys; the limit is {STANDBYS_MAX}", seen.primary, seen.standbys.len());
            return Err(DatabaseCode::Unsupported.refuse(text));
        }
        Ok(Some(Replication { fence, ..seen }))
    }

    /// Adds where the effect of a step is in the primary's log.
    pub(super) async fn with_position(&self, work: &Work, mut done: Done) -> Answer<Done> {
        if self.history.is_none()
            || matches!(Step::of(&work.action)?, Step::CreateLogin | Step::AdmitMigration | Step::Backup(_))
        {
            return Ok(done);
        }
        let seen = self.observe_replication(&self.find().await?, Some(&work.cluster)).await?;
        let text = seen.and_then(|seen| serde_json::to_string(&seen).ok());
        done.outputs.extend(text.map(|text| (StepValue::Replication.of(&self.name), text)));
        Ok(done)
    }
}

impl<E> LoginAdapter<E> {
    /// Whether the primary has changed since the step with this token. Write counters of two servers cannot be compared.
    pub(super) fn failed_over_since(&self, token: Token) -> bool {
        self.history.as_ref().is_some_and(|history| history.failed_over_since(token))
    }

    /// The same since the backup was verified.
    pub(super) fn failed_over_since_backup(&self) -> bool {
        self.history.as_ref().is_some_and(|history| {
            history.failover > history.facts.get(&FactKind::Backup).map(|fact| fact.token)
        })
    }
}

fn fence(rows: &FencingRows, group: &ClusterId) -> Fence {
    let attempts = || rows.grants.iter().filter(|row| row.group == *group);
    let ended = attempts().filter(|row| matches!(row.state, GrantState::Closing | GrantState::Closed));
    Fence {
        lockout: rows.lockout(group).map(|lockout| lockout.token),
        locked: rows.lockout(group).is_some_and(|lockout| lockout.state == LockoutState::Locked),
        attempt: attempts().map(|row| row.token).max(),
        ended: ended.map(|row| row.token).max(),
        open: attempts().filter(|row| row.is_not_closed()).map(|row| row.token).collect(),
    }
}
