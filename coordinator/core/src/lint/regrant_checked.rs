//! Law: a plan that answers the loss of an upgrader by a restore and another migration attempt is approved by somebody,
//! and the schema before the upgrade is known, so that it can be read whether the restore brought it back.

use super::{Case, broken, broken_whole};
use crate::{
    cluster::OnUpgraderLoss,
    fault::{Fault, FaultCode},
    plan::{Action, ActionKind},
};

pub(super) fn law(case: &Case<'_>, faults: &mut Vec<Fault>) {
    let policy = &case.plan.policy;
    if policy.on_upgrader_loss != OnUpgraderLoss::RestoreAndRegrant {
        return;
    }
    if policy.approvals == 0 {
        let text = "it restores a database automatically, but the plan requires no approval";
        faults.push(broken_whole(FaultCode::LawRegrantChecked, text));
    }
    for step in case.forward.of(ActionKind::UpgradeDatabase) {
        let Action::UpgradeDatabase(upgrade) = &step.action else { continue };
        let schema = &upgrade.schema;
        if !schema.by_fingerprint() && (schema.query.is_empty() || schema.before.is_empty()) {
            let text = "there is no schema version to verify a restore against";
            faults.push(broken(FaultCode::LawRegrantChecked, step, text));
        }
    }
}
