//! Puts one agent together: executor, announcement, facts. The command line and the simulation both call this, so the
//! simulation runs the shipped wiring; what differs is behind the ports that are handed in.
//!
//! Knows nothing about Raft, TLS or sockets: the group is a port, whoever implements it.

use crate::{
    announce,
    clock::Clock,
    facts::{self, HostObserver, TimedObservation},
    host::Host,
    journal::Journal,
    late_stop::{self, GuardOpening},
    task::{self, Context, TaskError},
};
use lockkeeper_core::{ids::MemberName, plan::ActionKind};
use lockkeeper_proto::port::Group;
use std::{collections::BTreeSet, sync::Arc};
use tokio::{
    sync::watch,
    task::{JoinHandle, JoinSet},
};

pub struct AgentParts {
    /// Its name in the cluster file.
    pub me: MemberName,
    pub agent_version: String,
    /// Actions the local policy allows.
    pub allowed: BTreeSet<ActionKind>,
    pub group: Arc<dyn Group>,
    pub host: Arc<dyn Host>,
    pub clock: Arc<dyn Clock>,
    pub journal: Journal,
    /// Tells how a person last opened this host's boot guard.
    pub guard_opening: GuardOpening,
}

/// Waits for a turn at an agent's journal.
#[derive(Clone)]
pub struct JournalTurn(Arc<Context>);

impl JournalTurn {
    /// Returns when nobody else holds it.
    pub async fn taken(&self) {
        let context = self.0.clone();
        // A lock that waits for a disk. Whoever gives up waiting leaves a thread there, as long as it lasts.
        drop(tokio::task::spawn_blocking(move || drop(context.journal())).await);
    }
}

pub struct RunningAgent {
    context: Arc<Context>,
    executor: JoinHandle<Result<(), TaskError>>,
    // Aborted when the node is dropped.
    helpers: JoinSet<()>,
    stop: watch::Sender<bool>,
    sights: watch::Receiver<Option<TimedObservation>>,
}

impl RunningAgent {
    /// Starts everything. Must run inside a runtime.
    pub fn start(parts: AgentParts) -> Self {
        let AgentParts { me, agent_version, allowed, group, host, clock, journal, guard_opening } = parts;
        let observer = HostObserver { host: host.clone(), clock: clock.clone() };
        let context = Arc::new(Context::new(me.clone(), group.clone(), host, clock, allowed, journal));
        let (stop, stopping) = watch::channel(false);
        let (sender, sights) = watch::channel(None);
        let mut helpers = JoinSet::new();
        helpers.spawn(announce::keep(context.clone(), agent_version));
        helpers.spawn(crate::failover::keep(context.clone()));
        helpers.spawn(crate::retention::keep(context.clone()));
        helpers.spawn(crate::backup_jobs::keep(context.clone()));
        helpers.spawn(late_stop::keep(context.clone(), guard_opening));
        helpers.spawn(facts::keep(me, group, observer, sender));
        let executor = tokio::spawn(task::run(context.clone(), stopping));
        Self { context, executor, helpers, stop, sights }
    }

    /// What the agent sees of its host; none before the first look.
    pub fn sights(&self) -> watch::Receiver<Option<TimedObservation>> {
        self.sights.clone()
    }

    /// For whoever wants to know that its steps go on.
    pub fn journal_turn(&self) -> JournalTurn {
        JournalTurn(self.context.clone())
    }

    /// Waits for the end of the executor: an error means that the whole agent must stop, because it may not act
    /// without its memory; `Ok` that the group is gone or [`RunningAgent::stop`] was called.
    pub async fn ended(&mut self) -> Result<(), TaskError> {
        match (&mut self.executor).await {
            Ok(ended) => ended,
            Err(error) => Err(TaskError::Panicked(error)),
        }
    }

    /// Stops in good order: nothing new is taken up, units run on and are adopted by the next life, and every record
    /// is on the disk already.
    pub async fn stop(mut self) -> Result<(), TaskError> {
        self.stop.send_replace(true);
        let ended = self.ended().await;
        self.helpers.shutdown().await;
        ended
    }
}

impl Drop for RunningAgent {
    fn drop(&mut self) {
        // A simulated crash, or an agent that gives up: whatever waits is dropped where it stands.
        self.executor.abort();
    }
}
