//! The restore in the fake host: the verified backup replaces the database during the lockout.

use super::{
    Acted, FakeHost,
    database::{claim, other_writes},
    failure, proven,
};
use crate::{
    plant::{self, Planted},
    world::{EARLIER, EffectId, Fact, FencingState, OLD, Part, Thing, World},
};
use lockkeeper_agent::host::{Done, Failure, Postcheck, Precheck, Work};
use lockkeeper_core::{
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

impl FakeHost {
    pub(super) async fn look_restored(
        &self,
        step: &DatabaseAction,
        work: &Work,
    ) -> Result<Precheck, Failure> {
        self.reach(Thing::Database).await?;
        if self.world().database.restored == Some(work.token) {
            return Ok(Precheck::AlreadyDone(self.set_is_live(step)));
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
                Some(rows) => claim(world, by, FencingState::Closed).map(|()| {
                    let again = world.database.restored == Some(by.token);
                    if !again {
                        world.database.rows = rows;
                        world.database.written_while_locked = 0;
                        world.database.schema = OLD.1;
                        world.database.incomplete = false;
                        world.database.lockout = Some(by.token);
                        world.database.restored = Some(by.token);
                        world.note(None, Some(by), Fact::Restored { set: step.set.clone(), rows });
                        parts(world, &step.set, by);
                    }
                }),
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
            return Ok(Postcheck::Proven(self.set_is_live(step)));
        }
        Ok(Postcheck::Refuted(failure("SIM52", "the set is not live")))
    }

    /// With what the schema reads now.
    fn set_is_live(&self, step: &DatabaseAction) -> Done {
        let mut done = proven(format!("{} is live", step.set));
        done.outputs
            .insert(StepValue::SchemaFound.of(&step.database), self.world().database.schema.to_string());
        done
    }
}
