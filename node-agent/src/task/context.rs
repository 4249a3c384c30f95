//! What all attempts of one agent share: the ports, the journal and the group's ear.

use super::limits::{RETRY_FIRST, RETRY_MAX};
use crate::{
    boot::Started,
    clock::Clock,
    host::{Blocked, CAPACITY_FLOOR, Host, REACHED_END, Work},
    journal::{AttemptEntry, AttemptKey, Journal, JournalError, Record},
};
use lockkeeper_core::{
    ids::{MemberName, RequestId, StepId},
    plan::{Action, ActionKind, StepValue, Targets},
    rollout::{Assignment, Command, Marks, Reply, StepPhase, assignments_for},
    time::Millis,
};
use lockkeeper_proto::port::{Group, GroupError, Proposal, View};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

/// Shared by all attempts.
pub struct Context {
    pub me: MemberName,
    pub group: Arc<dyn Group>,
    pub host: Arc<dyn Host>,
    pub clock: Arc<dyn Clock>,
    /// Actions the local policy allows.
    pub allowed: BTreeSet<ActionKind>,
    pub(crate) started: Started,
    journal: Mutex<Journal>,
}

impl Context {
    pub fn new(
        me: MemberName,
        group: Arc<dyn Group>,
        host: Arc<dyn Host>,
        clock: Arc<dyn Clock>,
        allowed: BTreeSet<ActionKind>,
        journal: Journal,
    ) -> Self {
        Self { me, group, host, started: Started::now(&*clock), clock, allowed, journal: Mutex::new(journal) }
    }

    /// The journal. Held for one record at a time and never while waiting.
    pub fn journal(&self) -> MutexGuard<'_, Journal> {
        // Whoever panicked while holding it was between two records: a failed write closes the journal by itself.
        self.journal.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Writes one record durably.
    pub fn record(&self, record: &Record) -> Result<(), JournalError> {
        self.journal().append(record)
    }

    /// What the journal holds of an attempt.
    pub fn entry(&self, key: &AttemptKey) -> Option<AttemptEntry> {
        self.journal().attempts().entry(key).cloned()
    }

    /// Commits a command for this agent, once.
    pub async fn propose(&self, id: RequestId, trace: &str, command: Command) -> Result<Reply, GroupError> {
        self.group.propose(Proposal { id, actor: None, trace: trace.to_owned(), command }).await
    }

    /// Commits a command for this agent; repeats until the group answers.
    pub async fn insist(&self, id: &RequestId, trace: &str, command: &Command) -> Reply {
        let mut pause = RETRY_FIRST;
        loop {
            match self.propose(id.clone(), trace, command.clone()).await {
                Ok(reply) => return reply,
                // A bug or a mixed group: it may heal, and whoever looks at the log should see it.
                Err(error @ GroupError::Refused(_)) => {
                    tracing::warn!(%error, request = %id, "will retry")
                }
                Err(error) => {
                    tracing::debug!(%error, request = %id, "the group did not answer, will retry")
                }
            }
            self.back_off(&mut pause).await;
        }
    }

    /// A linearizable view; repeats until the group answers. Also answers when the question was asked that was
    /// answered.
    pub async fn ask(&self) -> (lockkeeper_core::time::BootTime, Arc<View>) {
        let mut pause = RETRY_FIRST;
        loop {
            // Before the question: the answer is true at some moment after it.
            let asked = self.clock.boot();
            match self.group.read().await {
                Ok(view) => return (asked, view),
                Err(error) => tracing::debug!(%error, "the group did not answer, will ask again"),
            }
            self.back_off(&mut pause).await;
        }
    }

    async fn back_off(&self, pause: &mut Millis) {
        self.clock.sleep(*pause).await;
        *pause = Millis(pause.0.saturating_mul(2).min(RETRY_MAX.0));
    }

    /// The assignment with this key in `view`, if this agent has it.
    pub fn assignment(&self, view: &View, key: &AttemptKey) -> Option<Assignment> {
        assignments_for(&view.state, &self.me).into_iter().find(|a| AttemptKey::from(&a.attempt) == *key)
    }

    /// What the group believes this attempt to be blocked by, perhaps since an earlier life.
    pub fn told(&self, key: &AttemptKey) -> Option<Blocked> {
        let view = self.group.follow().borrow().clone();
        let rollout = view.state.rollout.as_ref().filter(|rollout| rollout.id == key.rollout)?;
        let record = rollout.record(key.step).filter(|record| record.attempt == key.attempt)?;
        match &record.phase {
            StepPhase::Assigned { blocked: Some(report), .. } => Some(Blocked {
                code: report.code.clone(),
                text: report.text.clone(),
                remedy: report.remedy.clone(),
            }),
            StepPhase::Assigned { blocked: None, .. }
            | StepPhase::Pending
            | StepPhase::Done { .. }
            | StepPhase::Failed { .. }
            | StepPhase::NotNeeded => None,
        }
    }

    /// Whether a first start reached its end, as far as the group was heard. Its step may have failed all the same, because somebody
    /// else came into the database.
    fn has_ended(&self, assignment: &Assignment, step: StepId) -> bool {
        let view = self.group.follow().borrow().clone();
        let rollout = view.state.rollout.as_ref().filter(|rollout| rollout.id == assignment.attempt.rollout);
        match rollout.and_then(|rollout| rollout.record(step)).map(|record| &record.phase) {
            Some(StepPhase::Done { .. }) => true,
            Some(StepPhase::Failed { text, .. }) => {
                // The program's output has no say.
                lockkeeper_core::output::separated(text).0.contains(REACHED_END)
            }
            Some(StepPhase::Pending | StepPhase::Assigned { .. } | StepPhase::NotNeeded) | None => false,
        }
    }

    /// What the host needs to know of an assignment.
    pub fn work(&self, assignment: &Assignment, targets: &Arc<Targets>, marks: &Arc<Marks>) -> Work {
        Work {
            cluster: assignment.plan.bound.cluster_id.clone(),
            me: self.me.clone(),
            rollout: assignment.attempt.rollout,
            step: assignment.attempt.step,
            attempt: assignment.attempt.attempt,
            token: assignment.attempt.token,
            action: assignment.step.action.clone(),
            targets: targets.clone(),
            inputs: inputs(assignment, |step| self.has_ended(assignment, step)),
            captured: assignment.captured.clone(),
            grants: assignment.grants.clone(),
            makes_change: assignment.step.makes_change.clone(),
            permitted: assignment.permitted.clone(),
            held: assignment.held.clone(),
            expected: assignment.expected.clone(),
            marks: marks.clone(),
        }
    }
}

/// Outputs of earlier steps, and what the plan says elsewhere than in the action: the query that tells each database's
/// schema, by which closing a grant reads what the attempt left, with its answers before and after the upgrade and whether a first
/// start that makes it has not reached its end; and the floor that a drain keeps.
fn inputs(assignment: &Assignment, has_ended: impl Fn(StepId) -> bool) -> BTreeMap<String, String> {
    let mut inputs = assignment.inputs.clone();
    for step in &assignment.plan.steps {
        if let Action::UpgradeDatabase(upgrade) = &step.action {
            let (database, schema) =
                (&upgrade.database, upgrade.schema.at_backup(&upgrade.database, &assignment.inputs));
            inputs.insert(StepValue::SchemaQuery.of(database), schema.query.clone());
            inputs.insert(StepValue::SchemaBefore.of(database), schema.before.clone());
            inputs.insert(StepValue::SchemaAfter.of(database), schema.after.clone());
            inputs.extend(upgrade.stays().then(|| (StepValue::StayPlanned.of(database), "true".to_owned())));
            if upgrade.until.is_some() && schema.before != schema.after && !has_ended(step.id) {
                inputs.insert(StepValue::SchemaUnended.of(database), "true".to_owned());
            }
            for other in assignment.plan.targets.migrated_with(database) {
                let bound = assignment.plan.bound.databases.get(other);
                let before = bound.map(|bound| bound.schema.clone()).unwrap_or_default();
                let of_other =
                    lockkeeper_core::plan::action::SchemaProbe { before, ..upgrade.schema.clone() }
                        .at_backup(other, &assignment.inputs);
                inputs.insert(StepValue::SchemaQuery.of(other), of_other.query);
                inputs.insert(StepValue::SchemaBefore.of(other), of_other.before);
            }
        }
    }
    // Whoever closes a grant and is told of a kept login takes it away. A late attempt at the first closing must not.
    if let Some(database) = &assignment.step.grant {
        inputs.remove(&StepValue::StayLogin.of(database));
    }
    inputs.extend(assignment.floor.map(|floor| (CAPACITY_FLOOR.to_owned(), floor.to_string())));
    inputs
}
