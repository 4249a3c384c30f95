//! Going on or back without a member whose agent is silent, where that member can do no harm when it returns.
//!
//! It is harmless if it has the release that fits the database in the end. It is also harmless if the rollout has stopped it and
//! a boot would not start it unguarded. As with any exclusion, its agent stops the application when it returns.

use super::{
    Command, Facts,
    apply::{may_exclude_lost, stopped_by_rollout},
    automatic::{self, PolicyStage, Recourse},
    command::{CommandKind, HaltCause},
    excluded::about,
    outlook::{Outlook, outlook},
    rollback::Method,
    state::{Rollout, StepPhase, StepRecord},
    word::Word,
};
use crate::{
    ids::MemberName,
    plan::{ActionKind, Direction, Step, Who},
    spec::OnFailure,
    time::LogTime,
};

/// The output of a stop whose host would start the application at boot without asking the boot guard.
pub fn unguarded_key(member: &MemberName) -> String {
    format!("unguarded.{member}")
}

impl Rollout {
    /// The members that the rollout has excluded by itself.
    pub fn excluded_unasked(&self) -> impl Iterator<Item = &MemberName> {
        self.excluded
            .members
            .iter()
            .filter(|(_, exclusion)| exclusion.by == crate::rollout::stored::v1::text::BY_POLICY)
            .map(|(member, _)| member)
    }

    /// The way that a rollback would take now.
    fn rollback_direction(&self) -> Direction {
        if self.rollback_method() == Method::Restore { Direction::Restore } else { Direction::Undo }
    }
}

/// Whether the members that were excluded unasked stay harmless if the rollout ends this way.
pub(super) fn allow(rollout: &Rollout, way: Direction) -> bool {
    rollout.excluded_unasked().all(|member| is_harmless(rollout, member, way))
}

fn is_harmless(rollout: &Rollout, member: &MemberName, way: Direction) -> bool {
    let own = |way, kind| {
        let is_own = move |step: &&Step| step.action.kind() == kind && about(step) == Some(member);
        rollout.plan.way(way).iter().filter(is_own)
    };
    let has_switched = own(way, ActionKind::SwitchRelease).any(|step| rollout.is_done(step.id));
    let mut switches = own(Direction::Forward, ActionKind::SwitchRelease).peekable();
    let never_switched = switches.peek().is_some()
        && !switches.any(|step| rollout.is_tried(step.id))
        && !may_have_installed(rollout, member);
    let fits = has_switched || (way == Direction::Restore && never_switched);
    let is_stopped = if rollout.excluded.has(member) {
        !rollout.excluded.may_run.contains(member)
    } else {
        stopped_by_rollout(rollout, member).is_some()
    };
    let mut unlocks = rollout.plan.way(way).iter().filter(|step| step.action.kind() == ActionKind::Unlock);
    match way {
        // The schema stays, and no release is switched before the migration.
        Direction::Undo => true,
        _ if is_stopped => fits || !rollout.outputs.contains_key(&unguarded_key(member)),
        // No database is unlocked while an excluded member may run.
        Direction::Forward | Direction::Restore => fits && unlocks.all(|step| rollout.is_done(step.id)),
    }
}

/// Whether the member has had a migration that switches its release first.
fn may_have_installed(rollout: &Rollout, member: &MemberName) -> bool {
    let installs = |step: &Step| step.installs_release() && rollout.is_tried(step.id);
    let holds = |step: &Step| {
        step.grant
            .as_ref()
            .and_then(|database| rollout.grants.get(database))
            .is_some_and(|grant| grant.member == *member)
    };
    let has_failed = |step: &Step| {
        rollout
            .incidents
            .failed_attempts
            .iter()
            .any(|failed| failed.step == step.id && failed.member == *member)
    };
    let was_lost =
        rollout.incidents.halts.iter().any(
            |halt| matches!(&halt.cause, HaltCause::UpgraderLost { member: lost, .. } if lost == member),
        );
    rollout.plan.steps.iter().any(|step| installs(step) && (was_lost || holds(step) || has_failed(step)))
}

/// An operator who takes over from a lost migrating node has asked for the upgrade to end without it.
fn was_taken_over(rollout: &Rollout, member: &MemberName) -> bool {
    rollout.incidents.halts.iter().any(|halt| {
        matches!(&halt.cause, HaltCause::UpgraderLost { member: lost, .. } if lost == member)
            && halt.end.as_ref().is_some_and(|end| end.command == CommandKind::Takeover)
    })
}

/// What the step of an agent that is only frozen would do, if it took effect after the rollout has gone on.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Late {
    /// It concerns its own host, changes nothing, or is refused by the database.
    Harmless,
    /// It could replace the backup that another agent has taken meanwhile.
    SpoilsBackup,
    /// Nothing fences it.
    Harms,
}

fn late(rollout: &Rollout, member: &MemberName) -> Late {
    use ActionKind::{
        AdmitMigration, Backup, CheckSchema, CloseGrant, CopyFiles, CreateLogin, LockOut, Prove, ProveBackup,
        ProveNoWriters, Unlock, UpgradeDatabase,
    };
    let has = |step: &&Step| matches!(rollout.phase(step.id), Some(StepPhase::Assigned { member: had, .. }) if had == member);
    let effect = |step: &Step| match step.action.kind() {
        _ if step.target.shared().is_none() => Late::Harmless,
        ProveNoWriters | Prove | CheckSchema | CreateLogin => Late::Harmless,
        LockOut | AdmitMigration | UpgradeDatabase | CloseGrant | Unlock => Late::Harmless,
        Backup | ProveBackup | CopyFiles if rollout.no_return().is_none() => Late::SpoilsBackup,
        _ => Late::Harms,
    };
    rollout.plan.every_step().filter(has).map(effect).max().unwrap_or(Late::Harmless)
}

/// An outcome in the log is a sign of life too. After a restart it may come before any other.
fn is_silent(rollout: &Rollout, facts: &Facts, member: &MemberName) -> bool {
    let is_recent =
        |at: &LogTime| facts.wall.is_some_and(|now| now.0.abs_diff(at.0) < rollout.plan.policy.lost_after.0);
    let has_reported = |record: &StepRecord| matches!(&record.phase, StepPhase::Done { member: by, ended, .. } if by == member && is_recent(ended));
    !facts.is_alive(member, rollout) && !rollout.steps.values().any(has_reported)
}

/// The way in which the rollout would end without a member, if there is a safe one.
pub(super) fn course(rollout: &Rollout, member: &MemberName) -> Option<Direction> {
    let is_policy = rollout.plan.policy.on_failure == OnFailure::Rollback;
    let late = late(rollout, member);
    // Until then all members serve, and can wait for the agent.
    let has_begun = |step: &Step| super::aside::takes_out(step) && rollout.is_tried(step.id);
    let may = rollout.automatic.recovers
        && rollout.plan.strategy.stops_all_members()
        && (is_policy || was_taken_over(rollout, member))
        && rollout
            .halted()
            .map_or(rollout.goes_on(), |cause| automatic::left_to_operators(rollout, cause).is_ok())
        && rollout.plan.steps.iter().any(has_begun)
        && late != Late::Harms
        && may_exclude_lost(rollout, member).is_ok();
    if !may {
        return None;
    }
    let way = rollout.way();
    let continues = match rollout.halted() {
        None => true,
        Some(cause) if way != Direction::Forward => automatic::may_continue(rollout, cause),
        Some(HaltCause::MemberLost { member: lost, .. }) => {
            lost == member && !rollout.is_stopped_by_failure()
        }
        Some(_) => false,
    };
    if continues
        && (late == Late::Harmless || way != Direction::Forward)
        && is_harmless(rollout, member, way)
        && allow(rollout, way)
    {
        return Some(way);
    }
    let back = rollout.rollback_direction();
    let has_backup =
        || rollout.plan.targets.databases.keys().any(|name| rollout.keeper(name) == Some(member));
    let turns = match automatic::stage(rollout) {
        Some(stage) => matches!(stage, PolicyStage::Turn | PolicyStage::EndMigration),
        None => {
            is_policy
                && !rollout.has_sound_member()
                && !matches!(automatic::going_back(rollout), PolicyStage::Declined(_))
        }
    };
    (way == Direction::Forward
        && turns
        && is_harmless(rollout, member, back)
        && !(back == Direction::Restore && has_backup()))
    .then_some(back)
}

/// What the leader proposes about silent agents. A rollout that goes on waits until it needs one of them.
pub(super) fn next(rollout: &Rollout, facts: &Facts) -> Option<Command> {
    let members = rollout.plan.bound.members.keys().filter(|member| is_silent(rollout, facts, member));
    let mut silent = members.filter_map(|member| Some((member, course(rollout, member)?)));
    let exclude = |member: &MemberName| Command::AutoContinue {
        rollout: rollout.id,
        recourse: Recourse::Exclude(member.clone()),
    };
    if rollout.halted().is_some() {
        return silent.next().map(|(member, _)| exclude(member));
    }
    silent.find_map(|(member, way)| {
        let step = needed_for(rollout, facts, member)?.id;
        Some(if way == rollout.way() {
            exclude(member)
        } else {
            Command::Halt {
                rollout: rollout.id,
                cause: HaltCause::MemberLost { member: member.clone(), step },
            }
        })
    })
}

/// The step that is due and waits only for this member.
fn needed_for<'a>(rollout: &'a Rollout, facts: &Facts, member: &MemberName) -> Option<&'a Step> {
    let waits = |(step, outlook): &(&Step, Outlook)| {
        matches!(&step.who, Who::Member(own) if own == member)
            && matches!(outlook, Outlook::Waits(wait) if wait.code == Word::MemberAway.as_str())
    };
    outlook(rollout, facts).into_iter().find(waits).map(|(step, _)| step)
}
