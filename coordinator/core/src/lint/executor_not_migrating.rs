//! Law: the migrating node never manages its own lockout: a frozen node could not lock itself out. The exception is a
//! database for which the plan names no other agent at all.

use super::{Case, broken, broken_whole};
use crate::step::properties::Performer;
use crate::{
    fault::{Fault, FaultCode},
    plan::{SharedTarget, Step, Target, Who},
};

/// Whether a member's agent does it to its own host.
fn own(step: &Step) -> bool {
    matches!((&step.who, &step.target), (Who::Member(m), Target::Member(t)) if m == t)
}

pub(super) fn law(case: &Case<'_>, faults: &mut Vec<Fault>) {
    for step in case.every_step() {
        let right = match step.action.kind().properties().by {
            Performer::BesideMigrator => step.who == Who::ExecutorNotMigrating,
            Performer::Migrator => matches!(&step.who, Who::MigratingNode(_)),
            Performer::Server | Performer::Shared => step.who == Who::Executor,
            Performer::Member => own(step),
            Performer::MemberOrShared => match step.target {
                Target::Database(_) => step.who == Who::Executor,
                Target::Member(_) | Target::Balancer(_, _) | Target::Maintenance(_) => own(step),
            },
        };
        if !right {
            faults.push(broken(FaultCode::LawExecutorNotMigrating, step, "the wrong agent would do it"));
        }
    }
    for (database, upgraders) in &case.plan.policy.upgraders {
        let target = SharedTarget::Database(database.clone());
        let empty = Vec::new();
        let executors =
            case.plan.policy.executors.iter().find(|(t, _)| *t == target).map_or(&empty, |(_, e)| e);
        if upgraders.is_empty() {
            faults.push(broken_whole(
                FaultCode::LawExecutorNotMigrating,
                format!("no member may migrate {database}"),
            ));
        }
        for member in upgraders
            .iter()
            .filter(|m| executors.iter().all(|e| e == *m) && !case.plan.policy.is_sole_agent(&target, m))
        {
            let text = format!("if {member} migrates {database}, no other agent can manage its lockout");
            faults.push(broken_whole(FaultCode::LawExecutorNotMigrating, text));
        }
    }
}
