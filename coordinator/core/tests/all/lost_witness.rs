//! A witness that worked a balancer is gone for good: it is removed once the leader lost it, and another agent goes on.

use crate::common::{
    SAMPLE,
    drive::{Group, person},
    member,
};
use lockkeeper_core::{
    identity::Role,
    ids::MemberName,
    plan::Who,
    rollout::{
        Assignment, Command, Rejection, Reply, Status, StepPhase, TrustCommand, command::HaltCause, why,
    },
};

use std::collections::BTreeSet;

const WITNESS: &str = "db1";

/// Leads and works until the witness has a step that any agent could do.
fn until_it_works(group: &mut Group) -> Assignment {
    let witness = member(WITNESS);
    for _ in 0..500 {
        group.clock += 10;
        group.lead();
        for assignment in group.assignments() {
            if assignment.attempt.member == witness && assignment.step.who == Who::Executor {
                return assignment;
            }
            group.finish(&assignment);
        }
    }
    panic!("the witness had no step");
}

/// A rollout that the witness leads, and the step that it has.
fn at_work() -> (Group, Assignment) {
    let mut group = Group::new(SAMPLE);
    group.leader = member(WITNESS);
    let plan = group.plan("26.5.0");
    group.approve_and_start(&plan);
    let had = until_it_works(&mut group);
    (group, had)
}

fn remove(group: &mut Group) -> Reply {
    let remove = TrustCommand::MemberRemove { member: member(WITNESS), reason: "its disk is gone".into() };
    group.commit(Some(&person("ada", Role::Admin)), Command::Trust(remove))
}

fn phase(group: &Group, step: &Assignment) -> StepPhase {
    group.state.rollout.as_ref().unwrap().steps[&step.step.id].phase.clone()
}

#[test]
fn what_a_lost_witness_had_is_given_to_another_agent() {
    let witness = member(WITNESS);
    let (mut group, had) = at_work();

    // As long as it may still be at work, it stays.
    assert!(matches!(remove(&mut group), Reply::Rejected(Rejection::MemberBusy { .. })));
    group.up.remove(&witness);
    group.leader = member("n1");
    group.clock += 600_000;
    group.lead();
    let status = &group.state.rollout.as_ref().unwrap().status();
    let halted = matches!(status, Status::Halted { cause: HaltCause::MemberLost { member, .. }, .. } if *member == witness);
    assert!(halted, "{status:?}");
    assert!(matches!(phase(&group, &had), StepPhase::Assigned { member, .. } if member == witness));

    assert!(matches!(remove(&mut group), Reply::Applied { .. }));
    let inside: BTreeSet<MemberName> = group.up.clone();
    for command in group.state.next_trust(&inside) {
        group.must(None, command);
    }
    assert!(!group.state.nodes.contains_key(&witness));
    assert_eq!(phase(&group, &had), StepPhase::Pending, "nobody has it any more");

    group.must(Some(&person("ola", Role::Operator)), Command::Resume);
    group.work(|group| group.state.rollout.is_none());
    let done = group.state.history.back().unwrap();
    assert!(matches!(done.status(), Status::Completed { .. }), "{:?}", done.status());
    assert!(matches!(&done.steps[&had.step.id].phase, StepPhase::Done { member, .. } if *member != witness));
}

#[test]
fn nobody_is_told_to_bring_back_an_agent_that_is_back() {
    let witness = member(WITNESS);
    let (mut group, _) = at_work();
    group.up.remove(&witness);
    group.leader = member("n1");
    group.clock += 600_000;
    group.lead();
    let told = |group: &mut Group| {
        let facts = group.facts();
        why(&group.state, &facts).into_iter().find(|why| why.code == "member-lost").unwrap()
    };
    assert!(told(&mut group).remedy.starts_with("bring db1's agent back, then lockkeeper resume"));
    // A new leader has not missed it yet, but has not heard it either.
    group.leading_since = group.clock;
    assert!(told(&mut group).remedy.starts_with("bring db1's agent back"));
    group.up.insert(witness);
    let back = told(&mut group);
    assert!(back.text.ends_with("; db1's agent is back"), "{}", back.text);
    assert_eq!(back.remedy, "lockkeeper resume");
}
