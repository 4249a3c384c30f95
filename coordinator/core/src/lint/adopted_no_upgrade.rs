//! Law: a plan that adopts a finished schema never upgrades it again: no migration attempt, no backup, no restore, no
//! election, and no point of no return. An ordinary plan checks no schema beforehand.

use super::{Case, broken, broken_whole};
use crate::{
    fault::{Fault, FaultCode},
    plan::ActionKind,
};

pub(super) fn law(case: &Case<'_>, faults: &mut Vec<Fault>) {
    for step in case.every_step() {
        let forbidden = matches!(
            step.action.kind(),
            ActionKind::UpgradeDatabase
                | ActionKind::CreateLogin
                | ActionKind::AdmitMigration
                | ActionKind::CloseGrant
                | ActionKind::Backup
                | ActionKind::ProveBackup
                | ActionKind::RestoreDatabase
        );
        if forbidden || step.irreversible || step.grant.is_some() {
            let text = "the database is already migrated, so this step is not allowed";
            faults.push(broken(FaultCode::LawAdoptedNoUpgrade, step, text));
        }
    }
    for step in case.every_step() {
        if let crate::plan::Target::Balancer(balancer, member) = &step.target
            && case.plan.bound.out.get(balancer).is_some_and(|servers| servers.contains_key(member))
            && (step.makes_change.is_some() || step.settles.is_some())
        {
            let text = format!(
                "{member} was disabled in {balancer} before this plan, so that is not a temporary change to revert"
            );
            faults.push(broken(FaultCode::LawAdoptedNoUpgrade, step, text));
        }
    }
    if !case.plan.policy.upgraders.is_empty() {
        faults.push(broken_whole(
            FaultCode::LawAdoptedNoUpgrade,
            "the plan would allow a member to migrate the database",
        ));
    }
}
