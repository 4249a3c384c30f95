//! Going on without a balancer that is gone for good.

use crate::{
    common::{
        SAMPLE,
        drive::{Group, bad, person},
    },
    exclude::{phase, play, rollout},
};
use lockkeeper_core::{
    identity::Role,
    ids::BalancerName,
    plan::{ActionKind, ChangeKey},
    rollout::{Command, Rejection, Reply, Status, StepPhase, state::RevertState, why},
};

/// Of a pair of balancers one burns out when its members are to be let in again: the other one serves them all.
#[test]
fn a_balancer_that_is_gone_for_good_is_left_out() {
    let spare = "[balancers.spare]\nkind = \"haproxy\"\nsocket = \"tcp://10.77.0.11:9999\"\nbackend = \"app\"\n\
                 servers = { n1 = \"n1\", n2 = \"n2\", n3 = \"n3\" }\n\n[databases.main]";
    let mut group = Group::new(&SAMPLE.replacen("[databases.main]", spare, 1));
    let ola = person("ola", Role::Operator);
    let gone = || Command::ExcludeBalancer {
        balancer: BalancerName::new("spare").unwrap(),
        reason: "its host burnt out".into(),
    };
    assert_eq!(group.commit(Some(&ola), gone()), Reply::Rejected(Rejection::NoRollout));
    let plan = group.plan("26.5.0");
    group.approve_and_start(&plan);
    let dead = loop {
        group.clock += 10;
        group.lead();
        let (dead, others): (Vec<_>, Vec<_>) = group.assignments().into_iter().partition(|a| {
            a.step.action.kind() == ActionKind::Admit && a.step.target.to_string().starts_with("spare/")
        });
        others.iter().for_each(|a| group.finish(a));
        if let Some(dead) = dead.into_iter().next() {
            break dead;
        }
    };
    group.outcome(&dead.attempt, bad(None));
    assert!(matches!(rollout(&group).status(), Status::Halted { .. }));
    let facts = group.facts();
    let told = why(&group.state, &facts);
    assert!(
        told.iter().any(|w| w.remedy.contains("lockkeeper exclude --balancer spare --reason R")),
        "{told:#?}"
    );

    group.must(Some(&ola), gone());
    let again = group.commit(Some(&ola), gone());
    assert!(matches!(&again, Reply::Rejected(Rejection::CannotLeaveOut { .. })), "{again:?}");
    play(&mut group, |_| false);
    let done = rollout(&group);
    assert!(matches!(done.status(), Status::Completed { .. }), "{:?}", done.status());
    for name in ["n1", "n2", "n3"] {
        assert!(matches!(phase(done, ActionKind::Admit, &format!("front/{name}")), StepPhase::Done { .. }));
        assert_eq!(phase(done, ActionKind::Admit, &format!("spare/{name}")), StepPhase::NotNeeded);
        let answered = RevertState::Accepted { by: "ola".into(), reason: "its host burnt out".into() };
        assert_eq!(done.temporary_changes[&ChangeKey(format!("spare/{name}"))].state, answered);
    }
}
