//! The upgrade tool as the fake host runs it: in a unit of its own, with its result read from the
//! schema it leaves.

use super::{Acted, FakeHost, failure, proven};
use crate::{
    plant::{self, Planted},
    world::{EffectId, Thing, UnitEnd},
};
use lockkeeper_agent::host::{Failure, Postcheck, Precheck, Unit, Work};
use lockkeeper_core::plan::{
    StepValue,
    action::{CheckSchema, UpgradeDatabase},
};

fn name(by: &EffectId) -> String {
    format!("lk-{}-{}-{}", by.rollout, by.step, by.attempt)
}

fn unit(name: String) -> Unit {
    Unit { name, pid: 4711, started: 1, boot: "sim".into() }
}

impl FakeHost {
    pub(super) async fn look_upgraded(
        &self,
        step: &UpgradeDatabase,
        work: &Work,
    ) -> Result<Precheck, Failure> {
        let name = name(&self.effect(work));
        // One that ended while no agent looked is adopted too: its result waits in the spool.
        if self.world().units.contains_key(&name) {
            return Ok(Precheck::Running(unit(name)));
        }
        self.reach(Thing::Database).await?;
        let schema = self.world().database.schema.to_string();
        if schema != step.schema.before && !step.resumes && !plant::is(Planted::TakeTouched) {
            let expected = format!("schema {}, untouched", step.schema.before);
            return Ok(Precheck::Mismatch { expected, found: format!("schema {schema}") });
        }
        Ok(Precheck::Ready { captured: String::new() })
    }

    pub(super) async fn upgrade(
        &self,
        step: &UpgradeDatabase,
        by: &EffectId,
        started: &(dyn Fn(Unit) + Send + Sync),
    ) -> Acted {
        self.reach(Thing::Database).await?;
        self.wait(self.chance(1..60)).await;
        if let Some(release) = &step.installs {
            self.link(release.version.as_str(), by);
        }
        let name = name(by);
        self.land(by, |world, site| {
            world.end_first_start(site);
            let entered = world.start_unit(&name, site, by);
            world.units.entry(name.clone()).and_modify(|unit| unit.stays = step.stays());
            entered
        });
        started(unit(name.clone()));
        self.unit_ended(&name).await
    }

    pub(super) async fn unit_ended(&self, name: &str) -> Acted {
        loop {
            self.wait(50).await;
            let end = self.world().units.get(name).map(|unit| unit.end);
            match end {
                Some(None) => {}
                Some(Some(UnitEnd::Well)) => return Ok(()),
                Some(Some(UnitEnd::Badly)) if plant::is(Planted::VersionOutweighs) => return Ok(()),
                Some(Some(UnitEnd::Badly)) => return Err(failure("SIM40", "the tool ended with status 1")),
                Some(Some(UnitEnd::Gone)) => return Err(failure("SIM41", "the tool is gone")),
                None => return Err(failure("SIM42", "there is no such unit")),
            }
        }
    }

    pub(super) async fn schema_checked(&self, step: &CheckSchema) -> Result<Postcheck, Failure> {
        self.reach(Thing::Database).await?;
        let schema = self.world().database.schema.to_string();
        if schema == step.schema.after {
            Ok(Postcheck::Proven(proven(format!("schema {schema} is finished"))))
        } else {
            Ok(Postcheck::Refuted(failure("SIM44", format!("schema {schema}"))))
        }
    }

    pub(super) async fn prove_upgraded(
        &self,
        step: &UpgradeDatabase,
        work: &Work,
    ) -> Result<Postcheck, Failure> {
        self.reach(Thing::Database).await?;
        let schema = self.world().database.schema.to_string();
        let ended_well = self
            .world()
            .units
            .get(&name(&self.effect(work)))
            .is_some_and(|unit| unit.end == Some(UnitEnd::Well));
        if schema == step.schema.after && (ended_well || plant::is(Planted::VersionOutweighs)) {
            let mut done = proven(format!("schema {} -> {schema}", step.schema.before));
            if self.world().first_start(&self.me) == Some(work.token) {
                done.outputs.insert(StepValue::StayUnit.of(&step.database), name(&self.effect(work)));
            }
            Ok(Postcheck::Proven(done))
        } else {
            Ok(Postcheck::Refuted(failure("SIM43", format!("schema {schema}"))))
        }
    }
}
