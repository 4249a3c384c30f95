//! What is wrong with a profile for upgrades with an outage alone. It is read all the same: rolling plans can be made of it.

use super::{
    Profile,
    model::{Condition, Stage, StepTemplate},
};
use crate::{
    fault::{Fault, FaultCode},
    step::ActionKind,
};

impl Profile {
    /// Why no database can be upgraded by it, whatever a cluster file says.
    pub fn doubts(&self) -> Vec<Fault> {
        let starts = |s: &StepTemplate| s.kind == ActionKind::StartService && s.when == Condition::Always;
        let upgrades = self.steps_of(ActionKind::UpgradeDatabase).next().is_some();
        let unled = |stage: &&Stage| upgrades && !stage.first_upgrader && stage.steps.iter().any(starts);
        let fault = |stage: &Stage| {
            let text = format!(
                "stage {:?} of the profile starts members, and the upgrader is not the first",
                stage.name
            );
            Fault::new(FaultCode::IncompleteProfile, text)
                .help("give it serial = true and first = \"upgrader\"")
        };
        self.stages.iter().filter(unled).map(fault).collect()
    }
}
