//! What `on_failure = "rollback"` does after a failure: [`choose`] finds the best safe way to serve users.
//!
//! The first row that fits decides. Rollouts that began below [`RECOVERY_FEATURE`] have only the rows without a star.
//!
//! | Situation | Action |
//! |---|---|
//! | an operator has paused, cancelled or [reopened the site](super::reopened), or the recorded state is in doubt | halt |
//! | * the rollback has stopped a release that served users, and cannot restore | [put it back in service](reinstate) |
//! | * the silent agent is back | go on |
//! | * members have failed, another is sound, and half of all are left | [set them aside](aside), and go on |
//! | * an agent is silent, and its member can do no harm | [exclude it](absent), and go on or back |
//! | * a sound member serves, and nothing shows that the release is bad | halt; users are served |
//! | going back loses no user's write | go back |
//! | * members have failed, and another is left to try | set them aside, and go on |
//! | * only the outage is too long | go on |
//! | anything else | halt |
//!
//! Once the database has been unlocked, two checks guard acknowledged writes. Before the rollout turns back, the hosts must
//! report that nothing would be lost. Then, with all members stopped, the restore refuses to lose a write if it
//! [keeps](super::keeping) them, and else waits for an exact count of zero.
//! For writes during the lockout see [`other_writes`], and for those of the release itself [`exempt`](super::exempt).

pub(crate) use super::rules::stopped::describe;
use super::{
    Command, Facts, LastLook, absent,
    apply::{failed_steps, may_regrant},
    aside,
    command::{HaltCause, Verdict},
    excluded::about,
    loss, other_writes,
    outage::users_out,
    reinstate,
    rollback::Method,
    rules::stopped::is_back,
    state::{Course, GrantState, Rollout, StepPhase, Stop},
};
use crate::{
    ids::{Attempt, DatabaseName, MemberName, StepId},
    plan::{Action, ActionKind, Direction, Phase, Step, StepValue},
    spec::OnFailure,
    time::{LogTime, Millis},
};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The feature of [`Command::AutoRollback`], of a start time, and of rollbacks that can be amended and pass a bad member.
pub const UNATTENDED_FEATURE: u32 = 9;

/// The feature of [`Command::AutoContinue`], of exempt tables, and of pages and responses as a condition for success.
pub const RECOVERY_FEATURE: u32 = 10;

/// How often an automatic rollback continues by itself after it has halted.
const CONTINUATIONS_MAX: u32 = 3;

/// After so many halts the upgrade no longer goes on for an agent that comes and goes.
const RESUMED_HALTS_MAX: usize = 4;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Automatic {
    /// The failure for which it turned the rollout back, if it did.
    pub cause: Option<HaltCause>,
    /// The start of the last halt in which the hosts reported an obstacle, and that obstacle.
    pub declined: Option<(LogTime, String)>,
    /// How often the rollback has continued by itself.
    pub continuations: u32,
    /// Whether the rollout began at [`RECOVERY_FEATURE`].
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub recovers: bool,
    /// Members that were set aside, each with the attempt that failed. That ends when the step is tried again.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub set_aside: BTreeMap<MemberName, (StepId, Attempt)>,
    /// When and why the new release was put back in service.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reinstated: Option<(LogTime, String)>,
    /// Whether an operator has ordered that, so that no halt follows.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub given_up: bool,
    /// Excluded members that have been [brought back](super::returning).
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub returned: BTreeSet<MemberName>,
    /// The start of the last halt in which the site was found [reopened by hand](super::reopened).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reopened: Option<LogTime>,
}

impl Automatic {
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

/// A way to serve users other than turning back.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Recourse {
    /// End the halt; nothing has failed.
    Resume,
    /// Take the members that have failed out of service, and start the others.
    SetAside,
    /// Exclude a member whose agent is silent.
    Exclude(MemberName),
    /// Give up the rollback, and start the new release again.
    Reinstate,
    /// Bring back an excluded member whose agent answers again.
    Include(MemberName),
}

/// What the policy makes of a halt, as far as the log tells.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PolicyStage {
    /// An operator has to decide, for this reason.
    Declined(String),
    /// Cancel the migration, and lock its node out.
    EndMigration,
    Wait,
    Turn,
    Continue,
    /// Go on with the upgrade.
    GoOn(Recourse),
}

/// What the leader proposes for the policy.
pub(super) fn choose(rollout: &Rollout, facts: &Facts) -> Option<Command> {
    let go_on = |recourse| Some(Command::AutoContinue { rollout: rollout.id, recourse });
    if let Some(limit) = exceeded(rollout, facts) {
        return Some(Command::Halt { rollout: rollout.id, cause: HaltCause::OutageTooLong { limit } });
    }
    if waits_for_agent(rollout).is_some_and(|member| is_back(rollout, facts, member)) {
        return go_on(Recourse::Resume);
    }
    let stage = stage(rollout);
    if let Some(PolicyStage::GoOn(recourse)) = stage {
        return go_on(recourse);
    }
    if let Some(command) = absent::next(rollout, facts) {
        return Some(command);
    }
    let obstacle = match (stage?, &facts.rollback_look) {
        (PolicyStage::Declined(_) | PolicyStage::Wait | PolicyStage::GoOn(_), _)
        | (PolicyStage::Turn, Some(LastLook::UnderWay)) => {
            return None;
        }
        (PolicyStage::Turn, Some(LastLook::Stops(obstacle))) => Some(obstacle.clone()),
        (PolicyStage::Turn | PolicyStage::EndMigration | PolicyStage::Continue, _) => None,
    };
    missing(rollout, facts).is_none().then_some(Command::AutoRollback { rollout: rollout.id, obstacle })
}

/// The rows that need only the log. None if the rollout goes its way, or the policy has no say in it.
pub fn stage(rollout: &Rollout) -> Option<PolicyStage> {
    if rollout.plan.policy.on_failure != OnFailure::Rollback {
        return None;
    }
    if rollout.way() != Direction::Forward {
        return match rollout.halted() {
            Some(cause) if may_continue(rollout, cause) => Some(PolicyStage::Continue),
            Some(cause) if left_to_operators(rollout, cause).is_err() => None,
            None if !loss_stops_restore(rollout) => None,
            _ => reinstate::is_possible(rollout).then(|| once_idle(rollout, |_| true, Recourse::Reinstate)),
        };
    }
    let cause = rollout.halted()?;
    if let Err(reason) = left_to_operators(rollout, cause) {
        return Some(PolicyStage::Declined(reason.to_owned()));
    }
    let back = going_back(rollout);
    if !rollout.automatic.recovers || !absent::allow(rollout, Direction::Forward) {
        return Some(back);
    }
    let (failed, cannot_go_back) = (aside::failed_members(rollout), matches!(back, PolicyStage::Declined(_)));
    let has_sound_member = rollout.has_sound_member();
    let set_aside = || once_idle(rollout, |step| aside::concerns(step, &failed), Recourse::SetAside);
    Some(match cause {
        HaltCause::ErrorsRose { .. } | HaltCause::BackInService { .. } => back,
        _ if !failed.is_empty() && has_sound_member && aside::leaves_enough(rollout, &failed) => set_aside(),
        _ if failed.is_empty() && has_sound_member && has_let_users_in(rollout) => {
            let serves = if users_out(rollout).is_none() { "serves" } else { "may already serve" };
            PolicyStage::Declined(format!("the new release {serves} users, and nothing shows that it is bad"))
        }
        _ if !failed.is_empty() && cannot_go_back => set_aside(),
        HaltCause::OutageTooLong { .. } if cannot_go_back && !rollout.is_stopped_by_failure() => {
            PolicyStage::GoOn(Recourse::Resume)
        }
        _ => back,
    })
}

/// What a restore or an abort of this halted upgrade needs next.
pub(super) fn going_back(rollout: &Rollout) -> PolicyStage {
    let Automatic { declined, reinstated, .. } = &rollout.automatic;
    let is_now = |halt: &LogTime| matches!(rollout.stop, Some(Stop::Halted { since, .. }) if since == *halt);
    if let Some((_, obstacle)) = declined.as_ref().filter(|(halt, _)| is_now(halt)).or(reinstated.as_ref()) {
        return PolicyStage::Declined(obstacle.clone());
    }
    match rollout.rollback_method() {
        Method::Abort | Method::SwitchBack => PolicyStage::Turn,
        Method::Restore => {
            before_restore(rollout).unwrap_or_else(|why| PolicyStage::Declined(why.to_owned()))
        }
    }
}

fn once_idle(rollout: &Rollout, matters: impl Fn(&Step) -> bool, recourse: Recourse) -> PolicyStage {
    let is_busy = rollout.plan.every_step().any(|step| matters(step) && is_assigned(rollout, step));
    if is_busy { PolicyStage::Wait } else { PolicyStage::GoOn(recourse) }
}

/// The member for whose silence alone the upgrade has halted, if it may go on when that ends.
pub(super) fn waits_for_agent(rollout: &Rollout) -> Option<&MemberName> {
    let cause @ HaltCause::MemberLost { member, .. } = rollout.halted()? else { return None };
    let may = rollout.automatic.recovers
        && rollout.plan.policy.on_failure == OnFailure::Rollback
        && rollout.way() == Direction::Forward
        && left_to_operators(rollout, cause).is_ok()
        && !rollout.excluded.has(member)
        && absent::allow(rollout, Direction::Forward)
        && !rollout.is_stopped_by_failure()
        && rollout.grants.values().all(|grant| grant.state != GrantState::Closing)
        && rollout.incidents.halts.len() <= RESUMED_HALTS_MAX;
    may.then_some(member)
}

pub(super) fn left_to_operators(rollout: &Rollout, cause: &HaltCause) -> Result<(), &'static str> {
    match cause {
        _ if matches!(rollout.course, Course::Forward { pause: Some(_), .. }) => {
            Err("an operator has paused the rollout")
        }
        HaltCause::StepFailed { step, .. } if rollout.is_cancelled(*step) => {
            Err("an operator has cancelled the step")
        }
        _ if rollout.is_reopened_by_hand() => Err("the site was reopened by hand"),
        HaltCause::TwinGroup { .. }
        | HaltCause::Recovered { .. }
        | HaltCause::RevertDiffers { .. }
        | HaltCause::ReopenedByHand { .. } => {
            Err("the site may not be in the state that the rollout has recorded")
        }
        HaltCause::StepFailed { .. }
        | HaltCause::MemberFailed { .. }
        | HaltCause::MemberLost { .. }
        | HaltCause::UpgraderLost { .. }
        | HaltCause::NoAnswer { .. }
        | HaltCause::OutageTooLong { .. }
        | HaltCause::ErrorsRose { .. }
        | HaltCause::BackInService { .. } => Ok(()),
    }
}

fn before_restore(rollout: &Rollout) -> Result<PolicyStage, &'static str> {
    let plan = &rollout.plan;
    if plan.restore.is_empty() {
        return Err("the plan has no steps that restore the backup");
    }
    if plan.targets.databases.keys().any(|database| rollout.is_exposed(database)) {
        return Err("a database failover lifted the lockout, so clients may have written since the backup");
    }
    if !rollout.automatic.recovers && has_let_users_in(rollout) && !rollout.serving().is_empty() {
        return Err("the new release serves users, and a restore would lose what they write");
    }
    if !absent::allow(rollout, Direction::Restore) {
        return Err("an excluded member could run the new release on the restored database");
    }
    let of_kind = |kind| plan.steps.iter().filter(move |step: &&Step| step.action.kind() == kind);
    let has_failed = |step: &Step| matches!(rollout.phase(step.id), Some(StepPhase::Failed { .. }));
    if of_kind(ActionKind::CloseGrant).any(has_failed) {
        return Err("the migrating node could not be locked out");
    }
    if of_kind(ActionKind::Unlock).any(has_failed) {
        return Err("the database may be unlocked, and writes to it cannot be counted");
    }
    if rollout.grants.values().any(|grant| grant.state == GrantState::Open) {
        let ends = !rollout.is_migrating() || cancellable(rollout).next().is_some();
        return Ok(if ends { PolicyStage::EndMigration } else { PolicyStage::Wait });
    }
    let waits = rollout.grants.values().any(|grant| grant.state == GrantState::Closing)
        || of_kind(ActionKind::Unlock).chain(&plan.restore).any(|step| is_assigned(rollout, step))
        || rollout.grants.keys().any(|database| may_regrant(rollout, database).is_ok());
    if waits {
        return Ok(PolicyStage::Wait);
    }
    let mut restored = plan.targets.databases.keys().filter(|database| !is_unmodified(rollout, database));
    Ok(restored
        .find_map(|database| other_writes::obstacle(rollout, database))
        .map_or(PolicyStage::Turn, PolicyStage::Declined))
}

/// It was compared with its backup after the migrating node was locked out. Shared files are restored by the same step, and
/// nothing has compared those.
pub(super) fn is_unmodified(rollout: &Rollout, database: &DatabaseName) -> bool {
    let has_files =
        |step: &Step| matches!(&step.action, Action::CopyFiles(copy) if copy.database == *database);
    let schema_found = rollout
        .grants
        .get(database)
        .is_some_and(|g| g.verdict == Some(Verdict::Untouched) && !g.restore_first);
    schema_found
        && rollout.outputs.contains_key(&StepValue::SchemaFound.of(database))
        && !rollout.was_opened(database)
        && !rollout.spans_failover(database)
        && !rollout.plan.steps.iter().any(has_files)
}

/// Without a balancer, users reach a member as soon as it runs.
pub(super) fn has_let_users_in(rollout: &Rollout) -> bool {
    rollout.has_served() || (rollout.plan.targets.balancers.is_empty() && !rollout.serving().is_empty())
}

fn is_assigned(rollout: &Rollout, step: &Step) -> bool {
    matches!(rollout.phase(step.id), Some(StepPhase::Assigned { .. }))
}

/// Running steps of the upgrade that can take long, and whose result a rollback does not need.
pub(super) fn cancellable(rollout: &Rollout) -> impl Iterator<Item = &Step> {
    use ActionKind::{Admit, Backup, Prove, ProveBackup, StartService, UpgradeDatabase};
    rollout.plan.steps.iter().filter(|step| {
        (matches!(step.action.kind(), Backup | ProveBackup | UpgradeDatabase | StartService | Prove)
            || (step.action.kind() == Admit && rollout.automatic.recovers))
            && is_assigned(rollout, step)
            && !rollout.is_cancelled(step.id)
    })
}

/// A lost agent may come back, and a step gets a second attempt. A health check has had its whole time limit already.
pub(super) fn may_continue(rollout: &Rollout, cause: &HaltCause) -> bool {
    let may_repeat = |id| {
        rollout
            .step(id)
            .is_some_and(|step| step.action.kind() != ActionKind::Prove && !rollout.has_found_no_place(step))
            && rollout.record(id).is_some_and(|record| record.attempt == Attempt(1))
            && !rollout.is_cancelled(id)
    };
    rollout.automatic.cause.is_some()
        && !rollout.is_reopened_by_hand()
        && rollout.automatic.continuations < CONTINUATIONS_MAX
        && matches!(cause, HaltCause::MemberLost { .. } | HaltCause::StepFailed { .. })
        && failed_steps(rollout).all(may_repeat)
}

/// Whether the rollout stands still until an operator acts, so that holding requests is pointless.
pub fn needs_operator(rollout: &Rollout) -> bool {
    match stage(rollout) {
        None => rollout.halted().is_some() || loss_stops_restore(rollout),
        Some(PolicyStage::Declined(_)) => {
            waits_for_agent(rollout).is_none_or(|member| absent::course(rollout, member).is_none())
        }
        Some(_) => false,
    }
}

/// Whether the present halt ends without an operator, at the latest when all agents answer.
pub fn ends_halt_by_itself(rollout: &Rollout) -> bool {
    let acts = stage(rollout).is_some_and(|stage| !matches!(stage, PolicyStage::Declined(_)));
    rollout.halted().is_some() && (acts || waits_for_agent(rollout).is_some())
}

/// Whether an automatic rollback has found writes that its restore would lose.
fn loss_stops_restore(rollout: &Rollout) -> bool {
    rollout.automatic.cause.is_some() && loss::waits_for_acceptance(rollout)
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
    could_write && stage(rollout) == Some(PolicyStage::Turn) && missing(rollout, facts).is_none()
}

/// The longest outage, if users have been out for longer than it allows now. It applies once, and not after an operator has ended a halt.
fn exceeded(rollout: &Rollout, facts: &Facts) -> Option<Millis> {
    let limit = outage_limit(rollout)?;
    let attended = rollout.incidents.halts.iter().any(|halt| {
        let was_too_long = matches!(halt.cause, HaltCause::OutageTooLong { .. });
        halt.end.as_ref().is_some_and(|end| end.by.is_some() || was_too_long)
    });
    let applies = rollout.plan.strategy.stops_all_members()
        && rollout.way() == Direction::Forward
        && rollout.goes_on()
        && !attended
        && !has_let_users_in(rollout);
    let began = outage_began(rollout).filter(|_| applies)?;
    (facts.wall?.0.saturating_sub(began.0) > limit.0).then_some(limit)
}

/// How long users may be out. After the migration, giving up has a price too, so the time of a rollback is added. That repeats the
/// outage's steps, and is slowed by whatever has slowed those. The limit is doubled at most.
pub(super) fn outage_limit(rollout: &Rollout) -> Option<Millis> {
    let (plan, limit) = (&rollout.plan, rollout.plan.policy.longest_outage?);
    let mut migrations = plan.steps.iter().filter(|step| step.action.kind() == ActionKind::UpgradeDatabase);
    if rollout.no_return().is_none() || !migrations.all(|step| rollout.is_done(step.id)) {
        return Some(limit);
    }
    let (mut took, mut expected) = (0_u64, 0_u64);
    for step in plan.steps.iter().filter(|step| step.phase == Phase::Outage) {
        if let Some(StepPhase::Done { began, ended, .. }) = rollout.phase(step.id) {
            took = took.saturating_add(ended.0.saturating_sub(began.0));
            expected = expected.saturating_add(step.estimate.0);
        }
    }
    let forecast = crate::plan::outage(plan).0;
    let rollback = forecast.max(forecast.saturating_mul(took) / expected.max(1));
    Some(Millis(limit.0.saturating_add(rollback.min(limit.0))))
}

/// For the longest outage and for `status`. A drain is part of the outage once it is done, from when its member left the balancer.
pub(crate) fn outage_began(rollout: &Rollout) -> Option<LogTime> {
    let served_until = rollout.served_until();
    // Nobody waits for the stop of a member that was drained ahead.
    let ahead = rollout.plan.steps.iter().filter(|s| s.stage == Step::AHEAD && served_until.is_some());
    let ahead = BTreeSet::from_iter(ahead.filter_map(about));
    let steps = rollout.plan.steps.iter().filter(|s| {
        s.phase == Phase::Outage
            && Some(s.id) > served_until
            && about(s).is_none_or(|member| !ahead.contains(member))
    });
    let began = |step: &Step| match rollout.phase(step.id)? {
        _ if step.action.kind() == ActionKind::MaintenanceOn => None,
        StepPhase::Done { began, ended, .. } => Some(LogTime(
            began.0.saturating_add(rollout.drain_figures(step.id).served_ms).min(began.0.max(ended.0)),
        )),
        StepPhase::Assigned { at, .. } => (step.action.kind() != ActionKind::Drain).then_some(*at),
        StepPhase::Pending | StepPhase::Failed { .. } | StepPhase::NotNeeded => None,
    };
    steps.filter_map(began).min()
}
