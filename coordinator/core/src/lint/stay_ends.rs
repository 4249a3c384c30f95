//! Law: a first start that stays in service does not stay for good. Once every member is admitted, whoever may have upgraded is
//! drained, stopped, started, checked and admitted again, and only then the login of the first start is taken away. A restore
//! takes it away when everybody is stopped, before it verifies that nobody writes. No other plan has such steps.

use super::{Case, broken, broken_whole, graph::Graph};
use crate::{
    fault::{Fault, FaultCode},
    ids::{DatabaseName, MemberName},
    plan::{Action, ActionKind, Step, Target},
};
use std::collections::BTreeMap;

/// What the upgrader passes, each kind once or several times in a row.
const RESTART: [ActionKind; 5] = [
    ActionKind::Drain,
    ActionKind::StopService,
    ActionKind::StartService,
    ActionKind::Prove,
    ActionKind::Admit,
];

pub(super) fn law(case: &Case<'_>, faults: &mut Vec<Fault>) {
    let stays = case.forward.steps().find_map(|step| match &step.action {
        Action::UpgradeDatabase(upgrade) if upgrade.stays() => Some(&upgrade.database),
        _ => None,
    });
    let Some(database) = stays else {
        let stray = case.every_step().filter(|step| step.ends_stay);
        faults.extend(
            stray.map(|step| broken(FaultCode::LawStayEnds, step, "no migrating process stays in service")),
        );
        return;
    };
    let close = closing(&case.forward, database, "upgrade", faults);
    let mut passes: BTreeMap<&MemberName, Vec<&Step>> = BTreeMap::new();
    for step in case.forward.ending_stay().filter(|step| Some(*step) != close) {
        match &step.target {
            Target::Member(member) | Target::Balancer(_, member) => {
                passes.entry(member).or_default().push(step)
            }
            Target::Database(_) | Target::Maintenance(_) => faults.push(out_of_place(step)),
        }
    }
    for member in case.plan.policy.upgraders.get(database).into_iter().flatten() {
        restart(case, member, &passes.remove(member).unwrap_or_default(), close, faults);
    }
    faults.extend(passes.into_values().flatten().chain(case.undo.ending_stay()).map(out_of_place));
    restore(&case.restore, database, faults);
}

fn out_of_place(step: &Step) -> Fault {
    broken(FaultCode::LawStayEnds, step, "it is not part of replacing the migrating process")
}

/// The step of a way that takes the login away.
fn closing<'p>(
    graph: &Graph<'p>,
    database: &DatabaseName,
    way: &str,
    faults: &mut Vec<Fault>,
) -> Option<&'p Step> {
    let closes =
        |step: &&Step| matches!(&step.action, Action::CloseGrant(close) if close.database == *database);
    let close = graph.ending_stay().find(closes);
    if close.is_none() {
        let text = format!("in the {way} the migrating process keeps its login to {database}");
        faults.push(broken_whole(FaultCode::LawStayEnds, text));
    }
    close
}

fn restart(
    case: &Case<'_>,
    member: &MemberName,
    pass: &[&Step],
    close: Option<&Step>,
    faults: &mut Vec<Fault>,
) {
    let graph = &case.forward;
    let groups: Vec<&[&Step]> = pass.chunk_by(|a, b| a.action.kind() == b.action.kind()).collect();
    let kinds = groups.iter().filter_map(|group| group.first()).map(|step| step.action.kind());
    // The same servers as before, and what is changed is reverted under the same keys.
    let alike = |kind: ActionKind| {
        let place = |step: &Step| (step.target.clone(), step.makes_change.clone(), step.settles.clone());
        let before = graph.on_balancer(kind, member).chain(graph.on_member(kind, member));
        pass.iter().copied().filter(|step| step.action.kind() == kind).map(place).eq(before.map(place))
    };
    if !kinds.eq(RESTART) || !RESTART.into_iter().filter(|kind| *kind != ActionKind::Prove).all(alike) {
        let text = format!("if {member} migrates, its service does not replace the migrating process");
        let allowed = RESTART.map(ActionKind::as_str).join(", ");
        return faults.push(broken_whole(FaultCode::LawStayEnds, text).allowed(allowed));
    }
    let admitted: Vec<&Step> = graph.of(ActionKind::Admit).collect();
    let order: Vec<&[&Step]> = [&admitted[..]].into_iter().chain(groups).chain([close.as_slice()]).collect();
    for (earlier, later) in order.iter().zip(order.iter().skip(1)) {
        for step in *later {
            if let Some(missed) = earlier.iter().find(|earlier| !graph.before(earlier, step)) {
                faults.push(broken(
                    FaultCode::LawStayEnds,
                    step,
                    format!("it does not wait for step {}", missed.id),
                ));
            }
        }
    }
}

fn restore(graph: &Graph<'_>, database: &DatabaseName, faults: &mut Vec<Fault>) {
    let Some(close) = closing(graph, database, "restore", faults) else { return };
    faults.extend(graph.ending_stay().filter(|step| step.id != close.id).map(out_of_place));
    if !graph.of(ActionKind::StopService).all(|stop| graph.before(stop, close)) {
        faults.push(broken(FaultCode::LawStayEnds, close, "the migrating process may still serve users"));
    }
    for quiet in graph.of(ActionKind::ProveNoWriters).filter(|quiet| !graph.before(close, quiet)) {
        faults.push(broken(FaultCode::LawStayEnds, quiet, "the migrating process can still log in"));
    }
}
