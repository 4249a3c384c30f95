//! A first start that stays in service, as the fake host finds it and takes its login away.

use super::{Acted, FakeHost, proven};
use crate::world::{EffectId, Fact, Login, Service, Thing};
use lockkeeper_agent::host::{Done, Failure, Postcheck, Precheck, Work};
use lockkeeper_core::plan::{StepValue, action::DatabaseAction};

/// Whether the log says that the first start runs on.
pub(super) fn runs_on(step: &DatabaseAction, work: &Work) -> bool {
    work.inputs.contains_key(&StepValue::StayUnit.of(&step.database))
}

/// Whether it says that its login was kept.
pub(super) fn is_kept(step: &DatabaseAction, work: &Work) -> bool {
    work.inputs.contains_key(&StepValue::StayLogin.of(&step.database))
}

impl FakeHost {
    /// What a start of the service finds where a first start runs; `done` if that is to serve in its place.
    pub(super) fn look_at_first_start(&self, work: &Work, mut done: Done) -> Precheck {
        let told = |value: StepValue, database| work.inputs.contains_key(&value.of(database));
        let mut databases = work.targets.databases.keys();
        let wanted =
            databases.find(|name| told(StepValue::StayUnit, name) && told(StepValue::StayLogin, name));
        match (wanted, self.service()) {
            (Some(database), Service::Serving { session: Some(_), .. }) => {
                done.outputs.insert(StepValue::StayMember.of(database), self.me.to_string());
                Precheck::AlreadyDone(done)
            }
            _ => Precheck::Ready { captured: "stopped".to_owned() },
        }
    }

    pub(super) async fn drop_kept_login(&self, by: &EffectId) -> Acted {
        self.reach(Thing::Database).await?;
        self.wait(self.chance(5..60)).await;
        let effect = by.clone();
        self.send(by, move |world| {
            let was = world.database.kept.take();
            world.kick(|login| matches!(login, Login::Grant { .. }));
            world.note(None, Some(&effect), Fact::StayEnded);
            Ok(was.is_some())
        })
        .await
    }

    pub(super) async fn prove_login_dropped(&self) -> Result<Postcheck, Failure> {
        self.reach(Thing::Database).await?;
        Ok(match self.world().database.kept {
            None => Postcheck::Proven(proven("the first start is out")),
            Some(_) => Postcheck::Refuted(super::failure("SIM45", "the first start can still log in")),
        })
    }
}
