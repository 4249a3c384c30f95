//! Electing the upgrader, and what the end of a migration attempt means.

use super::{At, active_is};
use crate::{
    ids::{DatabaseName, MemberName, RolloutId, Token},
    plan::{
        Action, ActionKind, SharedTarget, Step, StepValue,
        action::{DatabaseAction, SchemaProbe, UpgradeDatabase},
    },
    rollout::{
        Cause, EventKind,
        command::Verdict,
        rejection::Rejection,
        rules::Survey,
        state::{Grant, GrantState, Rollout, State, StepPhase},
        stored::v1::text,
        word::Word,
    },
};
use std::collections::BTreeMap;

pub(super) fn elect(
    state: &mut State,
    at: &At<'_>,
    rollout: RolloutId,
    database: &DatabaseName,
    member: &MemberName,
) -> Result<(), Rejection> {
    if !state.nodes.contains_key(member) {
        return Err(Rejection::UnknownMember(member.clone()));
    }
    let rollout = active_is(state, rollout)?;
    if let Some(grant) = rollout.grants.get(database)
        && grant.state != GrantState::Closed
    {
        return Err(Rejection::GrantOpen(grant.member.clone()));
    }
    let first = first_step(rollout, database).ok_or(Rejection::NoGrant)?.clone();
    let upgrade = upgrade_step(rollout, database).ok_or(Rejection::NoGrant)?;
    match rollout.phase(upgrade.id) {
        Some(StepPhase::Pending) => {}
        Some(StepPhase::Failed { .. }) => return Err(Rejection::FailedStep(upgrade.id)),
        Some(StepPhase::Assigned { .. } | StepPhase::Done { .. } | StepPhase::NotNeeded) | None => {
            return Err(Rejection::NoGrant);
        }
    }
    Survey::of(rollout).check(&first)?;
    let wrong = |reason| Err(Rejection::WrongMember { step: upgrade.id, member: member.clone(), reason });
    if !rollout.plan.policy.upgraders.get(database).is_some_and(|who| who.contains(member)) {
        return wrong(Cause::NotNamedMigrator);
    }
    if rollout.excluded.has(member) {
        return wrong(Cause::Excluded);
    }
    let target = SharedTarget::Database(database.clone());
    if rollout.executors.get(&target) == Some(member) && !rollout.plan.policy.is_sole_agent(&target, member) {
        return wrong(Cause::ManagesLockout);
    }
    if let Some(named) = rollout.successors.get(database).filter(|named| *named != member) {
        return wrong(Cause::OtherSuccessor { member: named.clone() });
    }
    let token = Token { generation: rollout.generation, index: at.index };
    let grant = Grant {
        member: member.clone(),
        token,
        since: at.time,
        state: GrantState::Open,
        lost: false,
        verdict: None,
        regrants: rollout.grants.get(database).map_or(0, |before| before.regrants),
        restore_first: false,
    };
    rollout.grants.insert(database.clone(), grant);
    rollout.successors.remove(database);
    // The schema that an earlier attempt left says nothing about this one.
    rollout.outputs.remove(&StepValue::SchemaFound.of(database));
    rollout.outputs.remove(&StepValue::Recorded.of(database));
    rollout.note(at, None, EventKind::Elected { member: member.clone(), database: database.clone(), token });
    Ok(())
}

pub(in crate::rollout) fn first_step<'a>(rollout: &'a Rollout, database: &DatabaseName) -> Option<&'a Step> {
    rollout.plan.steps.iter().find(|s| s.grant.as_ref() == Some(database))
}

pub(in crate::rollout) fn upgrade_step<'a>(
    rollout: &'a Rollout,
    database: &DatabaseName,
) -> Option<&'a Step> {
    let is = |s: &&Step| s.grant.as_ref() == Some(database) && s.action.kind() == ActionKind::UpgradeDatabase;
    rollout.plan.steps.iter().find(is)
}

/// A switch beside a migration has failed. Once the migration no longer runs, its login must not last as long as the halt.
pub(super) fn close_in_halt(rollout: &mut Rollout) {
    if !rollout.automatic.recovers
        || rollout.halted().is_none()
        || !rollout.is_stopped_by_failure()
        || rollout.is_migrating()
    {
        return;
    }
    let tried = rollout.plan.steps.iter().filter(|step| step.installs_release() && rollout.is_tried(step.id));
    let migrated = Vec::from_iter(tried.filter_map(|step| step.grant.clone()));
    for (_, grant) in rollout.grants.iter_mut().filter(|(database, _)| migrated.contains(database)) {
        if grant.state == GrantState::Open {
            grant.state = GrantState::Closing;
        }
    }
}

/// The migrating node is verified to be locked out. If the migration is not done, its steps start again with the
/// next attempt, and an attempt whose node was lost gets its verdict.
pub(super) fn closed(rollout: &mut Rollout, at: &At<'_>, database: &DatabaseName) {
    if let Some(grant) = rollout.grants.get_mut(database) {
        grant.state = GrantState::Closed;
    }
    let Some(upgrade) = upgrade_step(rollout, database).cloned() else { return };
    if at.observes {
        super::contradiction::check_migration(rollout, at, &upgrade);
    }
    let schema_found = rollout.outputs.get(&StepValue::SchemaFound.of(database)).cloned();
    let verdict = match (&upgrade.action, schema_found.as_deref()) {
        (Action::UpgradeDatabase(UpgradeDatabase { schema, .. }), Some(value)) => {
            schema_verdict(&schema.at_backup(database, &rollout.outputs), value)
        }
        _ => Verdict::Touched,
    };
    // A tool that reconnects can write the version on a primary that lacks its earlier work.
    let in_doubt = verdict == Verdict::Finished && rollout.spans_failover(database);
    let verdict = if in_doubt { Verdict::Touched } else { verdict };
    if let Some(record) = rollout.steps.get_mut(&upgrade.id) {
        match record.phase.clone() {
            // Some tools write the version first, so now a person has to say that a lost one was through.
            StepPhase::Assigned { member, token, at: began, .. }
                if verdict == Verdict::Finished && !at.observes =>
            {
                let evidence = text::lost_but_finished(&member, schema_found.as_deref().unwrap_or(""));
                record.phase =
                    StepPhase::Done { member, token, began, ended: at.time, evidence, action_ms: None };
            }
            StepPhase::Assigned { member, token, .. } => {
                let text = text::lost_and_locked_out(at.typed, &member, schema_found.as_deref());
                record.phase = StepPhase::Failed {
                    member,
                    token,
                    at: at.time,
                    code: Word::UpgraderLost.into(),
                    text,
                    verdict: Some(verdict),
                };
            }
            StepPhase::Failed { member, token, at, code, text, verdict: old } => {
                // What was read after the migrating node was locked out decides, if anything was read.
                let verdict = if schema_found.is_some() { Some(verdict) } else { old.or(Some(verdict)) };
                record.phase = StepPhase::Failed { member, token, at, code, text, verdict };
            }
            StepPhase::Pending | StepPhase::Done { .. } | StepPhase::NotNeeded => {}
        }
    }
    let left =
        match rollout.phase(upgrade.id) {
            Some(StepPhase::Done { .. } | StepPhase::NotNeeded) => return rollout.begin_stay(),
            Some(StepPhase::Failed { verdict, .. }) => verdict.unwrap_or(Verdict::Touched),
            Some(StepPhase::Pending | StepPhase::Assigned { .. }) | None => {
                if never_begun(rollout, &upgrade) { Verdict::Untouched } else { verdict }
            }
        };
    if let Some(grant) = rollout.grants.get_mut(database) {
        grant.verdict = Some(left);
    }
    let failed = matches!(rollout.phase(upgrade.id), Some(StepPhase::Failed { .. }));
    // A person may still record a finished upgrade as done; then the other steps of the migration attempt are
    // done as well.
    if !(failed && left == Verdict::Finished) {
        begin_anew(rollout, database);
    }
}

/// What a database reads after its backup was restored between two migration attempts: it must be unmodified again.
/// Answers what is wrong.
pub(super) fn renewed(
    rollout: &mut Rollout,
    at: &At<'_>,
    step: &Step,
    outputs: &BTreeMap<String, String>,
) -> Result<(), String> {
    let Action::RestoreDatabase(DatabaseAction { database, .. }) = &step.action else { return Ok(()) };
    if rollout.grant_before(step).is_none() {
        return Ok(());
    }
    let schema = upgrade_step(rollout, database).and_then(|upgrade| match &upgrade.action {
        Action::UpgradeDatabase(action) => Some(action.schema.at_backup(database, &rollout.outputs)),
        _ => None,
    });
    let read = outputs.get(&StepValue::SchemaFound.of(database)).map(String::as_str);
    if let (Some(schema), Some(value)) = (&schema, read)
        && schema_verdict(schema, value) == Verdict::Untouched
    {
        if let Some(grant) = rollout.grants.get_mut(database) {
            grant.verdict = Some(Verdict::Untouched);
        }
        return Ok(());
    }
    let before = schema.map(|schema| schema.before).unwrap_or_default();
    Err(text::restored_differently(at.typed, database, read, &before))
}

/// Whether the tool was never started and nothing else can tell: without a value before, the schema check never
/// says `untouched`.
fn never_begun(rollout: &Rollout, upgrade: &Step) -> bool {
    !rollout.is_tried(upgrade.id)
        && matches!(&upgrade.action, Action::UpgradeDatabase(action) if action.schema.before.is_empty())
}

/// The steps around the upgrade belong to one migration attempt: with the next one they are made again. What failed
/// stays failed.
pub(super) fn begin_anew(rollout: &mut Rollout, database: &DatabaseName) {
    let again: Vec<_> = rollout
        .plan
        .steps
        .iter()
        .filter(|s| s.grant.as_ref() == Some(database) && s.action.kind() != ActionKind::UpgradeDatabase)
        .map(|s| s.id)
        .collect();
    for id in again {
        if let Some(record) = rollout.steps.get_mut(&id)
            && !matches!(record.phase, StepPhase::Failed { .. })
        {
            record.phase = StepPhase::Pending;
        }
    }
}

/// What a schema's version means. Without a known value it never says anything but `touched`.
pub fn schema_verdict(schema: &SchemaProbe, value: &str) -> Verdict {
    if !schema.after.is_empty() && value == schema.after {
        Verdict::Finished
    } else if !schema.before.is_empty() && value == schema.before {
        Verdict::Untouched
    } else {
        Verdict::Touched
    }
}
