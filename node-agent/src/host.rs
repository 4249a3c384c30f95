//! The `Host` port: everything an agent may do to the outside, as requests and typed answers.
//!
//! The shipped implementation is in `lockkeeper-adapters`; simulation has its own, which counts double effects.
//! Nothing here knows about Raft, and no implementation decides anything: it looks, acts and tells what it saw.

use async_trait::async_trait;
pub use lockkeeper_core::observe::{DatabaseFacts, DatabaseQuery, FactsQuery, HostFacts, Proof};
pub use lockkeeper_core::profile::VersionQuery;
use lockkeeper_core::{
    ids::{Attempt, ClusterId, DatabaseName, MemberName, RolloutId, StepId, Token},
    output,
    plan::{Action, ChangeKey, Targets, action::Setting},
    rollout::{ClientAddress, Marks, backup_jobs::BackupJob},
};
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

/// The name under which [`Work::inputs`] tells a drain how many others must be left in the balancer.
pub const CAPACITY_FLOOR: &str = "capacity.floor";

/// The code of a failure after which the same attempt acts again: somebody else was at work, and nothing was done.
pub const BUSY: &str = "LK5011";

/// One attempt at one step, with all a host needs to do it.
#[derive(Debug, Clone)]
pub struct Work {
    pub cluster: ClusterId,
    /// The agent's own member name.
    pub me: MemberName,
    pub rollout: RolloutId,
    pub step: StepId,
    pub attempt: Attempt,
    /// Fencing token of this attempt; steps of a grant carry the grant's.
    pub token: Token,
    pub action: Action,
    /// Connections the action refers to by name.
    pub targets: Arc<Targets>,
    /// What earlier steps and the plan tell this one, by the names of [`StepValue`](lockkeeper_core::plan::StepValue), and
    /// [`CAPACITY_FLOOR`] when a rolling rollout takes a member out.
    pub inputs: BTreeMap<String, String>,
    /// For a step that gives something back: the value captured before it was changed.
    pub captured: Option<String>,
    /// Databases with an open migration attempt, and its migrating node. No other database admits a migration.
    pub grants: BTreeMap<DatabaseName, (MemberName, Token)>,
    /// The temporary change that this step makes to its target, if any.
    pub makes_change: Option<ChangeKey>,
    /// Addresses whose database sessions a person gave up: they are ended where nobody may write.
    pub permitted: BTreeSet<ClientAddress>,
    /// For a step that runs an installer: what was changed to make room for it. It is not started while one of them reads
    /// anything else.
    pub held: Vec<Setting>,
    /// For the health check after a start: what should be running.
    pub expected: Option<lockkeeper_core::observe::ExpectedService>,
    /// What the fencing tables may show as this group's last effect.
    pub marks: Arc<Marks>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Precheck {
    /// The wished state is there already, with the proof.
    AlreadyDone(Done),
    /// An earlier start of this very attempt still runs in its own unit; adopt it.
    Running(Unit),
    /// It can start. `captured` is the present value of what will be changed, at most 4 KiB, never a secret.
    Ready {
        /// The previous value, for the step that reverts the change; empty if there is nothing to revert.
        captured: String,
    },
    Mismatch {
        expected: String,
        found: String,
    },
    /// It cannot be told; the attempt fails and a person decides.
    Unknown(String),
    /// Somebody else must act first, such as an unknown client with a session; checked again until the deadline.
    Blocked(Blocked),
    /// It may not be done, with the code of the refusal.
    Refused(Failure),
}

/// A unit that outlives the call that started it: its own session, process group and spool directory.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Unit {
    /// Name, unique per rollout, step, attempt.
    pub name: String,
    /// Process id of the unit's leader (the step-runner).
    pub pid: u32,
    /// Start time of that process in clock ticks since boot, so that a reused pid is not taken for it.
    pub started: u64,
    /// Boot id under which it was started.
    pub boot: String,
}

/// Not yet, and why; shown by `status --why`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Blocked {
    /// A code with a page in `deploy/errors/`.
    pub code: String,
    pub text: String,
    pub remedy: String,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Done {
    /// What was observed that proves it, for people; kept with the step, at most 4 KiB, never a secret.
    pub evidence: String,
    /// What later steps may read, by the names of [`StepValue`](lockkeeper_core::plan::StepValue); never a secret.
    pub outputs: BTreeMap<String, String>,
    /// For a giving-back step: the value read back, equal to the captured one.
    pub read_back: Option<String>,
    /// When the real action began and ended, by the wall clock of the host that acted (unix ms). For reports.
    pub action_ms: Option<(u64, u64)>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Postcheck {
    Proven(Done),
    /// Not yet; looked at again until the hard deadline.
    NotYet(String),
    Refuted(Failure),
}

/// Stands in what is told of a first start that was seen to reach its end, also where its step failed for another reason.
pub const REACHED_END: &str = "was ready and was stopped";

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[error("{code}: {}", self.message())]
pub struct Failure {
    /// A code with a page in `deploy/errors/`.
    pub code: String,
    /// What was attempted, what was expected, what was found; never a secret.
    pub text: String,
    /// The last lines that the failed program printed. Only operators may read them.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub output: String,
}

impl Failure {
    /// The output of a failure whose [`Failure::message`] is part of this one gets its own field again.
    pub fn new(code: impl Into<String>, message: &str) -> Self {
        let (text, output) = output::separated(message);
        Self { code: code.into(), text, output }
    }

    /// With the end of what its program printed.
    pub fn with_output(self, output: &str) -> Self {
        /// In characters: failures go through the log and onto every member, the whole output stays in the spool.
        const OUTPUT_MAX: usize = 1500;
        let output = output.trim();
        let (lost, end) =
            output.split_at(output.char_indices().nth_back(OUTPUT_MAX - 1).map_or(0, |(at, _)| at));
        let is_cut = !lost.is_empty() && !lost.ends_with('\n');
        let whole_lines = end.split_once('\n').filter(|(cut, _)| is_cut && cut.len() < OUTPUT_MAX / 4);
        Self { output: whole_lines.map_or(end, |(_, lines)| lines).to_owned(), ..self }
    }

    /// Text and output as one string, in which the output is [marked](output).
    pub fn message(&self) -> String {
        output::joined(&self.text, &self.output)
    }
}

/// The means of acting on the outside. Every call may be repeated; every call has a deadline set by the caller.
#[async_trait]
pub trait Host: Send + Sync + 'static {
    /// Looks, changes nothing. Refuses with [`TWIN_GROUP`](lockkeeper_core::rollout::marks::TWIN_GROUP) as [`Host::perform`].
    async fn precheck(&self, work: &Work) -> Precheck;

    /// Acts. Called only after [`Precheck::Ready`], and for a step of a rollout only after its start was journalled and the
    /// assignment was confirmed as current. The late stop of an excluded member is no step, and does no harm twice.
    /// Long-running work is started as a [`Unit`], told through `started`, and waited for. Dropping the future (the
    /// agent ends or the deadline passed) must neither double nor half-undo the effect. A fencing table with a mark that
    /// [`Work::marks`] lacks is a failure with the code [`TWIN_GROUP`](lockkeeper_core::rollout::marks::TWIN_GROUP), and then
    /// nothing was done: the work may have been behind, so it is called once more with what the group says afterwards.
    /// After [`BUSY`], also from [`Host::adopt`], the host is asked again from [`Host::precheck`] on.
    async fn perform(&self, work: &Work, started: &(dyn Fn(Unit) + Send + Sync)) -> Result<(), Failure>;

    /// Waits for a unit an earlier life of this agent started.
    async fn adopt(&self, work: &Work, unit: &Unit) -> Result<(), Failure>;

    /// Who holds the running effect up now, if that can be seen. Changes nothing.
    async fn obstacle(&self, _work: &Work) -> Option<Blocked> {
        None
    }

    /// Primary and standbys of the database of `work`, whichever timeline it is on; none if that cannot be seen. Changes nothing.
    async fn replication(&self, _work: &Work) -> Option<lockkeeper_core::observe::Replication> {
        None
    }

    /// Removes the files that were saved for the migrations of all rollouts before `needed_from`.
    async fn remove_saved_files(&self, _needed_from: RolloutId) -> Result<(), Failure> {
        Ok(())
    }

    /// Does a job between rollouts. Dropping the future interrupts it.
    async fn run_backup_job(&self, _group: &ClusterId, _job: &BackupJob) -> Result<(), Failure> {
        Ok(())
    }

    /// Ends a unit's whole process group and proves it gone. Used at the hard deadline and on abort.
    async fn kill(&self, work: &Work, unit: &Unit) -> Result<(), Failure>;

    /// Looks whether the effect is there; only a positive proof counts.
    async fn postcheck(&self, work: &Work) -> Postcheck;

    /// What can be seen of this host and, for `query`, of the shared targets.
    async fn facts(&self, query: &FactsQuery) -> HostFacts;
}
