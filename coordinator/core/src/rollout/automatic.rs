//! The rollback that `on_failure = "rollback"` asks for: whether it is safe, and what it does next.
//!
//! A failure always halts first. [`stage`] reads from the log what the policy makes of that halt, and the leader proposes it.
//! Once the database has been unlocked, two checks guard acknowledged writes. Before the rollout turns back, the hosts must
//! report that nothing was written. Then, with all members stopped, the restore waits for an exact count of zero.
//! For writes during the lockout see [`other_writes`].

pub(crate) use super::rules::stopped::describe;
use super::{
    Command, Facts, LastLook,
    apply::{failed_steps, may_regrant},
    command::{HaltCause, Verdict},
    loss, other_writes,
    rollback::Method,
    rules::stopped::is_back,
    state::{Course, GrantState, Rollout, StepPhase, Stop},
};
use crate::{
    ids::{Attempt, DatabaseName, MemberName},
    plan::{Action, ActionKind, Direction, Phase, Step, StepValue, Strategy},
    spec::OnFailure,
    time::{LogTime, Millis},
};
use serde::{Deserialize, Serialize};

/// The feature of [`Command::AutoRollback`], of a start time, and of rollbacks that can be amended and pass a bad member.
pub const UNATTENDED_FEATURE: u32 = 9;

/// How often an automatic rollback continues by itself after it has halted.
const CONTINUATIONS_MAX: u32 = 3;

/// What the policy has done in a rollout.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Automatic {
    /// The failure for which it turned the rollout back, if it did.
    pub cause: Option<HaltCause>,
    /// The start of the last halt in which the hosts reported an obstacle, and that obstacle.
    pub declined: Option<(LogTime, String)>,
    /// How often the rollback has continued by itself.
    pub continuations: u32,
}

impl Automatic {
    /// Whether the policy has done nothing.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

/// What the policy makes of a halt.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Stage {
    /// An operator has to decide, for this reason.
    Declined(String),
    /// Cancel the migration, and lock its node out.
    EndMigration,
    /// A step has to end first.
    Wait,
    /// Turn back.
    Turn,
    /// Let the rollback continue.
    Continue,
}

/// None if the rollout is not halted, or the policy has no say in it.
pub fn stage(rollout: &Rollout) -> Option<Stage> {
    let Some(Stop::Halted { cause, since }) = &rollout.stop else { return None };
    if rollout.plan.policy.on_failure != OnFailure::Rollback {
        return None;
    }
    if rollout.way() != Direction::Forward {
        return may_continue(rollout, cause).then_some(Stage::Continue);
    }
    if let Some((_, obstacle)) = rollout.automatic.declined.as_ref().filter(|(halt, _)| halt == since) {
        return Some(Stage::Declined(obstacle.clone()));
    }
    let stage = left_to_operators(rollout, cause).and_then(|()| match rollout.rollback_method() {
        Method::Abort | Method::SwitchBack => Ok(Stage::Turn),
        Method::Restore => before_restore(rollout),
    });
    Some(stage.unwrap_or_else(|reason| Stage::Declined(reason.to_owned())))
}

fn left_to_operators(rollout: &Rollout, cause: &HaltCause) -> Result<(), &'static str> {
    match cause {
        _ if matches!(rollout.course, Course::Forward { pause: Some(_), .. }) => {
            Err("an operator has paused the rollout")
        }
        HaltCause::StepFailed { step, .. } if rollout.is_cancelled(*step) => {
            Err("an operator has cancelled the step")
        }
        HaltCause::TwinGroup { .. } | HaltCause::Recovered { .. } | HaltCause::OwedDiffers { .. } => {
            Err("the site may not be in the state that the rollout has recorded")
        }
        HaltCause::StepFailed { .. }
        | HaltCause::MemberFailed { .. }
        | HaltCause::MemberLost { .. }
        | HaltCause::UpgraderLost { .. }
        | HaltCause::NoAnswer { .. }
        | HaltCause::OutageTooLong { .. }
        | HaltCause::ErrorsRose { .. } => Ok(()),
    }
}

fn before_restore(rollout: &Rollout) -> Result<Stage, &'static str> {
    let plan = &rollout.plan;
    if plan.restore.is_empty() {
        return Err("the plan has no steps that restore the backup");
    }
    if plan.targets.databases.keys().any(|database| rollout.is_exposed(database)) {
        return Err("a database failover lifted the lockout, so clients may have written since the backup");
    }
    if has_let_users_in(rollout) && !rollout.serving().is_empty() {
        return Err("the new release serves users, and a restore would lose what they write");
    }
    let of_kind = |kind| plan.steps.iter().filter(move |step: &&Step| step.action.kind() == kind);
    let has_failed = |step: &Step| matches!(rollout.phase(step.id), Some(StepPhase::Failed { .. }));
    if of_kind(ActionKind::CloseGrant).any(has_failed) {
        return Err("the migrating node could not be locked out");
    }
    if of_kind(ActionKind::OpenDoor).any(has_failed) {
        return Err("the database may be unlocked, and writes to it cannot be counted");
    }
    if rollout.grants.values().any(|grant| grant.state == GrantState::Open) {
        let ends = !rollout.is_migrating() || cancellable(rollout).next().is_some();
        return Ok(if ends { Stage::EndMigration } else { Stage::Wait });
    }
    let waits = rollout.grants.values().any(|grant| grant.state == GrantState::Closing)
        || of_kind(ActionKind::OpenDoor).chain(&plan.restore).any(|step| is_assigned(rollout, step))
        || rollout.grants.keys().any(|database| may_regrant(rollout, database).is_ok());
    if waits {
        return Ok(Stage::Wait);
    }
    let mut restored = plan.targets.databases.keys().filter(|database| !is_unmodified(rollout, database));
    Ok(restored
        .find_map(|database| other_writes::obstacle(rollout, database))
        .map_or(Stage::Turn, Stage::Declined))
}

/// It was compared with its backup after the migrating node was locked out. Shared files are restored by the same step, and
/// nothing has compared those.
pub(super) fn is_unmodified(rollout: &Rollout, database: &DatabaseName) -> bool {
    let has_files =
        |step: &Step| matches!(&step.action, Action::CopyFiles(copy) if copy.database == *database);
    let judged = rollout
        .grants
        .get(database)
        .is_some_and(|g| g.verdict == Some(Verdict::Untouched) && !g.restore_first);
    judged
        && rollout.outputs.contains_key(&StepValue::Judge.of(database))
        && !rollout.was_opened(database)
        && !rollout.spans_failover(database)
        && !rollout.plan.steps.iter().any(has_files)
}

/// Without a balancer, users reach a member as soon as it runs.
fn has_let_users_in(rollout: &Rollout) -> bool {
    rollout.has_served() || (rollout.plan.targets.balancers.is_empty() && !rollout.serving().is_empty())
}

fn is_assigned(rollout: &Rollout, step: &Step) -> bool {
    matches!(rollout.phase(step.id), Some(StepPhase::Assigned { .. }))
}

/// Running steps of the upgrade that can take long, and whose result a rollback does not need.
pub(super) fn cancellable(rollout: &Rollout) -> impl Iterator<Item = &Step> {
    use ActionKind::{Backup, Prove, ProveBackup, StartService, UpgradeDatabase};
    rollout.plan.steps.iter().filter(|step| {
        matches!(step.action.kind(), Backup | ProveBackup | UpgradeDatabase | StartService | Prove)
            && is_assigned(rollout, step)
            && !rollout.is_cancelled(step.id)
    })
}

/// A lost agent may come back, and a step gets a second attempt. A health check has had its whole time limit already.
fn may_continue(rollout: &Rollout, cause: &HaltCause) -> bool {
    let may_repeat = |id| {
        rollout.step(id).is_some_and(|step| step.action.kind() != ActionKind::Prove)
            && rollout.record(id).is_some_and(|record| record.attempt == Attempt(1))
            && !rollout.is_cancelled(id)
    };
    rollout.automatic.cause.is_some()
        && rollout.automatic.continuations < CONTINUATIONS_MAX
        && matches!(cause, HaltCause::MemberLost { .. } | HaltCause::StepFailed { .. })
        && failed_steps(rollout).all(may_repeat)
}

/// Whether the rollout stands still until an operator acts, so that holding requests is pointless.
pub fn needs_operator(rollout: &Rollout) -> bool {
    if rollout.halted().is_some() {
        return matches!(stage(rollout), None | Some(Stage::Declined(_)));
    }
    let is_counted = |database| rollout.outputs.contains_key(&StepValue::Loss.of(database));
    rollout.automatic.cause.is_some()
        && (rollout.plan.targets.databases.keys().all(is_counted) || loss::discards_other_writes(rollout))
        && rollout.plan.restore.iter().any(|step| loss::waits_for_acceptance(rollout, step))
}

/// A member without whose agent the rollback could not finish. Until it is back, operators keep all their choices.
pub(super) fn missing<'a>(rollout: &'a Rollout, facts: &Facts) -> Option<&'a MemberName> {
    let working = rollout.steps.values().filter_map(|record| match &record.phase {
        StepPhase::Assigned { member, .. } => Some(member),
        StepPhase::Pending | StepPhase::Done { .. } | StepPhase::Failed { .. } | StepPhase::NotNeeded => None,
    });
    let all = rollout.plan.bound.members.keys().filter(|_| rollout.rollback_method() == Method::Restore);
    working.chain(all).find(|member| !rollout.excluded.has(member) && !is_back(rollout, facts, member))
}

/// Whether the leader has to ask the hosts now what a rollback would lose. It need not while the new release has had no
/// chance to write, which keeps the pause short.
pub fn needs_preview(rollout: &Rollout, facts: &Facts) -> bool {
    let could_write = match rollout.rollback_method() {
        Method::Abort => false,
        Method::Restore => rollout.plan.targets.databases.keys().any(|database| rollout.was_opened(database)),
        Method::SwitchBack => !rollout.switched().is_empty(),
    };
    could_write && stage(rollout) == Some(Stage::Turn) && missing(rollout, facts).is_none()
}

/// What the leader proposes for the policy.
pub(super) fn next(rollout: &Rollout, facts: &Facts) -> Option<Command> {
    if let Some(limit) = exceeded(rollout, facts) {
        return Some(Command::Halt { rollout: rollout.id, cause: HaltCause::OutageTooLong { limit } });
    }
    let obstacle = match (stage(rollout)?, &facts.rollback_look) {
        (Stage::Declined(_) | Stage::Wait, _) | (Stage::Turn, Some(LastLook::UnderWay)) => return None,
        (Stage::Turn, Some(LastLook::Stops(obstacle))) => Some(obstacle.clone()),
        (Stage::Turn | Stage::EndMigration | Stage::Continue, _) => None,
    };
    missing(rollout, facts).is_none().then_some(Command::AutoRollback { rollout: rollout.id, obstacle })
}

/// The longest outage, if users have been out for longer. It no longer applies once an operator has ended a halt.
fn exceeded(rollout: &Rollout, facts: &Facts) -> Option<Millis> {
    let limit = rollout.plan.policy.longest_outage?;
    let attended =
        rollout.incidents.halts.iter().any(|halt| halt.end.as_ref().is_some_and(|end| end.by.is_some()));
    let applies = rollout.plan.strategy == Strategy::Offline
        && rollout.way() == Direction::Forward
        && rollout.goes_on()
        && !attended
        && !has_let_users_in(rollout);
    let began = outage_began(rollout).filter(|_| applies)?;
    (facts.wall?.0.saturating_sub(began.0) > limit.0).then_some(limit)
}

/// For the longest outage and for `status`. A drain is part of the outage once it is done.
pub(crate) fn outage_began(rollout: &Rollout) -> Option<LogTime> {
    let served_until = rollout.served_until();
    let steps = rollout.plan.steps.iter().filter(|s| s.phase == Phase::Outage && Some(s.id) > served_until);
    let began = |step: &Step| match rollout.phase(step.id)? {
        StepPhase::Done { began, .. } => Some(*began),
        StepPhase::Assigned { at, .. } => {
            (!matches!(step.action.kind(), ActionKind::Drain | ActionKind::MaintenanceOn)).then_some(*at)
        }
        StepPhase::Pending | StepPhase::Failed { .. } | StepPhase::NotNeeded => None,
    };
    steps.filter_map(began).min()
}
