//! What follows a migration that failed or whose node was lost: another attempt, a recorded success, or a restore
//! first.
//!
//! Nothing here happens before the migrating node is verified to be locked out. A person decides, or the plan that
//! people approved.

use super::{
    At, active, active_is,
    control::{go_on_as_decided, go_on_if_mended},
    grant::{begin_anew, upgrade_step},
    restore::begin_steps,
};
use crate::{
    cluster::OnUpgraderLoss,
    identity::Right,
    ids::{DatabaseName, MemberName, RolloutId},
    plan::{Action, Direction, SharedTarget, Step},
    rollout::{
        Cause, EventKind,
        command::{HaltCause, Verdict},
        limits,
        rejection::Rejection,
        state::{Grant, GrantState, Rollout, State, StepPhase},
        stored::v1::text,
    },
};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::rollout) enum Takeover {
    /// Another migration attempt, with a higher token.
    Further,
    /// The verified backup is restored, then another migration attempt.
    Restored,
    /// The upgrade is recorded as done.
    Record,
}

pub(super) fn takeover(
    state: &mut State,
    at: &At<'_>,
    database: &DatabaseName,
    to: Option<&MemberName>,
    restore_first: bool,
    reason: &str,
) -> Result<(), Rejection> {
    let by = at.decider(Right::Operate, reason)?;
    if let Some(unknown) = to.filter(|member| !state.nodes.contains_key(*member)) {
        return Err(Rejection::UnknownMember(unknown.clone()));
    }
    let rollout = active(state)?;
    let way = if restore_first {
        may_restore_first(rollout, database).map(|()| Takeover::Restored)?
    } else {
        may_take_over(rollout, database)?
    };
    match way {
        Takeover::Further | Takeover::Restored => {
            check_successor(rollout, database, to)?;
            further(rollout, at, database, way);
            match to {
                Some(member) => drop(rollout.successors.insert(database.clone(), member.clone())),
                None => drop(rollout.successors.remove(database)),
            }
            let (database, to, reason) = (database.clone(), to.cloned(), reason.to_owned());
            rollout.note(at, None, EventKind::TakenOver { database, by, to, restore_first, reason });
        }
        Takeover::Record => {
            record_done(rollout, at, database, &by);
            let (database, reason) = (database.clone(), reason.to_owned());
            rollout.note(at, None, EventKind::ConfirmedComplete { database, by, reason });
        }
    }
    go_on_as_decided(rollout);
    Ok(())
}

pub(super) fn regrant(
    state: &mut State,
    at: &At<'_>,
    rollout: RolloutId,
    database: &DatabaseName,
) -> Result<(), Rejection> {
    let rollout = active_is(state, rollout)?;
    let way = may_regrant(rollout, database)?;
    further(rollout, at, database, way);
    if let Some(grant) = rollout.grants.get_mut(database) {
        grant.regrants = grant.regrants.saturating_add(1);
    }
    let database = database.clone();
    let event = match way {
        Takeover::Restored => EventKind::RestoringToMigrateAgain { database },
        Takeover::Further | Takeover::Record => EventKind::MigratingAgain { database },
    };
    rollout.note(at, None, event);
    go_on_if_mended(rollout);
    Ok(())
}

/// Whether a person may let somebody else upgrade the database, and what that would mean.
pub(in crate::rollout) fn may_take_over(
    rollout: &Rollout,
    database: &DatabaseName,
) -> Result<Takeover, Rejection> {
    let (grant, upgrade, left) = not_done(rollout, database)?;
    if grant.restore_first {
        // Its set is being put back; only who follows can still be changed.
        return Ok(Takeover::Further);
    }
    let (verdict, failed) = match left {
        Some(verdict) => (verdict.or(grant.verdict).unwrap_or(Verdict::Touched), true),
        None => (grant.verdict.unwrap_or(Verdict::Touched), false),
    };
    let resumes = matches!(&upgrade.action, Action::UpgradeDatabase(action) if action.resumes);
    match verdict {
        Verdict::Finished if failed => Ok(Takeover::Record),
        Verdict::Untouched | Verdict::Finished => Ok(Takeover::Further),
        Verdict::Touched if resumes && !rollout.spans_failover(database) => Ok(Takeover::Further),
        Verdict::Touched => Err(Rejection::RestoreNeeded),
    }
}

/// A migration that is not done and whose node is locked out: its attempt, its step, and what its failure said, if it failed.
fn not_done<'a>(
    rollout: &'a Rollout,
    database: &DatabaseName,
) -> Result<(&'a Grant, &'a Step, Option<Option<Verdict>>), Rejection> {
    if rollout.way() != Direction::Forward {
        return Err(no(database, Cause::RollingBack));
    }
    let grant = is_out(rollout, database)?;
    let upgrade = upgrade_step(rollout, database).ok_or_else(|| no(database, Cause::NotMigratedByPlan))?;
    match rollout.phase(upgrade.id) {
        Some(StepPhase::Failed { verdict, .. }) => Ok((grant, upgrade, Some(*verdict))),
        Some(StepPhase::Pending) => Ok((grant, upgrade, None)),
        Some(StepPhase::Done { .. } | StepPhase::NotNeeded) => Err(no(database, Cause::MigrationDone)),
        Some(StepPhase::Assigned { .. }) | None => Err(no(database, Cause::MigrationRunning)),
    }
}

/// Whether the verified backup may take the database's place before another migration attempt. Nothing may be lost by it,
/// and what is read afterwards must be able to say that the database is unmodified.
pub(in crate::rollout) fn may_restore_first(
    rollout: &Rollout,
    database: &DatabaseName,
) -> Result<(), Rejection> {
    let (_, upgrade, _) = not_done(rollout, database)?;
    if rollout.plan.set_back(database).next().is_none() {
        return Err(no(database, Cause::NoRestoreStep));
    }
    if let Some(other) = rollout.plan.targets.migrated_with(database).next() {
        return Err(no(database, Cause::RestoredTogether { other: other.clone() }));
    }
    if !matches!(&upgrade.action, Action::UpgradeDatabase(action) if !action.schema.before.is_empty()) {
        return Err(no(database, Cause::NoSchemaVersion));
    }
    if rollout.is_exposed(database) {
        return Err(no(database, Cause::LockoutLifted));
    }
    if rollout.has_other_writes(database) {
        return Err(no(database, Cause::OtherWrites));
    }
    if rollout.may_have_written() {
        return Err(no(database, Cause::StartedSinceBackup));
    }
    Ok(())
}

/// Whether the plan lets another migration attempt follow the lost one without a person, and what
/// goes before it.
pub(in crate::rollout) fn may_regrant(
    rollout: &Rollout,
    database: &DatabaseName,
) -> Result<Takeover, Rejection> {
    let policy = rollout.plan.policy.on_upgrader_loss;
    if policy == OnUpgraderLoss::Halt || rollout.is_reopened_by_hand() {
        return Err(no(database, Cause::OperatorDecides));
    }
    let lost = matches!(
        rollout.halted(), Some(HaltCause::UpgraderLost { database: of, .. }) if of == database
    );
    if !lost {
        return Err(no(database, Cause::OtherHalt));
    }
    let grant = is_out(rollout, database)?;
    if !grant.lost {
        return Err(no(database, Cause::MigratorNotLost));
    }
    if grant.restore_first {
        return Err(no(database, Cause::Restoring));
    }
    if grant.regrants >= limits::REGRANTS_MAX {
        return Err(no(database, Cause::MigratorsLost { count: grant.regrants.saturating_add(1) }));
    }
    let restores = policy == OnUpgraderLoss::RestoreAndRegrant;
    let untouched = grant.verdict == Some(Verdict::Untouched);
    match may_take_over(rollout, database) {
        Ok(Takeover::Further) if untouched || restores => Ok(Takeover::Further),

        Ok(Takeover::Record) | Err(Rejection::RestoreNeeded) if restores => {
            may_restore_first(rollout, database).map(|()| Takeover::Restored)
        }
        Ok(_) => Err(no(database, Cause::MayBeModified)),
        Err(other) => Err(other),
    }
}

/// The latest migration attempt, if its node is verified to be locked out.
pub(super) fn is_out<'a>(rollout: &'a Rollout, database: &DatabaseName) -> Result<&'a Grant, Rejection> {
    let grant = rollout.grants.get(database).ok_or_else(|| no(database, Cause::MigrationNotStarted))?;
    match grant.state {
        GrantState::Closed => Ok(grant),
        GrantState::Open => Err(no(database, Cause::StillMigrating { member: grant.member.clone() })),
        GrantState::Closing => Err(no(database, Cause::NotLockedOut { member: grant.member.clone() })),
    }
}

/// A name that the election could never agree with is refused at once. That the member is alive and does not manage
/// the lockout is seen when it is elected: until then the rollout waits and says so.
fn check_successor(
    rollout: &Rollout,
    database: &DatabaseName,
    to: Option<&MemberName>,
) -> Result<(), Rejection> {
    let Some(member) = to else { return Ok(()) };
    let wrong = |cause| Err(no(database, cause));
    if !rollout.plan.policy.upgraders.get(database).is_some_and(|who| who.contains(member)) {
        return wrong(Cause::SuccessorNotNamed { member: member.clone() });
    }
    if rollout.excluded.has(member) {
        return wrong(Cause::SuccessorExcluded { member: member.clone() });
    }
    let target = SharedTarget::Database(database.clone());
    let others = |(of, who): &(SharedTarget, Vec<MemberName>)| {
        *of == target && who.iter().any(|m| m != member && !rollout.excluded.has(m))
    };
    if !rollout.plan.policy.executors.iter().any(others)
        && !rollout.plan.policy.is_sole_agent(&target, member)
    {
        return wrong(Cause::SuccessorManagesLockout { member: member.clone() });
    }
    Ok(())
}

/// Every step of the migration attempt is made ready for the next one, and those that restore the
/// backup before it.
fn further(rollout: &mut Rollout, at: &At<'_>, database: &DatabaseName, way: Takeover) {
    let ids: Vec<_> = rollout.plan.set_back(database).map(|step| step.id).collect();
    if let Some(grant) = rollout.grants.get_mut(database) {
        let begins = way == Takeover::Restored && !grant.restore_first;
        grant.restore_first |= begins;
        if grant.restore_first {
            begin_steps(rollout, &ids, begins);
        }
    }
    if way == Takeover::Restored {
        // An abort would unlock the database as it is, and that is being replaced.
        rollout.pass_no_return(at, None);
    }
    let ids: Vec<_> =
        rollout.plan.steps.iter().filter(|s| s.grant.as_ref() == Some(database)).map(|s| s.id).collect();
    for id in ids {
        if let Some(record) = rollout.steps.get_mut(&id)
            && matches!(record.phase, StepPhase::Failed { .. })
        {
            record.phase = StepPhase::Pending;
        }
    }
    begin_anew(rollout, database);
}

/// The tool's run did not report success, but the schema is what it shall be.
fn record_done(rollout: &mut Rollout, at: &At<'_>, database: &DatabaseName, by: &str) {
    let Some(upgrade) = upgrade_step(rollout, database).map(|step| step.id) else { return };
    if let Some(record) = rollout.steps.get_mut(&upgrade)
        && let StepPhase::Failed { member, token, at: failed, code, .. } = record.phase.clone()
    {
        let evidence = text::accepted_as_complete(at.typed, &member, &code, by);
        record.phase =
            StepPhase::Done { member, token, began: failed, ended: at.time, evidence, action_ms: None };
    }
}

fn no(database: &DatabaseName, reason: Cause) -> Rejection {
    Rejection::NotTakenOver { database: database.clone(), reason }
}
