//! The maintenance answer: on before anybody is out, off with the first admission, reverted on every way.

use crate::common::{
    SAMPLE,
    drive::{Group, LOSS, done, good, person, place},
};
use lockkeeper_core::{
    fault::FaultCode,
    identity::Role,
    ids::MemberName,
    lint::lint,
    plan::{Action, ActionKind, Plan, Step},
    rollout::{Command, Status},
    view::{StepState, StepView, rollout_view},
};

fn started() -> (Group, Plan) {
    let mut group = Group::new(&SAMPLE.replace("drain     =", "maintenance = \"sorry\"\ndrain     ="));
    let plan = group.plan("26.5.0");
    assert_eq!(lint(&plan).errors(), 0, "{}", lint(&plan));
    group.approve_and_start(&plan);
    (group, plan)
}

#[track_caller]
fn answers_while_nobody_does(kinds: &[ActionKind]) {
    assert!(place(kinds, ActionKind::MaintenanceOn) < place(kinds, ActionKind::Drain), "{kinds:?}");
    let off = place(kinds, ActionKind::MaintenanceOff);
    let last = kinds.iter().rposition(|k| *k == ActionKind::Admit).unwrap();
    assert!(place(kinds, ActionKind::Admit) < off && off < last, "{kinds:?}");
}

fn last(group: &Group) -> Status {
    let rollout = group.state.history.back().expect("it is over");
    assert_eq!(rollout.changes_to_revert().count(), 0);
    rollout.status()
}

#[test]
fn users_are_answered_until_the_first_member_is_in() {
    let (mut group, plan) = started();
    group.work(|_| false);
    assert!(matches!(last(&group), Status::Completed { .. }));
    answers_while_nobody_does(&done(&group, &plan, 0));
}

/// Whoever was taken out by hand before stays out, so the page would go with nobody in front.
#[test]
fn who_was_out_before_is_not_the_first_one_back() {
    let scenario = |out: Option<&MemberName>| {
        let (mut group, _) = started();
        while group.state.rollout.is_some() {
            group.clock += 1000;
            group.lead();
            for assignment in group.assignments() {
                if matches!(&assignment.step.action, Action::Drain(server) if Some(&server.member) == out) {
                    let (attempt, captured) = (assignment.attempt.clone(), "maint".to_owned());
                    group.commit(None, Command::RecordChange { attempt, captured });
                    group.outcome(&assignment.attempt, good(&assignment));
                } else {
                    group.finish(&assignment);
                }
            }
        }
        let rollout = group.state.history.back().expect("it is over").clone();
        (rollout.grants.values().next().expect("one database").member.clone(), rollout_view(&rollout))
    };
    let (usual, _) = scenario(None);
    let (other, view) = scenario(Some(&usual));
    assert_ne!(usual, other);
    let admitted = |member: &MemberName| {
        let target = format!("front/{member}");
        let is_it = |step: &&StepView| {
            step.action == "admit" && step.target == target && step.state == StepState::Done
        };
        view.steps.iter().find(is_it).and_then(|step| step.ended)
    };
    assert_eq!(view.outage_ended, admitted(&other));
    assert!(admitted(&other) < admitted(&usual));
}

#[test]
fn an_abort_gives_it_back() {
    let (mut group, plan) = started();
    let is_done = |kind: ActionKind| {
        let plan = plan.clone();
        move |group: &Group| done(group, &plan, 0).contains(&kind)
    };
    group.work(is_done(ActionKind::MaintenanceOn));
    group.must(Some(&person("ola", Role::Operator)), Command::Abort { reason: "not now".into() });
    group.work(|_| false);
    assert!(matches!(last(&group), Status::Aborted { .. }));
    assert!(done(&group, &plan, 0).contains(&ActionKind::MaintenanceOff));
}

#[test]
fn a_restore_answers_users_too() {
    let (mut group, plan) = started();
    // One member has served at the new version, so the answer is off again.
    group.work(|group| done(group, &plan, 0).contains(&ActionKind::MaintenanceOff));
    let (ola, from) = (person("ola", Role::Operator), group.log.len());
    group.must(Some(&ola), Command::Pause { reason: "wrong".into() });
    let restore = Command::Restore { reason: "wrong".into(), accept_loss: Some(LOSS) };
    group.must(Some(&ola), restore);
    group.work(|_| false);
    assert!(matches!(last(&group), Status::Restored { .. }));
    answers_while_nobody_does(&done(&group, &plan, from));
}

/// Every damage is caught by the law that names it.
#[test]
fn the_linter_knows_when_it_must_answer() {
    let (_, plan) = started();
    let first = |plan: &mut Plan, kind, damage: fn(&mut Step)| {
        damage(plan.steps.iter_mut().find(|s| s.action.kind() == kind).unwrap());
    };
    let damages: [&dyn Fn(&mut Plan); 4] = [
        &|p| first(p, ActionKind::Drain, |s| s.after.clear()),
        &|p| first(p, ActionKind::MaintenanceOff, |s| s.after_any.truncate(1)),
        &|p| p.targets.balancers.values_mut().for_each(|b| b.maintenance = None),
        &|p| p.targets.balancers.values_mut().for_each(|b| b.maintenance = Some("other".into())),
    ];
    for (at, damage) in damages.iter().enumerate() {
        let mut plan = plan.clone();
        damage(&mut plan);
        assert!(lint(&plan).has(FaultCode::LawAnswered), "damage {at}:\n{}", lint(&plan));
    }
}
