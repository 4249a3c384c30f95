//! What the adapters promise of a replicated database: they report its servers, and act only on the timeline that the log knows.

use super::{Acted, FakeHost, failure};
use crate::world::Replica;
use lockkeeper_agent::host::{Blocked, Done, Postcheck, Precheck, Work};
use lockkeeper_core::{
    ids::DatabaseName,
    observe::{Fence, Replication, Standby},
    plan::{Action, StepValue},
    rollout::{Word, replication::History},
};
use std::task::Poll;

const CHANGED: &str = "the primary has changed";

/// The database to which the adapter connects for this step.
fn database(work: &Work) -> Option<&DatabaseName> {
    let connects = !matches!(work.action, Action::CreateLogin(_));
    work.action.on_database().filter(|_| connects).map(|action| &action.database)
}

impl FakeHost {
    pub(super) fn observe_replication(&self) -> Option<Replication> {
        let mut world = self.world();
        world.replicate();
        let (replicas, database) = (world.replicas.as_ref()?, &world.database);
        let standbys = replicas.standbys.iter().filter_map(|(name, replica)| {
            let position = match replica {
                Replica::Streaming(position) => Some(*position as u64),
                Replica::Down(_) if replicas.listed => None,
                Replica::Down(_) => return None,
            };
            Some(Standby { name: name.clone(), position, promotable: true, ..Standby::default() })
        });
        let open = database.admitted.as_ref().map(|(_, token, _)| *token);
        Some(Replication {
            primary: replicas.primary.clone(),
            timeline: replicas.timeline,
            position: replicas.position() as u64,
            standbys: standbys.collect(),
            fence: Fence {
                lockout: database.lockout,
                locked: !database.open,
                attempt: open.max(database.closed),
                ended: database.closed,
                open: open.into_iter().collect(),
            },
        })
    }

    fn timeline(&self) -> Option<u64> {
        self.world().replicas.as_ref().map(|replicas| replicas.timeline)
    }

    /// The timeline to which this step is bound: the log's, or before the first observation the present one.
    fn expected_timeline(&self, work: &Work) -> Option<u64> {
        let present = self.timeline()?;
        let history = History::from_inputs(&work.inputs, database(work)?);
        Some(history.and_then(|history| history.timeline()).unwrap_or(present))
    }

    fn has_left(&self, timeline: Option<u64>) -> bool {
        timeline.is_some() && timeline != self.timeline()
    }

    fn with_position(&self, work: &Work, mut done: Done) -> Done {
        if let Some(database) = database(work)
            && !matches!(work.action, Action::AdmitMigration(_) | Action::Backup(_))
            && let Some(text) = self.observe_replication().and_then(|seen| serde_json::to_string(&seen).ok())
        {
            done.outputs.insert(StepValue::Replication.of(database), text);
        }
        done
    }

    pub(super) fn precheck_on_timeline(&self, work: &Work, seen: Precheck) -> Precheck {
        match seen {
            _ if self.has_left(self.expected_timeline(work)) => Precheck::Blocked(Blocked {
                code: Word::DatabaseFailover.as_str().into(),
                text: CHANGED.into(),
                remedy: "wait until the failover is recorded".into(),
            }),
            Precheck::AlreadyDone(done) => Precheck::AlreadyDone(self.with_position(work, done)),
            other => other,
        }
    }

    pub(super) fn postcheck_on_timeline(&self, work: &Work, seen: Postcheck) -> Postcheck {
        match seen {
            _ if self.has_left(self.expected_timeline(work)) => Postcheck::NotYet(CHANGED.into()),
            Postcheck::Proven(done) => Postcheck::Proven(self.with_position(work, done)),
            other => other,
        }
    }

    /// Runs `action` until it ends, or its connection ends with the primary.
    pub(super) async fn perform_on_timeline(
        &self,
        work: &Work,
        action: impl Future<Output = Acted>,
    ) -> Acted {
        let timeline = self.expected_timeline(work);
        let mut action = std::pin::pin!(action);
        std::future::poll_fn(|context| {
            if self.has_left(timeline) {
                return Poll::Ready(Err(failure("SIM60", CHANGED)));
            }
            action.as_mut().poll(context)
        })
        .await
    }
}
