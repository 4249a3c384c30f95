//! Law: no member runs while a setting is changed under which writes are lost, such as replication that has to be dropped. It is
//! changed after every member has stopped, and reverted after the databases are migrated or restored and before any member starts.

use super::Case;
use crate::{
    fault::{Fault, FaultCode},
    plan::{Action, ActionKind, Step, action::Setting},
};

/// The script that drops a publication, which releases up to 0.5.0 shipped. Sites keep their copies, and profiles call it without `loses_writes`.
const DROPPING_SCRIPT: &str = "/replication/sqlserver";

fn loses_writes(case: &Case<'_>, setting: &Setting) -> bool {
    // An amended plan belongs to a rollout that must be able to finish.
    let is_new = case.plan.parent.is_none();
    setting.loses_writes || is_new && setting.write.argv.iter().any(|word| word.ends_with(DROPPING_SCRIPT))
}

pub(super) fn law(case: &Case<'_>, faults: &mut Vec<Fault>) {
    for graph in [&case.forward, &case.undo, &case.restore] {
        let writes = || graph.of(ActionKind::CloseGrant).chain(graph.of(ActionKind::RestoreDatabase));
        for step in graph.steps() {
            let wrong = match &step.action {
                Action::ChangeSetting(setting) if loses_writes(case, setting) => graph
                    .of(ActionKind::StopService)
                    .find(|stop| !graph.before(stop, step))
                    .map(|stop| (setting, format!("{} could still run", stop.target))),
                Action::RestoreSetting(setting) if loses_writes(case, setting) => {
                    let start = graph.of(ActionKind::StartService).find(|start| !graph.before(step, start));
                    let write = writes().find(|write| !graph.before(write, step));
                    let start = start.map(|start| format!("{} could start before it", start.target));
                    let write =
                        write.map(|write| format!("{} could still have another schema", write.target));
                    start.or(write).map(|text| (setting, text))
                }
                _ => None,
            };
            faults.extend(wrong.map(|(setting, text)| fault(step, setting, &text)));
        }
    }
}

fn fault(step: &Step, setting: &Setting, text: &str) -> Fault {
    let Setting { name, value, .. } = setting;
    let message = format!("step {} ({} {}): {text}", step.id, step.action.kind(), step.target);
    Fault::new(FaultCode::LawSettingsHeld, message)
        .found(format!("what is written while {name} is {value} never arrives"))
        .help("the profile needs another order: see lockkeeper explain LK2125")
}
