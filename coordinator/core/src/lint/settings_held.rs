//! Law: what members share, such as replication, is switched off before any database is upgraded or restored, and comes
//! back only when every member has passed its health check: replication between two schemas corrupts both. One that loses
//! writes comes back earlier (`no_lost_writes`). A member's own settings belong to its own way; those that the way
//! forward reverts are changed again before a restore stops it.

use super::{Case, broken};
use crate::{
    fault::{Fault, FaultCode},
    plan::{Action, ActionKind, Step, Target},
};

pub(super) fn law(case: &Case<'_>, faults: &mut Vec<Fault>) {
    let shared = |step: &&Step| matches!(step.target, Target::Database(_));
    let writes = [
        (&case.forward, ActionKind::UpgradeDatabase, "upgraded"),
        (&case.restore, ActionKind::RestoreDatabase, "restored"),
    ];
    for (graph, kind, done) in writes {
        for change in graph.of(ActionKind::ChangeSetting).filter(shared) {
            if let Some(write) = graph.of(kind).find(|write| !graph.before(change, write)) {
                let text = format!("{} could be {done} before it", write.target);
                faults.push(broken(FaultCode::LawSettingsHeld, change, text));
            }
        }
    }
    for stop in case.restore.of(ActionKind::StopService) {
        let Target::Member(member) = &stop.target else { continue };
        for back in case.forward.on_member(ActionKind::RestoreSetting, member) {
            let again = case.restore.on_member(ActionKind::ChangeSetting, member);
            if !case.restore.any_before(again.filter(|change| change.makes_change == back.settles), stop) {
                let text =
                    format!("the setting that step {} reverts is not changed again before it", back.id);
                faults.push(broken(FaultCode::LawSettingsHeld, stop, text));
            }
        }
    }
    for graph in [&case.forward, &case.undo, &case.restore] {
        let back = graph.of(ActionKind::RestoreSetting).chain(graph.of(ActionKind::KeepSetting));
        let early = |step: &&Step| matches!(&step.action, Action::RestoreSetting(set) if set.loses_writes);
        for back in back.filter(shared).filter(|step| !early(step)) {
            let is_proven = |start: &&Step| {
                let Target::Member(member) = &start.target else { return true };
                graph
                    .on_member(ActionKind::Prove, member)
                    .any(|proof| graph.before(start, proof) && graph.before(proof, back))
            };
            if let Some(start) = graph.of(ActionKind::StartService).find(|start| !is_proven(start)) {
                let text = format!("{} has no health check before it", start.target);
                faults.push(broken(FaultCode::LawSettingsHeld, back, text));
            }
        }
    }
}
