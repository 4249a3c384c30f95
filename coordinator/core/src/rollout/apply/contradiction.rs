//! Steps that were done, and that later evidence takes back.

use super::{At, outcome};
use crate::{
    ids::StepId,
    plan::{Action, ActionKind, Direction, Step, StepValue},
    rollout::{
        EventKind,
        command::HaltCause,
        health::{UNCHECKED, restart_mark},
        state::{Rollout, StepPhase},
        stored::v1::text,
        word::Word,
    },
};

/// The code of a step that found the database changed since its backup.
const WRITTEN_SINCE_BACKUP: &str = "LK5223";

/// Turns a done step into a failed one. False if it is not done.
pub(super) fn refute(rollout: &mut Rollout, at: &At<'_>, id: StepId, word: Word, text: &str) -> bool {
    let Some(record) = rollout.steps.get_mut(&id) else { return false };
    let StepPhase::Done { member, token, .. } = record.phase.clone() else { return false };
    let text = outcome::clip(text);
    let note = EventKind::Refuted { code: word.into(), text: text.clone() };
    record.phase = StepPhase::Failed { member, token, at: at.time, code: word.into(), text, verdict: None };
    rollout.failures = rollout.failures.saturating_add(1);
    rollout.note(at, Some(id), note);
    true
}

/// Halts if what was read after the migrating node left contradicts the success that it reported.
pub(super) fn check_migration(rollout: &mut Rollout, at: &At<'_>, step: &Step) {
    let Action::UpgradeDatabase(upgrade) = &step.action else { return };
    let Some(read) = rollout.outputs.get(&StepValue::SchemaFound.of(&upgrade.database)) else { return };
    let schema = upgrade.schema.at_backup(&upgrade.database, &rollout.outputs);
    let (before, after, read) = (schema.before.trim(), schema.after.trim(), read.trim());
    let migrated = rollout.outputs.get(&StepValue::CatalogMigrated.of(&upgrade.database));
    // A migration of rows alone leaves the fingerprint as it was.
    if schema.by_fingerprint() && migrated.is_none_or(|migrated| migrated == before) {
        return;
    }
    let contradicts = if after.is_empty() {
        // `database::left` adds to an unchanged version that something else was written.
        !schema.may_stay
            && !before.is_empty()
            && read.split(" as before, but ").next().map(str::trim) == Some(before)
    } else {
        read != after
    };
    let text = text::migration_lost(&upgrade.database, read);
    if contradicts && refute(rollout, at, step.id, Word::MigrationLost, &text) {
        outcome::halt(rollout, at, HaltCause::StepFailed { step: step.id, code: Word::MigrationLost.into() });
    }
}

/// Makes due again what the failed step `id` relies on and may have found untrue: the start before a health check, or a backup.
pub(super) fn repeat_before(rollout: &mut Rollout, id: StepId) {
    let (Some(step), Some(StepPhase::Failed { code, .. })) = (rollout.step(id), rollout.phase(id)) else {
        return;
    };
    let start = rollout.start_before(step).map(|start| start.id).filter(|start| rollout.is_done(*start));
    let mark = if code == Word::MemberFailed.as_str() { "" } else { UNCHECKED };
    let stale =
        code == WRITTEN_SINCE_BACKUP && rollout.way() == Direction::Forward && rollout.no_return().is_none();
    let of_backup = |earlier: &&Step| {
        let kinds = [ActionKind::ProveNoWriters, ActionKind::Backup, ActionKind::ProveBackup];
        stale && earlier.id < id && earlier.target == step.target && kinds.contains(&earlier.action.kind())
    };
    let again: Vec<StepId> =
        rollout.plan.steps.iter().filter(of_backup).map(|step| step.id).chain(start).collect();
    rollout.outputs.extend(start.map(|start| (restart_mark(start), mark.to_owned())));
    for id in again {
        rollout.steps.entry(id).and_modify(|record| record.phase = StepPhase::Pending);
    }
}
