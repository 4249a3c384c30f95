//! A reload of the balancer, or a person, lets a member in that the rollout keeps out: it is taken out again, whatever the
//! rollout waits for.

use crate::common::{
    SAMPLE,
    drive::{Group, bad, original},
    member,
};
use lockkeeper_core::{
    ids::StepId,
    plan::{ActionKind, Step, Target},
    rollout::{Command, Reply, Rollout, Status, StepPhase, command::HaltCause, next, strayed},
};

fn rollout(group: &Group) -> &Rollout {
    group.state.rollout.as_ref().unwrap()
}

fn of_n2(step: &Step) -> bool {
    matches!(&step.target, Target::Balancer(_, of) if *of == member("n2"))
}

fn started() -> Group {
    let mut group = Group::new(SAMPLE);
    let plan = group.plan("26.5.0");
    group.approve_and_start(&plan);
    group
}

fn is_done(group: &Group, kind: ActionKind) -> bool {
    let mut steps = rollout(group).plan.steps.iter().filter(|s| s.action.kind() == kind);
    steps.all(|s| rollout(group).is_settled(s.id))
}

#[test]
fn a_member_that_was_let_in_is_taken_out_again_also_in_a_halt() {
    let mut group = started();
    group.work(|group| is_done(group, ActionKind::LockOut));
    let cause = HaltCause::NoAnswer { member: member("n1"), step: StepId(1) };
    group.must(None, Command::Halt { rollout: rollout(&group).id, cause });
    let again = strayed(rollout(&group), of_n2);
    let [drain] = again.as_slice() else { panic!("one drain keeps it out: {again:?}") };
    let mut facts = group.facts();
    assert!(next(&group.state, &facts).is_empty(), "a halt starts nothing");
    facts.strayed = again.clone();
    let commands = next(&group.state, &facts);
    let [Command::Assign { step, .. }] = commands.as_slice() else { panic!("{commands:?}") };
    assert_eq!(step, drain);
    group.must(None, commands[0].clone());
    let assignments = group.assignments();
    let [assignment] = assignments.as_slice() else { panic!("{assignments:?}") };
    assert!(assignment.wanted);
    let intent =
        Command::RecordChange { attempt: assignment.attempt.clone(), captured: "ready by a reload".into() };
    assert!(matches!(group.commit(None, intent), Reply::Applied { .. }));
    group.finish(assignment);
    assert!(rollout(&group).is_settled(*drain) && matches!(rollout(&group).status(), Status::Halted { .. }));
    // What is restored in the end is what was there before all this.
    let step = rollout(&group).step(*drain).unwrap();
    let change = &rollout(&group).temporary_changes[step.makes_change.as_ref().unwrap()];
    assert_eq!(change.captured, original(&step.action));
}

/// One bad look at the balancer is no end of the watch over a member that is out, however many failures the plan bears.
#[test]
fn a_repetition_that_fails_is_repeated() {
    for failures in [0, 1] {
        let (is, was) = (format!("max_failures     = {failures}"), "max_failures     = 0");
        assert!(SAMPLE.contains(was));
        let mut group = Group::new(&SAMPLE.replace(was, &is));
        let plan = group.plan("26.5.0");
        group.approve_and_start(&plan);
        group.work(|group| is_done(group, ActionKind::LockOut));
        let cause = HaltCause::NoAnswer { member: member("n1"), step: StepId(1) };
        group.must(None, Command::Halt { rollout: rollout(&group).id, cause });
        let [drain] = strayed(rollout(&group), of_n2).try_into().unwrap();
        for try_again in [true, true, false] {
            let mut facts = group.facts();
            assert!(next(&group.state, &facts).is_empty(), "nobody has let it in again yet");
            facts.strayed = strayed(rollout(&group), of_n2);
            assert_eq!(facts.strayed, [drain]);
            for command in next(&group.state, &facts) {
                group.must(None, command);
            }
            let [again] = group.assignments().try_into().unwrap();
            assert!(again.wanted && again.step.id == drain, "{again:?}");
            if try_again {
                group.outcome(&again.attempt, bad(None));
            } else {
                group.finish(&again);
            }
        }
        assert!(rollout(&group).is_done(drain));
    }
}

#[test]
fn a_member_that_is_given_back_is_left_alone() {
    let mut group = started();
    let admitting = |group: &Group| {
        rollout(group).plan.steps.iter().any(|step| {
            of_n2(step)
                && step.action.kind() == ActionKind::Admit
                && matches!(rollout(group).record(step.id).unwrap().phase, StepPhase::Assigned { .. })
        })
    };
    while !admitting(&group) {
        for assignment in group.assignments() {
            group.finish(&assignment);
        }
        group.lead();
    }
    assert!(strayed(rollout(&group), of_n2).is_empty());
    // Nor can an old leader have it drained.
    let drains = |step: &&Step| of_n2(step) && step.action.kind() == ActionKind::Drain;
    let drain = rollout(&group).plan.steps.iter().find(drains).unwrap().id;
    let executor = group.assignments()[0].attempt.member.clone();
    let assign = Command::Assign { rollout: rollout(&group).id, step: drain, member: executor };
    assert!(matches!(group.commit(None, assign), Reply::Rejected(_)));
}
