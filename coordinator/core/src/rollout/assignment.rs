//! What one agent is to do: its assignments, with all it needs to do them.

use super::{
    command::AttemptRef,
    state::{GrantState, Rollout, State, StepPhase},
};
use crate::{
    cluster::ClientAddress,
    ids::{Attempt, DatabaseName, MemberName, StepId, Token},
    plan::{Action, Direction, Plan, Step, Target, action::Setting, lockout},
    time::LogTime,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

/// An input: the agent that gets this step both migrates its database and manages the lockout.
pub const SOLE_AGENT: &str = "sole-agent";

/// One attempt at one step, for the agent that has it.
#[derive(Debug, Clone, PartialEq)]
pub struct Assignment {
    /// Names the attempt; repeated in everything the agent says about it.
    pub attempt: AttemptRef,
    pub step: Step,
    /// The plan, for the targets' connections.
    pub plan: Arc<Plan>,
    /// Values that earlier steps left.
    pub inputs: BTreeMap<String, String>,
    /// For a step that reverts a temporary change: the captured value, while the change is unreverted.
    pub captured: Option<String>,
    /// Migration attempts that are not closed.
    pub grants: BTreeMap<DatabaseName, (MemberName, Token)>,
    /// Addresses whose sessions may be ended, as people permitted.
    pub permitted: BTreeSet<ClientAddress>,
    /// For a step that runs an installer: what was changed to make room for it, and must read so when it starts.
    pub held: Vec<Setting>,
    /// For the health check after a start: what should be running.
    pub expected: Option<crate::observe::ExpectedService>,
    /// For a drain: how many other members must get users of that balancer.
    pub floor: Option<u32>,
    /// Whether the effect may still be started. What has started goes on to its end.
    pub wanted: bool,
    /// `traceparent` of the step's span, the parent of the attempt's.
    pub trace: String,
    /// When it was handed out, by the log's clock.
    pub at: LogTime,
}

impl Assignment {
    /// An attempt that nobody hands out, or no more, with what its host needs to know. Nothing is handed over with it: no
    /// right to migrate, no permission.
    pub fn unassigned(rollout: &Rollout, step: &Step, attempt: AttemptRef) -> Self {
        let key = step.settles.as_ref().and_then(|key| rollout.temporary_changes.get(key));
        Self {
            attempt,
            step: step.clone(),
            plan: rollout.plan.clone(),
            inputs: rollout.outputs.clone(),
            captured: key.map(|change| change.captured.clone()),
            grants: BTreeMap::new(),
            permitted: BTreeSet::new(),
            held: Vec::new(),
            expected: None,
            floor: None,
            wanted: false,
            trace: super::trace::of_step(rollout, step.id).traceparent(),
            at: rollout.started,
        }
    }
}

pub(super) fn attempt_at(rollout: &Rollout, step: StepId) -> Option<AttemptRef> {
    let record = rollout.record(step)?;
    let StepPhase::Assigned { member, token, .. } = &record.phase else { return None };
    let (attempt, member) = (record.attempt, member.clone());
    Some(AttemptRef { rollout: rollout.id, step, attempt, token: *token, member })
}

/// The assignments of `me`, in the plan's order.
pub fn assignments_for(state: &State, me: &MemberName) -> Vec<Assignment> {
    let Some(rollout) = &state.rollout else { return Vec::new() };
    rollout
        .steps
        .iter()
        .filter_map(|(id, record)| match &record.phase {
            StepPhase::Assigned { member, at, .. } if member == me => {
                let mut step = rollout.step(*id)?.clone();
                step.deadline.hard = super::old_processes::time_limit(rollout, &step);
                let attempt = attempt_at(rollout, *id)?;
                let captured = step
                    .settles
                    .as_ref()
                    .and_then(|k| rollout.temporary_changes.get(k))
                    .filter(|o| o.state.is_open())
                    .map(|o| o.captured.clone());
                Some(Assignment {
                    wanted: is_wanted(rollout, &step) && !rollout.is_interrupted(*id),
                    attempt,
                    plan: rollout.plan.clone(),
                    inputs: inputs(state, rollout, &step),
                    captured,
                    grants: open_grants(rollout),
                    permitted: rollout.excluded.addresses.keys().cloned().collect(),
                    held: held(rollout, &step, me),
                    expected: rollout.expected_during(&step),
                    floor: floor(rollout, &step),
                    trace: super::trace::of_step(rollout, *id).traceparent(),
                    at: *at,
                    step,
                })
            }
            StepPhase::Assigned { .. }
            | StepPhase::Pending
            | StepPhase::Done { .. }
            | StepPhase::Failed { .. }
            | StepPhase::NotNeeded => None,
        })
        .collect()
}

fn inputs(state: &State, rollout: &Rollout, step: &Step) -> BTreeMap<String, String> {
    let mut inputs = if state.floor() >= super::replication::HISTORY_FEATURE {
        rollout.inputs_with_history()
    } else {
        rollout.outputs.clone()
    };
    if matches!(&step.action, Action::Drain(server) if rollout.excluded.has(&server.member)) {
        inputs.insert(super::health_url::MEMBER_EXCLUDED.to_owned(), String::new());
    }
    // Behind a lockout that has never been lifted nobody comes and goes, and the restore repeats the lockout too.
    let never_opened =
        matches!(&step.action, Action::ProveNoWriters(check) if !rollout.was_opened(&check.database));
    if lockout::follows(&rollout.plan, step) || (never_opened && rollout.automatic.cause.is_some()) {
        inputs.insert(lockout::LOCKOUT_FOLLOWS.to_owned(), String::new());
    }
    if rollout.settle_deferred(step).is_some() {
        inputs.insert(super::health::SETTLES_LATER.to_owned(), String::new());
    }
    if matches!(&step.action, Action::AdmitMigration(admit) if rollout.plan.policy.sole_agent(&admit.database).is_some())
    {
        inputs.insert(SOLE_AGENT.to_owned(), String::new());
    }
    inputs.extend(rollout.hold_inputs(step));
    inputs.extend(super::backup_jobs::input(state, step));
    inputs.extend(super::evidence::input(state, rollout, step));
    inputs.extend(super::exempt::input(rollout, step));
    inputs.extend(super::files::inputs(state, rollout, step));
    inputs.extend(super::other_writes::inputs(state, rollout, step));
    inputs.extend(super::old_processes::input(rollout, step));
    inputs.extend(super::jobs::input(rollout, step));
    inputs.extend(super::keeping::input(state, rollout, step));
    inputs.extend(super::kept_rows::input(state, rollout, step));
    inputs
}

/// Whether an attempt that has not started its effect may still start it.
fn is_wanted(rollout: &Rollout, step: &Step) -> bool {
    super::apply::is_shutting(rollout, step)
        || super::apply::stays_out(rollout, step)
        || rollout.lets_begin(step.id)
}

/// In a rollback whoever is drained is out already, or all have to be.
fn floor(rollout: &Rollout, step: &Step) -> Option<u32> {
    match (&step.action, rollout.way_of(step.id)) {
        (Action::Drain(_), Direction::Forward) if step.ends_stay => rollout.floor_after_stay(step),
        (Action::Drain(_), Direction::Forward) => rollout.plan.policy.capacity_floor,
        _ => None,
    }
}

fn open_grants(rollout: &Rollout) -> BTreeMap<DatabaseName, (MemberName, Token)> {
    let open = rollout.grants.iter().filter(|(_, g)| g.state != GrantState::Closed);
    open.map(|(d, g)| (d.clone(), (g.member.clone(), g.token))).collect()
}

/// Settings of `me` and of the step's database that are changed while an installer works. Once `me` has upgraded a database, or
/// somebody has tried to, an installer has been there, and a host's own settings are the new release's.
///
/// Only executors have what it takes to read those of a database. Where not everybody is one, they are read when the migrating node is
/// admitted.
fn held(rollout: &Rollout, step: &Step, me: &MemberName) -> Vec<Setting> {
    let (steps, to) = (&rollout.plan.steps, rollout.plan.to.as_str());
    let upgrades = |step: &Step| matches!(step.action, Action::UpgradeDatabase(_));
    let executors = |database: &DatabaseName| {
        rollout.plan.targets.databases.get(database).map_or(&[][..], |spec| &spec.executors)
    };
    let admits = matches!(&step.action, Action::AdmitMigration(act) if !executors(&act.database).is_empty());
    let installs = matches!(&step.action, Action::ChangeSetting(installed) if installed.value == to);
    if !upgrades(step) && !installs && !admits {
        return Vec::new();
    }
    let by_me = |step: &Step| {
        let phase = rollout.phase(step.id);
        matches!(phase, Some(StepPhase::Done { member, .. }) if member == me)
    };
    let again = |step: &Step| rollout.record(step.id).is_some_and(|record| record.attempt > Attempt(1));
    let replaced = steps.iter().any(|step| upgrades(step) && (by_me(step) || again(step)));
    let concerns = |target: &Target| match target {
        Target::Member(member) => member == me && !replaced && !admits,
        Target::Database(database) => {
            *target == step.target && (executors(database).is_empty() || executors(database).contains(me))
        }
        Target::Balancer(..) | Target::Maintenance(_) => false,
    };
    // A setting that already had its value is no temporary change, but is wanted all the same.
    let settled = |step: &Step| {
        step.makes_change
            .as_ref()
            .and_then(|key| rollout.temporary_changes.get(key))
            .is_some_and(|change| !change.state.is_open())
    };
    let changed = steps.iter().filter(|other| {
        other.id != step.id && rollout.is_done(other.id) && concerns(&other.target) && !settled(other)
    });
    changed
        .filter_map(|step| match &step.action {
            Action::ChangeSetting(setting) => Some(setting.clone()),
            _ => None,
        })
        .collect()
}
