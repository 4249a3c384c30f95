//! Steps for which somebody has to be awake.

use super::{Action, Plan, Step, action::Probe};
use crate::{
    fault::{Fault, FaultCode},
    spec::{ClusterSpec, NoticeKind},
};

/// A dialog, or a confirmation. Other checks name a manual step only as the remedy if they fail.
fn needs_person(step: &&Step) -> bool {
    let is_confirmation = |probe: &Probe| {
        let Probe::Command { command, .. } = probe else { return false };
        let words = Vec::from_iter(command.argv.iter().map(String::as_str));
        matches!(words.as_slice(), ["lockkeeper", "manual" | "by-hand", "confirmed", ..])
    };
    !step.dialog().is_empty()
        || matches!(&step.action, Action::Prove(check) if check.probes.iter().any(is_confirmation))
}

impl Plan {
    /// Says where the upgrade or its rollback waits for a person; none if it runs by itself.
    pub fn manual_steps(&self) -> Option<String> {
        if let Some(Step { id, .. }) = self.steps.iter().find(needs_person) {
            return Some(format!(
                "the upgrade cannot run unattended: it waits for a person, first at step {id}"
            ));
        }
        let rollback_waits = self.undo.iter().chain(&self.restore).any(|step| needs_person(&step));
        rollback_waits.then(|| "a rollback cannot run unattended: it waits for a person".to_owned())
    }
}

pub(super) fn warning(plan: &Plan, cluster: &ClusterSpec) -> Option<Fault> {
    let help = if cluster.notify.iter().any(|notify| notify.on.contains(&NoticeKind::Gate)) {
        "have somebody ready; a notice goes out whenever the rollout waits"
    } else {
        "have somebody ready; nobody is told when the rollout waits, unless a [[notify]] has on = [\"action-needed\"]"
    };
    Some(Fault::new(FaultCode::NeedsPerson, plan.manual_steps()?).help(help))
}
