//! Going on without a member that cannot come back, and permitting that an unknown client's sessions are ended.
//!
//! Its own steps are not taken any more, and nothing lets it in. What keeps it out still happens, and its temporary
//! changes are accepted in the name of whoever left it out. That it runs nowhere is not believed: the check that
//! nobody writes looks for its sessions like for anybody's.

use super::{At, active, control::go_on_as_decided, grant::upgrade_step};
use crate::{
    cluster::ClientAddress,
    identity::Right,
    ids::{BalancerName, DatabaseName, MemberName, StepId},
    plan::{Action, ActionKind, ChangeKey, Direction, SharedTarget, Step, StepValue, Target},
    rollout::{
        Cause, EventKind,
        command::HaltCause,
        excluded::{Exclusion, about, is_spared},
        limits,
        rejection::Rejection,
        state::{Grant, GrantState, Rollout, State, StepPhase},
        stored::v1::text,
    },
    version::Version,
};

pub(super) fn exclude(
    state: &mut State,
    at: &At<'_>,
    member: &MemberName,
    reason: &str,
    powered_off: bool,
) -> Result<(), Rejection> {
    let mut exclusion = decision(at, reason)?;
    exclusion.off = powered_off.then(|| text::powered_off(&exclusion.by, reason));
    let alone = !at.actor(Right::Operate)?.role.may(Right::Administer);
    let spec = state.config.as_ref().map(|config| &config.spec);
    let spec = spec
        .filter(|s| s.members.contains_key(member))
        .ok_or_else(|| Rejection::UnknownMember(member.clone()))?;
    if let Some(before) = state.excluded.get_mut(member) {
        if let Some(off) = exclusion.off {
            before.off = Some(off.clone());
            out_of_the_way(state, at, member, &off);
            return Ok(());
        }
        return Err(no(
            member,
            Cause::AlreadyExcluded { by: before.by.clone(), reason: before.reason.clone() },
        ));
    }
    match &mut state.rollout {
        Some(rollout) => {
            may_exclude(rollout, member, alone)?;
            exclusion.version = version_of(rollout, member).cloned();
            exclusion.off = exclusion.off.or_else(|| stopped_before(rollout, member, true));
            leave_out(rollout, at, member, &exclusion);
        }
        None => {
            let left =
                spec.members.keys().filter(|m| *m != member && !state.excluded.contains_key(*m)).count();
            check_left(member, left, alone.then_some(spec.policy.capacity_floor))?;
        }
    }
    state.excluded.insert(member.clone(), exclusion);
    Ok(())
}

pub(super) fn include(
    state: &mut State,
    at: &At<'_>,
    member: &MemberName,
    reason: &str,
) -> Result<(), Rejection> {
    decision(at, reason)?;
    state.excluded.remove(member).map(drop).ok_or_else(|| Rejection::NotExcluded(member.clone()))
}

/// Its agent has heard of the exclusion, and its application does not run any more.
pub(super) fn stopped(state: &mut State, at: &At<'_>, member: &MemberName) -> Result<(), Rejection> {
    let exclusion = state.excluded.get_mut(member).ok_or_else(|| Rejection::NotExcluded(member.clone()))?;
    if exclusion.stopped.is_none() {
        exclusion.stopped = Some(at.time);
        out_of_the_way(state, at, member, text::STOPPED_BY_AGENT);
    }
    Ok(())
}

/// Nothing runs there any more, as far as anybody knows: no database waits for that.
fn out_of_the_way(state: &mut State, at: &At<'_>, member: &MemberName, why: &str) {
    if let Some(rollout) = &mut state.rollout {
        rollout.excluded.may_run.remove(member);
        let (member, evidence) = (member.clone(), why.to_owned());
        rollout.note(at, None, EventKind::ExcludedMemberStopped { member, evidence });
    }
}

pub(super) fn permit(
    state: &mut State,
    at: &At<'_>,
    address: &ClientAddress,
    reason: &str,
) -> Result<(), Rejection> {
    let permission = decision(at, reason)?;
    let rollout = active(state)?;
    if rollout.plan.targets.databases.values().all(|spec| !spec.engine.has_server()) {
        return Err(Rejection::NoAddresses);
    }
    let permitted = &mut rollout.excluded.addresses;
    if !permitted.contains_key(address) && permitted.len() >= limits::ADDRESSES_MAX {
        return Err(Rejection::Limit(Cause::Addresses { max: limits::ADDRESSES_MAX }));
    }
    let (by, reason) = (permission.by.clone(), reason.to_owned());
    permitted.insert(address.clone(), permission);
    rollout.note(at, None, EventKind::AddressPermitted { address: address.clone(), by, reason });
    Ok(())
}

pub(super) fn decision(at: &At<'_>, reason: &str) -> Result<Exclusion, Rejection> {
    let by = at.decider(Right::Operate, reason)?;
    Ok(Exclusion { by, reason: reason.to_owned(), at: at.time, version: None, stopped: None, off: None })
}

fn no(member: &MemberName, reason: Cause) -> Rejection {
    Rejection::CannotExclude { member: member.clone(), reason }
}

/// Somebody must be left, and an operator alone goes no further than the floor.
fn check_left(member: &MemberName, left: usize, floor: Option<u32>) -> Result<(), Rejection> {
    if left == 0 {
        return Err(no(member, Cause::LastMember));
    }
    match floor {
        Some(floor) if left < usize::try_from(floor).unwrap_or(usize::MAX) => {
            Err(no(member, Cause::BelowFloor { left, floor }))
        }
        Some(_) | None => Ok(()),
    }
}

/// Whether the rollout can go on without a member. `alone`: an operator says so, not an admin.
pub(in crate::rollout) fn may_exclude(
    rollout: &Rollout,
    member: &MemberName,
    alone: bool,
) -> Result<(), Rejection> {
    check(rollout, member, alone, is_lost(rollout, member))
}

/// The same for a member whose agent the leader misses.
pub(in crate::rollout) fn may_exclude_lost(rollout: &Rollout, member: &MemberName) -> Result<(), Rejection> {
    check(rollout, member, false, true)
}

fn check(rollout: &Rollout, member: &MemberName, alone: bool, is_lost: bool) -> Result<(), Rejection> {
    let plan = &rollout.plan;
    let stays = |m: &&MemberName| *m != member && !rollout.excluded.has(m);
    if !plan.bound.members.contains_key(member) || rollout.excluded.has(member) {
        return Err(no(member, Cause::NotInRollout));
    }
    let floor = plan.policy.exclude_floor.unwrap_or(1);
    check_left(member, plan.bound.members.keys().filter(stays).count(), alone.then_some(floor))?;
    let holds = rollout.grants.iter().find(|(_, g)| g.member == *member && g.state != GrantState::Closed);
    if let Some((database, _)) = holds {
        return Err(no(member, Cause::MustBeLockedOut { database: database.clone() }));
    }
    for step in plan.every_step() {
        let Some(StepPhase::Assigned { member: who, .. }) = rollout.phase(step.id) else {
            continue;
        };
        let spared = is_spared(step) && about(step) == Some(member);
        if (who == member && !is_lost) || (who != member && spared) {
            let (kind, target) = (step.action.kind(), step.target.clone());
            return Err(no(member, Cause::MemberStepRunning { step: step.id, kind, target }));
        }
    }
    for (target, candidates) in &plan.policy.executors {
        let mut others = candidates.iter().filter(stays);
        let possible = match target {
            SharedTarget::Database(database)
                if is_to_be_upgraded(rollout, database) && plan.policy.sole_agent(database).is_none() =>
            {
                // Whoever upgrades it cannot manage its lockout.
                let may = plan.policy.upgraders.get(database).map(Vec::as_slice).unwrap_or_default();
                others.any(|executor| may.iter().filter(stays).any(|upgrader| upgrader != executor))
            }
            SharedTarget::Database(_) | SharedTarget::Balancer(_) => others.next().is_some(),
        };
        if !possible {
            return Err(no(member, Cause::NoOtherExecutor { target: target.clone() }));
        }
    }
    if let Some(database) = sets_of(rollout, member).into_iter().next().cloned() {
        match rollout.way() {
            Direction::Restore => return Err(no(member, Cause::StoresNeededBackup { database })),
            // Before the point of no return another backup is taken, and an abort needs none.
            Direction::Forward if rollout.no_return().is_some() && alone => {
                return Err(no(member, Cause::StoresOnlyBackup { database }));
            }
            Direction::Forward | Direction::Undo => {}
        }
    }
    match serves(rollout, member).into_iter().find(|(_, drain)| drain.is_none()) {
        Some((balancer, _)) => Err(no(member, Cause::StillServes { balancer: balancer.clone() })),
        None => Ok(()),
    }
}

fn is_to_be_upgraded(rollout: &Rollout, database: &DatabaseName) -> bool {
    rollout.way() == Direction::Forward
        && upgrade_step(rollout, database).is_some_and(|step| !rollout.is_settled(step.id))
}

/// Whether the leader halted because it does not hear of a member, or has missed it since: then what the member had is taken from
/// it.
pub(super) fn is_lost(rollout: &Rollout, member: &MemberName) -> bool {
    let is_missed = |phase: &StepPhase| match phase {
        StepPhase::Assigned { member: had, blocked: Some(report), .. } => had == member && report.is_missed(),
        _ => false,
    };
    if rollout.steps.values().any(|record| is_missed(&record.phase)) {
        return true;
    }
    match rollout.halted() {
        Some(
            HaltCause::MemberLost { member: lost, .. }
            | HaltCause::NoAnswer { member: lost, .. }
            | HaltCause::UpgraderLost { member: lost, .. },
        ) => lost == member,
        Some(
            HaltCause::StepFailed { .. }
            | HaltCause::RevertDiffers { .. }
            | HaltCause::Recovered { .. }
            | HaltCause::OutageTooLong { .. }
            | HaltCause::ErrorsRose { .. }
            | HaltCause::BackInService { .. }
            | HaltCause::ReopenedByHand { .. }
            | HaltCause::MemberFailed { .. }
            | HaltCause::TwinGroup { .. },
        )
        | None => false,
    }
}

/// Databases whose backup set was taken by this member, and so lies on its host.
fn sets_of<'a>(rollout: &'a Rollout, member: &MemberName) -> Vec<&'a DatabaseName> {
    let databases = rollout.plan.targets.databases.keys();
    databases.filter(|database| rollout.keeper(database) == Some(member)).collect()
}

/// Balancers that send users to a member, or may do so, each with the step of the present way that takes it out.
fn serves<'a>(rollout: &'a Rollout, member: &MemberName) -> Vec<(&'a BalancerName, Option<&'a Step>)> {
    let plan = &rollout.plan;
    let mut all = Vec::new();
    for balancer in
        plan.targets.balancers.iter().filter(|(_, b)| b.servers.contains_key(member)).map(|(name, _)| name)
    {
        let target = Target::Balancer(balancer.clone(), member.clone());
        let step = |kind| rollout.way_steps().iter().find(|s| s.action.kind() == kind && s.target == target);
        let let_in = step(ActionKind::Admit).is_some_and(|s| rollout.is_tried(s.id));
        let taken =
            rollout.temporary_changes.get(&ChangeKey(target.to_string())).is_some_and(|o| o.state.is_open());
        let found = plan.bound.out.get(balancer).is_some_and(|out| out.contains_key(member));
        if let_in || !(taken || found) {
            all.push((balancer, step(ActionKind::Drain)));
        }
    }
    all
}

/// The release a member was left with.
fn version_of<'a>(rollout: &'a Rollout, member: &MemberName) -> Option<&'a Version> {
    let switched = |step: &&Step| {
        matches!(&step.action, Action::SwitchRelease(_))
            && about(step) == Some(member)
            && rollout.is_done(step.id)
    };
    // The last switch counts: in a rollback there is another one.
    match rollout.plan.every_step().filter(switched).last().map(|step| &step.action) {
        Some(Action::SwitchRelease(switch)) => Some(&switch.version),
        Some(_) | None => rollout.plan.bound.members.get(member).map(|bound| &bound.version),
    }
}

/// The rollout's own stop of a member's application, if nothing of the rollout started it since.
fn stopped_before(rollout: &Rollout, member: &MemberName, counts_first_start: bool) -> Option<String> {
    let mut stop = None;
    // The stop of a member that is set aside is the last thing that it has done.
    let is_aside = rollout.set_aside_at(member).is_some();
    for step in rollout.plan.every_step() {
        let Some(record) = rollout.record(step.id) else { continue };
        match &step.action {
            Action::StopService(_) if about(step) == Some(member) && record.attempt.0 > 0 => {
                stop = matches!(record.phase, StepPhase::Done { .. }).then_some(step.id);
                if is_aside {
                    break;
                }
            }
            Action::StartService(_) if about(step) == Some(member) && record.attempt.0 > 0 => stop = None,
            // The upgrade of some products is their first start.
            Action::UpgradeDatabase(upgrade) if upgrade.until.is_some() && counts_first_start => {
                // Who made an earlier migration attempt is not known any more.
                let held = rollout.grants.get(&upgrade.database).is_some_and(|grant| grant.member == *member);
                if held || record.attempt.0 > 1 {
                    stop = None;
                }
            }
            _ => {}
        }
    }
    stop.map(text::stopped_by_step)
}

/// The same, where a first start counts only if it has kept its login. Without one it cannot reach the database.
pub(in crate::rollout) fn stopped_by_rollout(rollout: &Rollout, member: &MemberName) -> Option<String> {
    let has_login = |(database, grant): (&DatabaseName, &Grant)| {
        grant.member == *member && rollout.outputs.contains_key(&StepValue::StayLogin.of(database))
    };
    stopped_before(rollout, member, rollout.grants.iter().any(has_login))
}

/// Excludes a member in the name of the policy.
pub(super) fn unasked(rollout: &mut Rollout, at: &At<'_>, member: &MemberName) -> Exclusion {
    let exclusion = Exclusion {
        by: text::BY_POLICY.to_owned(),
        reason: text::AGENT_SILENT.to_owned(),
        at: at.time,
        version: version_of(rollout, member).cloned(),
        stopped: None,
        off: stopped_by_rollout(rollout, member),
    };
    leave_out(rollout, at, member, &exclusion);
    exclusion
}

fn leave_out(rollout: &mut Rollout, at: &At<'_>, member: &MemberName, exclusion: &Exclusion) {
    let plan = rollout.plan.clone();
    let drains: Vec<StepId> =
        serves(rollout, member).iter().filter_map(|(_, drain)| Some((*drain)?.id)).collect();
    let changes: Vec<ChangeKey> = rollout
        .changes_to_revert()
        .filter(|(_, change)| rollout.step(change.step).and_then(about) == Some(member))
        .map(|(key, _)| key.clone())
        .collect();
    let sets: Vec<_> = match (rollout.way(), rollout.no_return()) {
        (Direction::Forward, None) => sets_of(rollout, member).into_iter().cloned().collect(),
        (Direction::Forward | Direction::Undo | Direction::Restore, _) => Vec::new(),
    };
    rollout.executors.retain(|_, who| who != member);
    rollout.successors.retain(|_, who| who != member);
    for step in plan.every_step() {
        let Some(record) = rollout.steps.get_mut(&step.id) else { continue };
        let lost_set = match &step.action {
            Action::Backup(act) | Action::ProveBackup(act) => sets.contains(&act.database),
            _ => false,
        };
        let settled = record.phase.is_settled();
        if !settled && about(step) == Some(member) && is_spared(step) {
            record.phase = StepPhase::NotNeeded;
        } else if matches!(&record.phase, StepPhase::Assigned { member: had, .. } if had == member)
            || (settled && drains.contains(&step.id))
            || lost_set
        {
            record.phase = StepPhase::Pending;
        }
    }
    // The next set is taken before anybody is let in.
    for (database, grant) in &mut rollout.grants {
        if sets.contains(database) && grant.state == GrantState::Open {
            grant.state = GrantState::Closing;
        }
    }
    for key in &changes {
        if let Some(change) = rollout.temporary_changes.get_mut(key) {
            change.state = exclusion.accepts();
        }
    }
    let (by, reason) = (exclusion.by.clone(), exclusion.reason.clone());
    rollout.note(at, None, EventKind::MemberExcluded { member: member.clone(), by, reason, changes });
    rollout.excluded.members.insert(member.clone(), exclusion.clone());
    if exclusion.may_run() {
        rollout.excluded.may_run.insert(member.clone());
    }
    // It has no step any more, so only a halt for its own sake ends with it.
    let failed =
        matches!(rollout.halted(), Some(HaltCause::StepFailed { .. } | HaltCause::MemberFailed { .. }));
    let lost_upgrader = matches!(rollout.halted(), Some(HaltCause::UpgraderLost { .. }));
    if failed || (is_lost(rollout, member) && !lost_upgrader) {
        go_on_as_decided(rollout);
    }
}
