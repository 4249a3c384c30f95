//! Law: a member starts only with the right release and an unlocked database: staged, then stopped, then switched, then
//! started; in an abort no release was switched, and the database is unlocked first; in a restore the old release is
//! switched to. What an installer puts in place is a setting whose value is the new version, and the same holds for it.

use super::{Case, broken};
use crate::{
    fault::{Fault, FaultCode},
    ids::MemberName,
    plan::{Action, ActionKind, Step, Target},
};

pub(super) fn law(case: &Case<'_>, faults: &mut Vec<Fault>) {
    let graph = &case.forward;
    let mut fault =
        |step: &Step, text: String| faults.push(broken(FaultCode::LawOpenBeforeStart, step, text));
    for switch in graph.of(ActionKind::SwitchRelease) {
        let Target::Member(member) = &switch.target else { continue };
        if !graph.any_before(graph.on_member(ActionKind::StopService, member), switch) {
            fault(switch, format!("{member} is not stopped before it"));
        }
        if !graph
            .on_member(ActionKind::StageRelease, member)
            .any(|s| same_release(s, switch) && graph.before(s, switch))
        {
            fault(switch, format!("this release is not staged on {member} before it"));
        }
    }
    let installs = |step: &&Step| installs(step, case.plan.to.as_str());
    for switch in
        graph.of(ActionKind::SwitchRelease).chain(graph.of(ActionKind::ChangeSetting).filter(installs))
    {
        if let Some(upgrade) = graph.of(ActionKind::CloseGrant).find(|close| !graph.before(close, switch)) {
            let text = format!(
                "it does not wait for step {}: until then an abort needs the old release",
                upgrade.id
            );
            fault(switch, text);
        }
    }
    for start in graph.of(ActionKind::StartService) {
        let Some(member) = member(start) else { continue };
        let installed = graph.on_member(ActionKind::ChangeSetting, member).filter(installs);
        if !graph.any_before(graph.on_member(ActionKind::SwitchRelease, member).chain(installed), start) {
            fault(start, format!("{member} is not switched to the new release before it"));
        }
        if !is_version(start, case.plan.to.as_str()) {
            fault(start, format!("it does not start {}", case.plan.to));
        }
    }
    let back = [&case.undo, &case.restore];
    let starts_back = back.iter().flat_map(|way| way.of(ActionKind::StartService));
    for start in starts_back.filter(|s| !is_version(s, case.plan.from.as_str())) {
        fault(start, format!("it does not start {}", case.plan.from));
    }
    for start in case.restore.of(ActionKind::StartService) {
        let Some(member) = member(start) else { continue };
        let switches = || case.restore.on_member(ActionKind::SwitchRelease, member);
        if switches().next().is_some() && !case.restore.any_before(switches(), start) {
            fault(start, format!("{member} is not switched to the old release before it"));
        }
        let mut installed = graph.on_member(ActionKind::ChangeSetting, member).filter(installs);
        let given = |change: &Step| {
            let back = case.restore.on_member(ActionKind::RestoreSetting, member);
            case.restore.any_before(back.filter(|s| s.settles == change.makes_change), start)
        };
        if let Some(change) = installed.find(|change| !given(change)) {
            fault(start, format!("what step {} installed is not removed before it", change.id));
        }
    }
    for (graph, start) in graph
        .of(ActionKind::StartService)
        .map(|s| (graph, s))
        .chain(back.into_iter().flat_map(|way| way.of(ActionKind::StartService).map(move |s| (way, s))))
    {
        for database in case.plan.targets.databases.keys() {
            if !graph.any_before(graph.on_database(ActionKind::Unlock, database), start) {
                fault(start, format!("{database} is not unlocked before it"));
            }
        }
    }
}

fn member(step: &Step) -> Option<&MemberName> {
    match &step.target {
        Target::Member(member) => Some(member),
        Target::Balancer(_, _) | Target::Database(_) | Target::Maintenance(_) => None,
    }
}

/// Whether a setting is the installed version itself.
fn installs(step: &Step, version: &str) -> bool {
    matches!(&step.action, Action::ChangeSetting(setting) if setting.value == version)
}

fn same_release(stage: &Step, switch: &Step) -> bool {
    let (Action::StageRelease(stage), Action::SwitchRelease(switch)) = (&stage.action, &switch.action) else {
        return false;
    };
    stage.directory == switch.directory && stage.version == switch.version
}

fn is_version(start: &Step, version: &str) -> bool {
    matches!(&start.action, Action::StartService(s) if s.version.as_str() == version)
}
