//! A database has a new primary. Each fact is compared with what that server has, and what it lacks no longer counts.

use super::{At, outcome, restore::begin_steps, upgrade_step};
use crate::{
    ids::{DatabaseName, StepId, Token},
    observe::{Fence, Replication},
    plan::{ActionKind, Direction, Step, StepValue, Target},
    rollout::{
        Course, EventKind, Rollout, StepPhase, Stop, Word,
        command::{HaltCause, Verdict},
        replication::{Fact, FactKind, History},
        state::{GrantState, RevertState},
        stored::v1::text,
    },
};

pub(super) fn primary_changed(
    rollout: &mut Rollout,
    at: &At<'_>,
    database: &DatabaseName,
    seen: &Replication,
) {
    let mut history = rollout.databases.remove(database).unwrap_or_default();
    history.failover = Some(Token { generation: rollout.generation, index: at.index });
    let lost: Vec<FactKind> = history
        .facts
        .iter()
        .filter(|(kind, fact)| !has(&seen.fence, **kind, fact))
        .map(|(kind, _)| *kind)
        .collect();
    rollout.note(at, None, announcement(database, seen, &history, &lost));

    let (plan, target) = (rollout.plan.clone(), Target::Database(database.clone()));
    let on_database = |step: &&Step| step.target == target && step.action.on_database().is_some();
    interrupt(rollout, &mut history, plan.every_step().filter(on_database));
    let data_lost = lost.contains(&FactKind::Migration) || lost.contains(&FactKind::Restore);
    let was_unlocked = data_lost && lost.contains(&FactKind::Unlock);
    if was_unlocked {
        take_unlock_back(rollout, &mut history);
    }
    match rollout.way() {
        Direction::Forward => {
            end_attempt(rollout, at, (database, &mut history), seen, data_lost);
            if upgrade_step(rollout, database).is_some_and(|step| !rollout.is_tried(step.id)) {
                let backs_up =
                    |step: &&Step| matches!(step.action.kind(), ActionKind::Backup | ActionKind::ProveBackup);
                repeat(rollout, plan.steps.iter().filter(on_database).filter(backs_up).map(|step| step.id));
                rollout.outputs.remove(&StepValue::HeldMark.of(database));
                history.facts.remove(&FactKind::Backup);
            }
        }
        // Members may run again by now, on a database that is not the restored one.
        Direction::Restore if lost.contains(&FactKind::Restore) && was_unlocked => {
            interrupt(rollout, &mut history, plan.restore.iter());
            let done: Vec<StepId> =
                plan.restore.iter().map(|step| step.id).filter(|id| rollout.is_done(*id)).collect();
            begin_steps(rollout, &done, true);
        }
        Direction::Restore if lost.contains(&FactKind::Restore) => {
            repeat(rollout, plan.set_back(database).map(|step| step.id));
        }
        Direction::Restore | Direction::Undo => {}
    }
    // Lockout and unlock stay, because agents put them back.
    history
        .facts
        .retain(|kind, _| !lost.contains(kind) || matches!(kind, FactKind::Lockout | FactKind::Unlock));
    if !seen.fence.locked && matches!(history.lost_access_change(), Some((FactKind::Lockout, _))) {
        history.exposed = true;
        // Who gave up everything since the upgrade's unlock has included these writes.
        if !was_unlocked || lost.contains(&FactKind::Restore) {
            withdraw_loss_acceptance(rollout);
        }
    }
    rollout.databases.insert(database.clone(), history);
}

fn withdraw_loss_acceptance(rollout: &mut Rollout) {
    if let Some(rollback) = &mut rollout.rollback {
        rollback.withdraw();
    }
    if let Course::Restore { decision, .. } = &mut rollout.course {
        decision.accept_loss = None;
    }
}

/// A backup leaves no row, so the migration attempt after it has to vouch for it.
fn has(fence: &Fence, kind: FactKind, fact: &Fact) -> bool {
    let witness = match kind {
        FactKind::Lockout | FactKind::Restore | FactKind::Unlock => fence.lockout,
        FactKind::Backup => fence.attempt,
        FactKind::Migration => fence.ended,
    };
    witness >= Some(fact.token)
}

fn announcement(
    database: &DatabaseName,
    seen: &Replication,
    history: &History,
    lost: &[FactKind],
) -> EventKind {
    EventKind::FailedOver {
        database: database.clone(),
        primary: seen.primary.clone(),
        timeline: seen.timeline,
        kept: history.facts.keys().filter(|kind| !lost.contains(kind)).copied().collect(),
        lost: lost.to_vec(),
    }
}

/// Agents give these steps up as if a person had cancelled them.
fn interrupt<'a>(rollout: &mut Rollout, history: &mut History, steps: impl Iterator<Item = &'a Step>) {
    for step in steps {
        let running =
            rollout.record(step.id).filter(|record| matches!(record.phase, StepPhase::Assigned { .. }));
        if let Some(attempt) = running.map(|record| record.attempt) {
            history.interrupted.insert(step.id, attempt);
            rollout.cancelled.insert(step.id, attempt);
        }
    }
}

fn repeat(rollout: &mut Rollout, steps: impl IntoIterator<Item = StepId>) {
    for id in steps {
        if rollout.is_done(id) {
            rollout.steps.entry(id).and_modify(|record| record.phase = StepPhase::Pending);
        }
    }
}

/// The database that was unlocked is not the one that the primary has.
fn take_unlock_back(rollout: &mut Rollout, history: &mut History) {
    let Some(unlock) = history.facts.remove(&FactKind::Unlock) else { return };
    let key = rollout.step(unlock.step).and_then(|step| step.settles.clone());
    if let Some(change) = key.and_then(|key| rollout.temporary_changes.get_mut(&key)) {
        change.state = RevertState::ToRevert;
    }
    repeat(rollout, [unlock.step]);
}

/// No migration attempt goes on under another primary. Its result stands only if that server has its end.
fn end_attempt(
    rollout: &mut Rollout,
    at: &At<'_>,
    (database, history): (&DatabaseName, &mut History),
    seen: &Replication,
    data_lost: bool,
) {
    let Some(id) = upgrade_step(rollout, database).map(|step| step.id) else { return };
    let (Some(grant), Some(record)) = (rollout.grants.get_mut(database), rollout.steps.get_mut(&id)) else {
        return;
    };
    let is_closed = grant.state == GrantState::Closed;
    if !is_closed {
        grant.state = GrantState::Closing;
    }
    let in_doubt = match record.phase {
        StepPhase::Pending | StepPhase::NotNeeded => false,
        StepPhase::Assigned { .. } => true,
        StepPhase::Done { .. } | StepPhase::Failed { .. } => {
            !is_closed && seen.fence.ended < Some(grant.token)
        }
    };
    if !in_doubt && !data_lost {
        return;
    }
    history.spanned = Some(grant.token);
    grant.verdict = is_closed.then_some(Verdict::Touched);
    grant.restore_first = false;
    let code = String::from(Word::DatabaseFailover);
    let earlier = match &record.phase {
        StepPhase::Failed { code: earlier, text, .. } if *earlier != code => {
            Some((earlier.as_str(), text.as_str()))
        }
        _ => None,
    };
    let text = text::failed_over(database, &seen.primary, earlier);
    if matches!(record.phase, StepPhase::Assigned { .. }) {
        rollout.cancelled.insert(id, record.attempt);
    }
    record.phase = StepPhase::Failed {
        member: grant.member.clone(),
        token: grant.token,
        at: at.time,
        code: code.clone(),
        text: outcome::clip(&text),
        verdict: grant.verdict,
    };
    rollout.outputs.remove(&StepValue::StayUnit.of(database));
    match &mut rollout.stop {
        Some(Stop::Halted { cause: HaltCause::StepFailed { step, code: shown }, .. }) if *step == id => {
            *shown = code
        }
        _ => outcome::halt(rollout, at, HaltCause::StepFailed { step: id, code }),
    }
}
