//! The restore in the fake host: the verified backup replaces the database during the lockout.

use super::{
    Acted, FakeHost, carry,
    database::{claim, other_writes},
    failure, proven,
};
use crate::{
    plant::{self, Planted},
    world::{EARLIER, EffectId, Fact, FencingState, OLD, Part, Thing, World},
};
use lockkeeper_agent::host::{Done, Failure, Postcheck, Precheck, Work};
use lockkeeper_core::{
    carry::CarryReport,
    plan::{StepValue, action::DatabaseAction},
    rollout::other_writes::{LOSS_ACCEPTED, OtherWrites, WRITTEN_SINCE_BACKUP},
};

/// Writes down what the restored database was put together from.
fn parts(world: &mut World, set: &str, by: &EffectId) {
    for part in Part::ALL {
        let mixes = part == Part::Settings && plant::is(Planted::RestoreMixes);
        let set = if mixes { EARLIER } else { set };
        if let Some(taken) = world.database.taken.get(set).copied() {
            world.note(None, Some(by), Fact::PartRestored { part, set: set.to_owned(), taken });
        }
    }
}

/// Puts a set with its rows in the database's place, and adds what `report` keeps.
fn swap(world: &mut World, (set, saved): (&str, u64), report: Option<CarryReport>, by: &EffectId) -> Acted {
    claim(world, by, FencingState::Closed)?;
    let kept = report.as_ref().map_or(0, |report| report.kept);
    let database = &mut world.database;
    (database.rows, database.new_table_rows, database.written_while_locked) = (saved + kept, 0, 0);
    // A later attempt keeps the same rows.
    database.record = database.record.map(|(attempt, _)| (attempt, saved));
    database.carried = report.map(|report| report.shortened(usize::MAX)).unwrap_or_default();
    (database.schema, database.incomplete) = (OLD.1, false);
    (database.lockout, database.restored) = (Some(by.token), Some(by.token));
    world.note(None, Some(by), Fact::Restored { set: set.to_owned(), rows: saved + kept });
    if kept > 0 {
        world.note(None, Some(by), Fact::Carried { kept });
    }
    parts(world, set, by);
    Ok(())
}

impl FakeHost {
    pub(super) async fn look_restored(
        &self,
        step: &DatabaseAction,
        work: &Work,
    ) -> Result<Precheck, Failure> {
        self.reach(Thing::Database).await?;
        if self.world().database.restored == Some(work.token) {
            return Ok(Precheck::AlreadyDone(self.set_is_live(step, work)));
        }
        Ok(Precheck::Ready { captured: String::new() })
    }

    pub(super) async fn restore(&self, step: &DatabaseAction, work: &Work, by: &EffectId) -> Acted {
        self.reach(Thing::Database).await?;
        self.wait(self.chance(50..400)).await;
        let mut done = Ok(());
        self.land(by, |world, _| {
            let rows = world
                .database
                .sets
                .get(&step.set)
                .copied()
                .filter(|_| world.database.proven.contains(&step.set));
            done = match rows {
                None => Err(failure("SIM50", "there is no proven set of this name")),
                Some(_) if world.database.open => Err(failure("SIM51", "the door is open")),
                Some(_)
                    if other_writes(world) != OtherWrites::None
                        && !work.inputs.contains_key(LOSS_ACCEPTED) =>
                {
                    Err(failure(WRITTEN_SINCE_BACKUP, "a job has written"))
                }
                Some(_) if world.database.restored == Some(by.token) => {
                    claim(world, by, FencingState::Closed)
                }
                Some(rows) => carry::decide(world, step, work)
                    .inspect_err(|_| world.note(None, Some(by), Fact::RestoreRefused))
                    .and_then(|report| swap(world, (&step.set, rows), report, by)),
            };
            done.is_ok()
        });
        done
    }

    pub(super) async fn prove_restored(
        &self,
        step: &DatabaseAction,
        work: &Work,
    ) -> Result<Postcheck, Failure> {
        self.reach(Thing::Database).await?;
        if self.world().database.restored == Some(work.token) {
            return Ok(Postcheck::Proven(self.set_is_live(step, work)));
        }
        Ok(Postcheck::Refuted(failure("SIM52", "the set is not live")))
    }

    /// With what the schema reads now.
    fn set_is_live(&self, step: &DatabaseAction, work: &Work) -> Done {
        let mut done = proven(format!("{} is live", step.set));
        done.outputs
            .insert(StepValue::SchemaFound.of(&step.database), self.world().database.schema.to_string());
        if work.inputs.contains_key(&StepValue::Carry.of(&step.database)) {
            done.outputs.insert(StepValue::Carried.of(&step.database), self.world().database.carried.clone());
        }
        done
    }
}
