//! Later writes in the fake host: the record of the migration, a rollback's preview, and what a restore adds to its backup.

use super::{FakeHost, database::written_since_unlock, failure, unreachable};
use crate::world::{EffectId, Fact, LaterWrites, Thing, World};
use lockkeeper_agent::host::{Done, Failure, Work};
use lockkeeper_core::{
    carry::{CarryReport, Consent, NO_PLACE, Reason},
    observe::{FileFacts, RollbackFacts, RollbackQuery, WrittenRows},
    plan::{StepValue, action::DatabaseAction},
};

/// None without a record.
fn report(world: &World) -> Option<CarryReport> {
    let (database, (_, recorded)) = (&world.database, world.database.record?);
    let kept = database.rows.saturating_sub(recorded + database.new_table_rows);
    let mut report = CarryReport { kept, ..CarryReport::default() };
    if database.new_table_rows > 0 {
        report.lose("tags", Some(database.new_table_rows), Reason::NewTable);
    }
    Some(report)
}

/// What a restore keeps and loses; none if it discards later writes.
pub(super) fn decide(
    world: &World,
    step: &DatabaseAction,
    work: &Work,
) -> Result<Option<CarryReport>, Failure> {
    let Some(consent) = work.inputs.get(&StepValue::Carry.of(&step.database)) else { return Ok(None) };
    let (consent, report): (Consent, _) = (serde_json::from_str(consent).unwrap_or_default(), report(world));
    if report.as_ref().map_or(consent.all, |report| consent.exceeded_by(report).is_none()) {
        Ok(report)
    } else {
        Err(failure(NO_PLACE, "later writes have no place"))
    }
}

impl FakeHost {
    fn is_to_record(&self, world: &World, step: &DatabaseAction, work: &Work) -> bool {
        let has = |value: StepValue| work.inputs.contains_key(&value.of(&step.database));
        has(StepValue::Record)
            && !has(StepValue::Recorded)
            && world.database.keeper.as_ref() == Some(&self.me)
    }

    /// Before the unlock. A repeated step keeps the first record, because users may have written since.
    pub(super) fn record(&self, step: &DatabaseAction, work: &Work, by: &EffectId) {
        let mut world = self.world();
        let (attempt, rows) = (world.database.closed, world.database.rows);
        if self.is_to_record(&world, step, work)
            && world.later_writes != LaterWrites::Unrecorded
            && !world.database.open
            && world.database.record.is_none_or(|(of, _)| of != attempt)
        {
            world.database.record = Some((attempt, rows));
            world.note(None, Some(by), Fact::Recorded);
        }
    }

    /// Adds the outputs of an unlock.
    pub(super) fn unlocked(&self, world: &World, step: &DatabaseAction, work: &Work, mut done: Done) -> Done {
        let database = &world.database;
        let baseline = database.opened.map(|rows| rows.to_string()).unwrap_or_default();
        done.outputs.insert(StepValue::OpenedMark.of(&step.database), baseline);
        if self.is_to_record(world, step, work)
            && database.record.is_some_and(|(of, _)| of == database.closed)
        {
            done.outputs.insert(StepValue::Recorded.of(&step.database), "digest".into());
        }
        done
    }

    pub(super) fn preview(&self, world: &World, query: &RollbackQuery) -> RollbackFacts {
        let mut facts = RollbackFacts { files: Some(FileFacts::default()), ..RollbackFacts::default() };
        for name in query.databases.keys() {
            if world.cut.contains(&(self.me.clone(), Thing::Database)) {
                facts.problems.push(unreachable().to_string());
                continue;
            }
            let rows = written_since_unlock(world, name, &query.outputs).or(Some(0));
            facts.written.insert(name.clone(), WrittenRows { rows, ..WrittenRows::default() });
            if query.keeping.contains(name) {
                facts
                    .carry
                    .insert(name.clone(), report(world).ok_or_else(|| "there is no record".to_owned()));
            }
        }
        facts
    }
}
