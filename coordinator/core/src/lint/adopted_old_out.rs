//! Law: an old release never runs against the new schema. Before anything is relied on every one of them is stopped, what
//! starts afterwards is the new release, staged and switched to; nothing in a rollback starts anything. A lockout, if
//! there is one, begins after the last writer has stopped, and ends only when all are switched.

use super::{Case, broken, broken_whole};
use crate::{
    fault::{Fault, FaultCode},
    ids::MemberName,
    plan::{Action, ActionKind, Step, Target},
};

pub(super) fn law(case: &Case<'_>, faults: &mut Vec<Fault>) {
    let graph = &case.forward;
    let (from, to) = (&case.plan.from, &case.plan.to);
    let mut fault = |step: &Step, text: String| faults.push(broken(FaultCode::LawAdoptedOldOut, step, text));
    let old =
        || case.plan.bound.members.iter().filter(|(_, bound)| bound.version != *to).map(|(name, _)| name);
    for step in graph.steps() {
        let relies = matches!(
            step.action.kind(),
            ActionKind::SwitchRelease
                | ActionKind::StartService
                | ActionKind::Admit
                | ActionKind::ProveNoWriters
                | ActionKind::LockOut
        );
        for member in old().filter(|_| relies) {
            if !graph.any_before(graph.on_member(ActionKind::StopService, member), step) {
                fault(step, format!("{member}, which has {from}, is not stopped before it"));
            }
        }
        match &step.action {
            Action::StartService(start) => {
                starts(case, step, &start.member, start.version == *to, &mut fault)
            }
            Action::SwitchRelease(switch) => {
                let staged = graph.steps().any(|s| {
                    s.target == step.target
                        && graph.before(s, step)
                        && matches!(&s.action, Action::StageRelease(stage)
                            if stage.version == switch.version && stage.directory == switch.directory)
                });
                if switch.version != *to || !staged {
                    fault(step, format!("{to} is not staged there before it, or it switches to another"));
                }
            }
            Action::LockOut(lockout) => {
                let quiet = graph.on_database(ActionKind::ProveNoWriters, &lockout.database);
                if !graph.any_before(quiet, step) {
                    fault(step, "there is no check for connected clients before it".to_owned());
                }
            }
            Action::Unlock(_) => {
                for switch in graph.of(ActionKind::SwitchRelease).filter(|s| !graph.before(s, step)) {
                    fault(step, format!("{} is not switched before it", switch.target));
                }
            }
            _ => {}
        }
    }
    for step in case.undo.steps().filter(|s| s.action.kind() != ActionKind::Unlock || s.settles.is_none()) {
        fault(step, "the rollback of this plan may only unlock a database".to_owned());
    }
    for step in case.restore.steps() {
        fault(step, "there is no backup to restore".to_owned());
    }
    let unlocked = |steps: &mut dyn Iterator<Item = &Step>| {
        steps
            .filter(|s| s.action.kind() == ActionKind::Unlock)
            .filter_map(|s| s.settles.clone())
            .collect::<Vec<_>>()
    };
    for lockout in graph.of(ActionKind::LockOut) {
        if !lockout.makes_change.as_ref().is_some_and(|key| unlocked(&mut case.undo.steps()).contains(key)) {
            let text = format!("the rollback does not unlock {}", lockout.target);
            faults.push(broken_whole(FaultCode::LawAdoptedOldOut, text));
        }
    }
}

fn starts(
    case: &Case<'_>,
    step: &Step,
    member: &MemberName,
    is_new: bool,
    fault: &mut impl FnMut(&Step, String),
) {
    let graph = &case.forward;
    if !is_new || step.target != Target::Member(member.clone()) {
        fault(step, format!("it does not start {} on its own host", case.plan.to));
    }
    if !graph.any_before(graph.on_member(ActionKind::SwitchRelease, member), step) {
        fault(step, format!("{member} is not switched before it"));
    }
    for lockout in graph.of(ActionKind::LockOut) {
        let Target::Database(database) = &lockout.target else { continue };
        if !graph.any_before(graph.on_database(ActionKind::Unlock, database), step) {
            fault(step, format!("{database} is not unlocked before it"));
        }
    }
}
